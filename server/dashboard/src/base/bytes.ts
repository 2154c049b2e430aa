// The ways people look at a value: text, JSON, hexadecimal.
import type { Bytes } from "cairn-client/values";

export function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Pairs of hexadecimal digits, blanks between them as one likes. Null when it is something else. */
export function fromHex(text: string): Uint8Array | null {
  const digits = text.replace(/\s+/g, "");
  if (digits.length % 2 !== 0 || /[^0-9a-fA-F]/.test(digits)) return null;
  return Uint8Array.from({ length: digits.length / 2 }, (_, i) => parseInt(digits.slice(2 * i, 2 * i + 2), 16));
}

const json_tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
const json_depth_max = 100;

/**
 * Pretty-printed, or null when it is no JSON object or array. Only white space is put in: numbers, keys that occur twice
 * and their order stay as they are.
 */
export function prettyJson(text: string): string | null {
  if (!/^\s*[{[]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  const tokens = text.match(json_tokens) ?? [];
  const parts: string[] = [];
  let depth = 0;
  const newLine = () => parts.push("\n", "  ".repeat(depth));
  for (const [i, token] of tokens.entries()) {
    const opens = token === "{" || token === "[";
    const closes = token === "}" || token === "]";
    const before = tokens[i - 1];
    if (closes) depth -= 1;
    if (closes ? before !== "{" && before !== "[" : before === "{" || before === "[" || before === ",") newLine();
    parts.push(token);
    if (token === ":") parts.push(" ");
    if (opens) depth += 1;
    if (depth > json_depth_max) return null;
  }
  return parts.join("");
}

export function sizeText(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`;
  const units = ["KiB", "MiB", "GiB", "TiB"];
  let size = bytes / 1024;
  let unit = 0;
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024;
    unit += 1;
  }
  return `${size < 10 ? size.toFixed(1) : Math.round(size)} ${units[unit]}`;
}

/** Control characters made visible: a value must not look like something that it isn't. */
export function visibleText(text: string): string {
  return text.replace(/[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, (c) =>
    c.charCodeAt(0) < 0x20 ? String.fromCharCode(0x2400 + c.charCodeAt(0)) : "\ufffd",
  );
}

/** The same for one line, in which line ends, tabs and bytes that aren't UTF-8 count, too. */
export function visibleLine(line: string): string {
  return visibleText(line)
    .replace(/[\t\n\r]/g, (c) => String.fromCharCode(0x2400 + c.charCodeAt(0)))
    .replace(/[\udc80-\udcff]/gu, (c) => `\\x${(c.charCodeAt(0) & 0xff).toString(16)}`);
}

/** The same for a name. It also shows the spaces at both ends of each part, and those without a width. */
export function visibleName(name: string): string {
  const shown = (space: string) => (space === " " ? "␣" : toHex(new TextEncoder().encode(space)).replace(/^| /g, "\\x"));
  return visibleLine(name).replace(/[\s\u200b\u2060]+/g, (run, at: number, line: string) => {
    const is_at_end = [line[at - 1], line[at + run.length]].some((neighbor) => neighbor === undefined || neighbor === "/");
    return run.replace(is_at_end ? /[^]/g : /[\u200b\u2060\ufeff]/g, shown);
  });
}

export function hasHiddenSpace(name: string): boolean {
  return visibleName(name) !== visibleLine(name);
}

export function isSameValue(one: Bytes | null, other: Bytes): boolean {
  if (one === null || typeof one === "string" || typeof other === "string") return one === other;
  return one.length === other.length && one.every((byte, i) => byte === other[i]);
}
