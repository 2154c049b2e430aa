// The text of a file to import, and what kind of file it is. The rules are those of `cairn import`. Pure.

/** What is wrong at a line, counted from 1. Line 0: with the whole file. */
export interface Fault {
  line: number;
  text: string;
}

/** Only a byte order mark selects UTF-16. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "UTF-16LE";
  return first === 0xfe && second === 0xff ? "UTF-16BE" : "UTF-8";
}

/** With \n for every line end. Invalid bytes become U+FFFD, so that the caller can still tell the format. */
export function decodeFile(bytes: Uint8Array): { text: string; fault?: Fault } {
  const encoding = encodingOf(bytes);
  // Files that were joined have a byte order mark each.
  const decode = (fatal: boolean) => new TextDecoder(encoding, { fatal }).decode(bytes).replace(/\r\n?/g, "\n").replace(/(^|\n)\ufeff+/g, "$1");
  const lineOf = (character: string) => text.slice(0, text.indexOf(character)).split("\n").length;
  let text: string;
  let fault: Fault | undefined;
  try {
    text = decode(true);
  } catch {
    text = decode(false);
    fault = { line: lineOf("\ufffd"), text: `the text is not valid ${encoding}; save the file as UTF-8` };
  }
  if (!text.includes("\0")) return { text, fault };
  const cause = "a NUL byte: the file is binary or compressed, or is UTF-16 without a byte order mark; unpack it, or save it as UTF-8";
  return { text: "", fault: { line: lineOf("\0"), text: cause } };
}

/** lines: .env or properties, which the command line tells apart. document: a file of some application. */
export type Format = "cairn" | "consul" | "etcd" | "env" | "properties" | "lines" | "document";

const looked_at_characters = 1 << 16;

function jsonFormat(start: string): Format {
  if (/^\[\s*\{\s*"(key|flags|LockIndex|CreateIndex)"\s*:/i.test(start) || /^\[\s*\{[^{}]*"key"\s*:/.test(start)) return "consul";
  if (/^\{\s*"(kvs"\s*:|header"\s*:\s*\{[^{}]*"revision")/.test(start)) return "etcd";
  if (/^\[\s*\]\s*$/.test(start)) return "cairn";
  const has = (members: string) => new RegExp(`"(${members})"\\s*:`, "i").test(start);
  // The reader's errors help more with an export that has a mistake.
  const is_export = (has("name|name_base64") && has("value|value_base64|index")) || /^\{.*\n\s*\{/.test(start);
  return is_export || /^\{\s*["'“]?(name|value)(_base64)?\b.*\s*$/.test(start) ? "cairn" : "document";
}

/** Whether the file is a list, or several JSON objects. Such a file has no keys that `cairn sync` could use as names. */
export function isList(file_name: string, text: string): boolean {
  const start = text.slice(0, looked_at_characters);
  if (/\.ya?ml$/i.test(file_name)) return /^(\[|-(\s|$))/.test(start.replace(/^\s*(#.*|%.*|---)/gm, "").trimStart());
  return /\.json$/i.test(file_name) && /^(\[|\{.*\}\s*\n\s*\{)/.test(start.replace(/^\s*(\/\/.*|\/\*[^]*?\*\/)/gm, "").trimStart());
}

export function formatOf(file_name: string, text: string): Format {
  const start = text.trimStart().slice(0, looked_at_characters);
  if (start === "") return "cairn";
  const is_named_export = /\.(ndjson|jsonl)$/i.test(file_name);
  if (/^[{[]/.test(start)) {
    const format = jsonFormat(start);
    return format === "document" && is_named_export ? "cairn" : format;
  }
  if (/\.(ya?ml|toml|ini|xml)$/i.test(file_name)) return "document";
  if (/\.properties$/i.test(file_name)) return "properties";
  if (/\.env$|^\.env\./i.test(file_name)) return "env";
  // As after a copy from a web page. The reader names the lines that don't belong there.
  const [, after_text] = /^(?:[^=\n]*\n){1,10}?([{[][^]*)/.exec(start) ?? [];
  if (is_named_export || (after_text && jsonFormat(after_text) === "cairn")) return "cairn";
  return /^\s*(export\s+)?[\w.-]+\s*=/m.test(start) && !/^(\[.*\]\s*$|<|---)/m.test(start) ? "lines" : "document";
}
