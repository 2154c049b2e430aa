// What a text is meant to be, by the value's name and by what the value was. Pure.
import { isJson, isJsonContainer, looksLikeJson } from "../base/json_text";

/** A kind with `?` is a guess. `yaml?` holds only if the text before was YAML, which takes the parser to find out. */
export type Kind = "json" | "json?" | "yaml" | "yaml?" | "toml" | "text";
export type Language = "JSON" | "YAML" | "TOML";

const boolean_pattern = /^(true|false|True|False|TRUE|FALSE)(\n?)$/;
const opposites: Record<string, string> = {
  true: "false",
  false: "true",
  True: "False",
  False: "True",
  TRUE: "FALSE",
  FALSE: "TRUE",
};
// Names such as app.db.host or example.com have dots too, so only known extensions count.
const other_extensions =
  /\.(cfg|conf|csv|env|hcl|html?|ini|j2|js|json[5cl]|log|md|ndjson|properties|py|sh|te?mpl|tpl|txt|xml)$/i;
// A file of these kinds can be JSON by chance. The list is that of `cairn set --validate`.
const unchecked_extensions = /\.(ini|j2|js|json[5cl]|md|ndjson|tmpl|tpl|txt)$/i;

/** Null: it is neither. */
export function booleanOf(text: string): boolean | null {
  const word = boolean_pattern.exec(text)?.[1];
  return word === undefined ? null : word.toLowerCase() === "true";
}

/** The other of true and false, spelled and ended alike. */
export function flipped(text: string): string {
  return text.replace(boolean_pattern, (_, word: string, end: string) => opposites[word] + end);
}

/** One line such as "Note: closed on Monday" is YAML by accident. */
function looksLikeYaml(text: string): boolean {
  return /^(---|%YAML)\s/.test(text) || (text.match(/^ *(- )?[\w./-]+:( |$)/gm)?.length ?? 0) >= 2;
}

/** `before`: the text that `text` replaces; empty: there is none. */
export function kindOf(name: string, before: string, text: string): Kind {
  if (/\.json$/i.test(name)) return "json";
  if (/\.ya?ml$/i.test(name)) return "yaml";
  if (/\.toml$/i.test(name)) return "toml";
  if (!unchecked_extensions.test(name) && isJsonContainer(before)) return "json";
  if (other_extensions.test(name)) return "text";
  if (looksLikeYaml(before)) return "yaml?";
  return looksLikeJson(text) && (!looksLikeJson(before) || isJson(text)) ? "json?" : "text";
}

const sample_characters = 4000;

/** Chooses the highlighting. A wrong guess does no harm, so it reads only the beginning of the text. */
export function languageOf(name: string, text: string): Language | null {
  const sample = text.slice(0, sample_characters);
  const kind = kindOf(name, "", sample);
  if (kind.startsWith("json") || /\.(jsonl|ndjson)$/i.test(name)) return "JSON";
  if (kind === "yaml") return "YAML";
  if (kind === "toml") return "TOML";
  if (other_extensions.test(name)) return null;
  if (looksLikeYaml(sample)) return "YAML";
  return /^\[+[\w.-]+\]+\n+[\w.-]+ *=/m.test(sample) ? "TOML" : null;
}
