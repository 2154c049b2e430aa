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
// Parsing longer YAML would interrupt typing, so it waits for the save.
const live_yaml_characters_max = 50_000;

function findingOf(language: string, text: string, fault: Fault | null): Finding {
  if (!fault) return { text: `Valid ${language}`, question: null };
  return {
    text: `Not valid ${language} at ${placeText(text, fault.offset)}: ${fault.reason}`,
    question: `Save text that isn't valid ${language}?`,
    offset: fault.offset,
  };
}

/** Null: it takes the YAML parser. */
function checkAtOnce(kind: Kind, text: string): Finding | null {
  if (kind === "json") return findingOf("JSON", text, jsonFault(text));
  if (kind === "yaml" || kind === "yaml?") return null;
  if (kind === "text" || booleanOf(text) !== null) return nothing;
  return { text: "This value was true or false. Now it is neither.", question: "Save text that isn't true or false?" };
}

async function checkYaml(kind: Kind, before: string, text: string): Promise<Finding> {
  const late = new Promise<null>((done) => setTimeout(done, load_timeout_ms, null));
  const parser = await Promise.race([import("./yaml_check").catch(() => null), late]);
  if (!parser) {
    const question = kind === "yaml" ? "Save YAML that wasn't checked?" : null;
    return { text: "The YAML check could not be loaded. Reload the page to get it.", question };
  }
  if (kind === "yaml?" && !parser.isYamlData(before)) return nothing;
  return findingOf("YAML", text, parser.yamlFault(text));
}

/** `before`: the text that `text` replaces; empty: there is none. `text` null: the new bytes are no text. */
export async function checkContent(name: string, before: string, text: string | null): Promise<Finding> {
  const kind = kindOf(name, before, text ?? "");
  if (text === null) return kind === "text" ? nothing : no_text;
  return checkAtOnce(kind, text) ?? checkYaml(kind, before, text);
}

/** The same while somebody types. `text` null: there is nothing to check. */
export function useFinding(name: string, before: string, text: string | null): Finding {
  const [later, setLater] = useState(nothing);
  const at_once = useMemo(() => (text ? checkAtOnce(kindOf(name, before, text), text) : nothing), [name, before, text]);
  useEffect(() => {
    if (at_once || !text || text.length > live_yaml_characters_max) return setLater(nothing);
    let is_current = true;
    const timer = setTimeout(async () => {
      const finding = await checkContent(name, before, text);
      if (is_current) setLater(finding);
    }, typing_pause_ms);
    return () => {
      is_current = false;
      clearTimeout(timer);
    };
  }, [name, before, text]);
  return at_once ?? later;
}
