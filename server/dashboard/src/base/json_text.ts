// JSON as an editor shows it: its parts for colours, and what is wrong with it. Pure.

export interface JsonPart {
  kind: "key" | "string" | "number" | "word" | "other";
  text: string;
}

// More takes too long with every key that is pressed.
const coloured_characters_max = 50_000;
const parts_pattern = /("(?:[^"\\\n]|\\.)*"?)(\s*:)?|(-?\d[\d.eE+-]*)|(\b(?:true|false|null)\b)|[^"\d\w-]+|./g;

export function looksLikeJson(text: string): boolean {
  return /^\s*[{[]/.test(text);
}

/** Null: it is shown as it is. */
export function jsonParts(text: string): JsonPart[] | null {
  if (text.length > coloured_characters_max || !looksLikeJson(text)) return null;
  const parts: JsonPart[] = [];
  const add = (kind: JsonPart["kind"], piece: string) => {
    const last = parts[parts.length - 1];
    if (last?.kind === kind) last.text += piece;
    else if (piece) parts.push({ kind, text: piece });
  };
  for (const [all, quoted, colon, number, word] of text.matchAll(parts_pattern)) {
    if (quoted !== undefined) {
      add(colon === undefined ? "string" : "key", quoted);
      add("other", colon ?? "");
    } else add(number !== undefined ? "number" : word !== undefined ? "word" : "other", all);
  }
  return parts;
}

/** What is wrong with a text that looks like JSON, as the browser says it; null: nothing. */
export function jsonProblem(text: string): string | null {
  if (!looksLikeJson(text)) return null;
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}
