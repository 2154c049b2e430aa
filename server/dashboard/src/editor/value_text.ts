// A value as the editor holds it: what stands in its text field, and how bytes come of that. Pure.
//
// The bytes of a draft in which nothing was typed are always those that it was made of.
import { toBytes, type Bytes } from "cairn-client/values";
import { fromHex, toHex } from "../base/bytes";
import { diffLines } from "../base/line_diff";

/** All but the first begin with a byte order mark. */
export type Encoding = "UTF-8" | "UTF-8 with BOM" | "UTF-16LE" | "UTF-16BE";

export interface Decoded {
  /** Without the byte order mark. */
  text: string;
  encoding: Encoding;
}

export type Draft =
  /** A text field holds only \n. `source` is the text with the line ends that it had. */
  | { format: "text"; text: string; encoding: Encoding; source: string }
  | { format: "hex"; text: string }
  /** More than a page can edit. */
  | { format: "large"; text: ""; bytes: Bytes };

export const hex_bytes_max = 64 * 1024;
export const empty_draft: Draft = { format: "text", text: "", encoding: "UTF-8", source: "" };

function decodeAs(label: string, bytes: Uint8Array): string | null {
  try {
    return new TextDecoder(label, { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Null: it is neither UTF-8, nor UTF-16 with a byte order mark. */
export function decode(value: Bytes): Decoded | null {
  const text = typeof value === "string" ? value : decodeAs("utf-8", value);
  if (text?.startsWith("\ufeff")) return { text: text.slice(1), encoding: "UTF-8 with BOM" };
  if (text !== null) return { text, encoding: "UTF-8" };
  const encoding = value[0] === 0xff ? "UTF-16LE" : "UTF-16BE";
  const wide = decodeAs(encoding, toBytes(value));
  // UTF-32 begins with the same mark.
  return wide?.startsWith("\ufeff") && !wide.includes("\0") ? { text: wide.slice(1), encoding } : null;
}

function encode(text: string, encoding: Encoding): Bytes {
  if (encoding === "UTF-8") return text;
  const marked = `\ufeff${text}`;
  if (encoding === "UTF-8 with BOM") return marked;
  const view = new DataView(new ArrayBuffer(2 * marked.length));
  for (let i = 0; i < marked.length; i += 1) view.setUint16(2 * i, marked.charCodeAt(i), encoding === "UTF-16LE");
  return new Uint8Array(view.buffer);
}

export function lineEndsOf(text: string): "LF" | "CRLF" | "CR" | "mixed" {
  if (!text.includes("\r")) return "LF";
  if (!text.includes("\n")) return "CR";
  return /\r(?!\n)|(^|[^\r])\n/.test(text) ? "mixed" : "CRLF";
}

/** Each line gets the end that it had in `source`, or that of the line which it replaces or follows. */
function withMixedEnds(text: string, source: string): string {
  const ends = source.match(/\r\n?|\n/g) ?? [];
  let first = 0;
  const stretches = diffLines(source.replace(/\r\n?/g, "\n"), text).map(({ one, other }) => {
    const old_lines = one.split("\n").slice(0, -1);
    // A long stretch that differs can have many lines that didn't change.
    const known = new Map<string, number[]>();
    for (let i = old_lines.length - 1; i >= 0; i -= 1) {
      const line = old_lines[i] as string;
      if (!known.get(line)?.push(i)) known.set(line, [i]);
    }
    const lines = other.split("\n");
    const rest = lines.pop();
    const ended = lines.map((line, i) => {
      const place = known.get(line)?.pop() ?? Math.min(i, old_lines.length - 1);
      return line + ends[Math.max(0, first + place)];
    });
    first += old_lines.length;
    return ended.join("") + rest;
  });
  return stretches.join("");
}

function withLineEnds(text: string, source: string): string {
  const ends = lineEndsOf(source);
  if (ends === "mixed") return withMixedEnds(text, source);
  return ends === "LF" ? text : text.replace(/\n/g, ends === "CR" ? "\r" : "\r\n");
}

export function hexDraft(value: Bytes): Draft {
  const bytes = toBytes(value);
  return bytes.length > hex_bytes_max ? { format: "large", text: "", bytes } : { format: "hex", text: toHex(bytes) };
}

/** Null: it is no text. */
export function textDraft(value: Bytes): Draft | null {
  const decoded = decode(value);
  if (!decoded) return null;
  const { text, encoding } = decoded;
  return { format: "text", text: text.replace(/\r\n?/g, "\n"), encoding, source: text };
}

/** As text where it is one, and hexadecimal digits aren't preferred. A text field doesn't show NUL. */
export function draftOf(value: Bytes, prefer_hex = false): Draft {
  const as_text = textDraft(value);
  if (as_text && !prefer_hex && !as_text.text.includes("\0")) return as_text;
  const as_hex = hexDraft(value);
  return as_hex.format === "large" && as_text ? as_text : as_hex;
}

/** Null when what was typed isn't what the format says. */
export function bytesOfDraft(draft: Draft): Bytes | null {
  if (draft.format === "large") return draft.bytes;
  if (draft.format === "hex") return fromHex(draft.text);
  return encode(withLineEnds(draft.text, draft.source), draft.encoding);
}

/** What the text field doesn't show, or why it shows digits; empty: nothing. */
export function formatNote(draft: Draft, bytes: Bytes | null): string {
  if (draft.format === "text") {
    const ends = lineEndsOf(draft.source);
    const kept = [
      ...(draft.encoding === "UTF-8" ? [] : [draft.encoding]),
      ...(ends === "LF" ? [] : [`${ends} line endings`]),
    ];
    return kept.length > 0 ? `Saving keeps ${kept.join(" and ")}.` : "";
  }
  if (draft.format === "large" || bytes === null) return "";
  const text = decode(bytes)?.text;
  if (text === undefined) return "Shown as hex because it is not UTF-8 text.";
  return text.includes("\0") ? "Shown as hex because it contains NUL bytes." : "";
}

export function sameBytes(one: Bytes, other: Bytes): boolean {
  if (one === other || (typeof one === "string" && typeof other === "string")) return one === other;
  const [these, those] = [toBytes(one), toBytes(other)];
  return these.length === those.length && these.every((byte, i) => byte === those[i]);
}
