// Names of any bytes, as strings. Pure functions.
//
// A byte that isn't part of valid UTF-8 is one of the characters U+DC80 to U+DCFF, which valid text never has alone.
// Python calls this "surrogateescape". So every name has exactly one string, and text stays as it is.

const escape_base = 0xdc00;
const escaped_byte = /([\udc80-\udcff])/u;

// RFC 3629 §4, over a string with one character for each byte.
const utf8_characters = [
  "[\\0-\\x7f]",
  "[\\xc2-\\xdf][\\x80-\\xbf]",
  "(?:\\xe0[\\xa0-\\xbf]|[\\xe1-\\xec\\xee\\xef][\\x80-\\xbf]|\\xed[\\x80-\\x9f])[\\x80-\\xbf]",
  "(?:\\xf0[\\x90-\\xbf]|[\\xf1-\\xf3][\\x80-\\xbf]|\\xf4[\\x80-\\x8f])[\\x80-\\xbf]{2}",
];
const text_or_byte = new RegExp(`((?:${utf8_characters.join("|")})+)|[^]`, "g");

/** One character for each byte, as btoa() takes it. These strings sort as the names do on a node. */
export function binaryOf(name: string): string {
  const ofText = (text: string) => Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
  return name
    .split(escaped_byte)
    .map((part, i) => (i % 2 === 0 ? ofText(part) : String.fromCharCode(part.charCodeAt(0) - escape_base)))
    .join("");
}

export function bytesOf(binary: string): Uint8Array {
  return Uint8Array.from(binary, (byte) => byte.charCodeAt(0));
}

export function nameOf(binary: string): string {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return binary.replace(text_or_byte, (byte, text: string | undefined) =>
    text === undefined ? String.fromCharCode(escape_base + byte.charCodeAt(0)) : decoder.decode(bytesOf(text)),
  );
}

export function isText(text: string): boolean {
  return text.isWellFormed();
}

/** Whether some bytes give this string. Any other would come back from a node as another name. */
export function isName(name: string): boolean {
  return isText(name) || nameOf(binaryOf(name)) === name;
}

/** For a path or a query. Slashes stay. */
export function percentEncode(name: string): string {
  const escape = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  return binaryOf(name).replace(/[^\w.~/-]/g, escape);
}

/** Of a query, in which + is a space. */
export function percentDecode(text: string): string {
  const unescape = (escape: string) => String.fromCharCode(parseInt(escape.slice(1), 16));
  return nameOf(binaryOf(text.replace(/\+/g, " ")).replace(/%[0-9a-f]{2}/gi, unescape));
}

type Members = Record<string, unknown>;

const name_members = ["name", "lease", "prefix", "next", "from", "to", "moved_from", "moved_to"];
const base64_member = new RegExp(`"(${name_members.join("|")}|folders)_base64"`);

function isObject(value: unknown): value is Members {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function withNames(_key: string, value: unknown): unknown {
  if (!isObject(value)) return value;
  const decode = (base64: unknown) => nameOf(atob(String(base64)));
  for (const member of name_members.filter((each) => `${each}_base64` in value)) {
    value[member] = decode(value[`${member}_base64`]);
    delete value[`${member}_base64`];
  }
  if (Array.isArray(value.folders) && Array.isArray(value.folders_base64)) {
    value.folders.push(...value.folders_base64.map(decode));
    delete value.folders_base64;
  }
  return value;
}

function withBase64(_key: string, value: unknown): unknown {
  if (!isObject(value)) return value;
  const members = Object.entries(value).map(([member, name]) =>
    name_members.includes(member) && typeof name === "string" && !isText(name)
      ? [`${member}_base64`, btoa(binaryOf(name))]
      : [member, name],
  );
  return Object.fromEntries(members);
}

/** JSON from a node, with "name" in place of "name_base64", and likewise for the other members that hold names. */
export function parseJson(text: string): unknown {
  return JSON.parse(text, text.includes("_base64") && base64_member.test(text) ? withNames : undefined);
}

/** The other direction. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, withBase64);
}
