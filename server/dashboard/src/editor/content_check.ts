// Whether a text is what it is meant to be. A finding makes the editor ask before it saves; it never forbids.
import { useEffect, useMemo, useState } from "preact/hooks";
import { jsonFault, placeText, type Fault } from "../base/json_text";
import { booleanOf, kindOf, type Kind } from "./content_kind";

export interface Finding {
  /** For the line under the text. */
  text: string;
  /** What to ask before saving; null: the text is fine. */
  question: string | null;
  /** Where the text is wrong. */
  offset?: number;
}

const nothing: Finding = { text: "", question: null };
const no_text: Finding = {
  text: "This value is meant to be text, but these bytes are not UTF-8.",
  question: "Save bytes that aren't text?",
};
const typing_pause_ms = 300;
const load_timeout_ms = 5000;
// Parsing more would interrupt typing. Longer YAML waits for the save, and other texts wait for a pause.
export const live_characters_max = 50_000;

function findingOf(language: string, text: string, fault: Fault | null): Finding {
  if (!fault) return { text: `Valid ${language}`, question: null };
  return {
    text: `Not valid ${language} at ${placeText(text, fault.offset)}: ${fault.reason}`,
    question: `Save text that isn't valid ${language}?`,
    offset: fault.offset,
  };
}

/** Null: it takes a parser that is loaded on demand. */
function checkAtOnce(kind: Kind, text: string): Finding | null {
  if (kind === "json") return findingOf("JSON", text, jsonFault(text));
  if (kind === "yaml" || kind === "yaml?" || kind === "toml") return null;
  if (kind === "text" || booleanOf(text) !== null) return nothing;
  return { text: "This value was true or false. Now it is neither.", question: "Save text that isn't true or false?" };
}

/** Returns null if the part fails to load, or takes too long. */
function loadInTime<Part>(part: Promise<Part>): Promise<Part | null> {
  const late = new Promise<null>((done) => setTimeout(done, load_timeout_ms, null));
  return Promise.race([part.catch(() => null), late]);
}

function unchecked(language: string, asks: boolean): Finding {
  const question = asks ? `Save ${language} that wasn't checked?` : null;
  return { text: `The ${language} check could not be loaded. Reload the page to get it.`, question };
}

async function checkToml(text: string): Promise<Finding> {
  const parser = await loadInTime(import("./toml_check"));
  return parser ? findingOf("TOML", text, parser.tomlFault(text)) : unchecked("TOML", true);
}

async function checkYaml(kind: Kind, before: string, text: string): Promise<Finding> {
  const parser = await loadInTime(import("./yaml_check"));
  if (!parser) return unchecked("YAML", kind === "yaml");
  if (kind === "yaml?" && !parser.isYamlData(before)) return nothing;
  return findingOf("YAML", text, parser.yamlFault(text));
}

/** `before`: the text that `text` replaces; empty: there is none. `text` null: the new bytes are no text. */
export async function checkContent(name: string, before: string, text: string | null): Promise<Finding> {
  const kind = kindOf(name, before, text ?? "");
  if (text === null) return kind === "text" ? nothing : no_text;
  return checkAtOnce(kind, text) ?? (kind === "toml" ? checkToml(text) : checkYaml(kind, before, text));
}

/** The same while somebody types. `text` null: there is nothing to check. */
export function useFinding(name: string, before: string, text: string | null): Finding {
  const [later, setLater] = useState(nothing);
  const is_long = text !== null && text.length > live_characters_max;
  const at_once = useMemo(() => {
    if (!text) return nothing;
    return is_long ? null : checkAtOnce(kindOf(name, before, text), text);
  }, [name, before, text]);
  useEffect(() => {
    if (at_once || !text) return setLater(nothing);
    let is_current = true;
    const timer = setTimeout(async () => {
      const waits_for_save = is_long && kindOf(name, before, text).startsWith("yaml");
      const finding = waits_for_save ? nothing : await checkContent(name, before, text);
      if (is_current) setLater(finding);
    }, typing_pause_ms);
    return () => {
      is_current = false;
      clearTimeout(timer);
    };
  }, [name, before, text]);
  return at_once ?? later;
}
