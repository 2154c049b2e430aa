// The text of a file to import, and what kind of file it is. The rules are those of `cairn import`. Pure.

/** What is wrong at a line, counted from 1. Line 0: with the whole file. */
export interface Fault {
  line: number;
  text: string;
}

/* eslint-disable no-control-regex -- binary files begin with such bytes */
const signatures: [RegExp, string][] = [
  [/^CAIRNSNP/, "This is a backup of a whole cluster. Use cairn restore."],
  [/^(\x1f\x8b|\x28\xb5\x2f\xfd|\xfd7zXZ|[^]{4}1AY&SY|PK\x03\x04|[^]{257}ustar\0)/, "This file is compressed, or an archive. Unpack it first."],
  [/^[^]{16}\xed\xda\x0c\xed/, "This is a snapshot of etcd. Use cairn backup --from-etcd on its server."],
  [/^(\xff\xfe\0\0|\0\0\xfe\xff)/, "This file is UTF-32 text. Save it as UTF-8."],
];
/* eslint-enable no-control-regex */
const head_bytes = 300;

/** Without a byte order mark, UTF-16 shows in the first two characters: every format starts with ASCII. */
function encodingOf(head: string): string {
  if (/^(\xff\xfe|[^\0]\0[^]\0)/.test(head)) return "UTF-16LE";
  return /^(\xfe\xff|\0[^\0]\0[^])/.test(head) ? "UTF-16BE" : "UTF-8";
}

function lineAtEnd(text: string): number {
  return text.split(/\r\n?|\n/).length;
}

/** The text before the first bytes that aren't valid. */
function validStart(bytes: Uint8Array, encoding: string): string {
  let [good, bad, text] = [0, bytes.length + 1, ""];
  while (bad - good > 1) {
    const middle = (good + bad) >> 1;
    try {
      text = new TextDecoder(encoding, { fatal: true }).decode(bytes.subarray(0, middle), { stream: true });
      good = middle;
    } catch {
      bad = middle;
    }
  }
  return text;
}

/** With \n for every line end. If there is a fault, the text ends before it. */
export function decodeFile(bytes: Uint8Array): { text: string; fault?: Fault } {
  const head = String.fromCharCode(...bytes.subarray(0, head_bytes));
  const other = signatures.find(([pattern]) => pattern.test(head));
  if (other) return { text: "", fault: { line: 0, text: other[1] } };
  const encoding = encodingOf(head);
  let text: string;
  let fault: Fault | undefined;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    text = validStart(bytes, encoding);
    fault = { line: lineAtEnd(text), text: `the text is not valid ${encoding}; save the file as UTF-8` };
  }
  const nul = text.indexOf("\0");
  if (nul >= 0) {
    return { text: "", fault: { line: lineAtEnd(text.slice(0, nul)), text: "a NUL byte: the file is binary, or mixes UTF-16 with other text" } };
  }
  // Files that were joined have a byte order mark each.
  return { text: text.replace(/\r\n?/g, "\n").replace(/(^|\n)\ufeff+/g, "$1"), fault };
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
