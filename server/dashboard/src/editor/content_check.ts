// Whether a text is what it is meant to be. The editor asks before it saves what `cairn set --validate` rejects; it never
// forbids. Its other findings are only shown. tests/browser/validation.json has the examples for both.
import { useEffect, useMemo, useState } from "preact/hooks";
import type { Bytes } from "cairn-client/values";
import { flagOf, isFlagName } from "../base/flag_text";
import { findConflictMarker } from "../base/merge_markers";
import { jsonFault, placeText, type Fault } from "../base/json_text";
import { kindOf, type Kind } from "./content_kind";
import { textDraft } from "./value_text";

export interface Finding {
  /** For the line under the text. */
  text: string;
  /** What to ask before saving; null: nothing. */
  question: string | null;
  /** The text looks wrong, but that is no reason to ask. */
  is_doubtful?: boolean;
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

function findingOf(language: string, text: string, fault: Fault | null, asks = true): Finding {
  if (!fault) return { text: `Valid ${language}`, question: null };
  return {
    text: `Not valid ${language} at ${placeText(text, fault.offset)}: ${fault.reason}`,
    question: asks ? `Save text that isn't valid ${language}?` : null,
    is_doubtful: !asks,
    offset: fault.offset,
  };
}

function brokenFlag(name: string, before: string, text: string): Finding | null {
  if (!flagOf(before) || flagOf(text)) return null;
  const advice = "Use true, false or a percentage such as 25%.";
  if (isFlagName(name)) return { text: `Programs would use their default for this flag. ${advice}`, question: "Save text that isn't a flag?" };
  return { text: `This value was ${before.trim()}. Now it is not true, false or a percentage.`, question: null, is_doubtful: true };
}

function leftMarker(before: string, text: string): Finding | null {
  const offset = findConflictMarker(text);
  if (offset < 0 || findConflictMarker(before) >= 0) return null;
  const advice = "keep one of the two versions, and remove the three marker lines.";
  return { text: `The merge is unfinished at ${placeText(text, offset)}: ${advice}`, question: "Save an unfinished merge?", offset };
}

/** Null: it takes a parser that is loaded on demand. */
function checkAtOnce(name: string, before: string, text: string): Finding | null {
  const finding = leftMarker(before, text) ?? brokenFlag(name, before, text);
  if (finding?.question) return finding;
  const kind = kindOf(name, before, text);
  if (kind.startsWith("json")) return findingOf("JSON", text, jsonFault(text), kind === "json");
  return kind === "text" ? (finding ?? nothing) : null;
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
  const fault = parser.yamlFault(text);
  return findingOf("YAML", text, fault, kind === "yaml" && !fault?.is_tolerated);
}

/** `before`: the text that `text` replaces; empty: there is none. `text` null: the new bytes are no text. */
export async function checkContent(name: string, before: string, text: string | null): Promise<Finding> {
  const kind = kindOf(name, before, text ?? "");
  if (text === null) return kind === "text" || kind.endsWith("?") ? nothing : no_text;
  return checkAtOnce(name, before, text) ?? (kind === "toml" ? checkToml(text) : checkYaml(kind, before, text));
}

/** The same for bytes. Only UTF-8 can be a flag, so this rule comes before the bytes are decoded. */
export async function checkSave(name: string, before: Bytes, bytes: Bytes): Promise<Finding> {
  const asUtf8 = (value: Bytes) => (typeof value === "string" ? value : new TextDecoder("utf-8", { ignoreBOM: true }).decode(value));
  const broken = brokenFlag(name, asUtf8(before), asUtf8(bytes));
  return broken?.question ? broken : checkContent(name, textDraft(before)?.text ?? "", textDraft(bytes)?.text ?? null);
}

/** The same while somebody types. `text` null: there is nothing to check. */
export function useFinding(name: string, before: string, text: string | null): Finding {
  const [later, setLater] = useState(nothing);
  const is_long = text !== null && text.length > live_characters_max;
  const at_once = useMemo(() => {
    if (!text) return nothing;
    return is_long ? null : checkAtOnce(name, before, text);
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
