// A value as the editor holds it: what stands in its text field, and how bytes come of that. Pure.
import { toBytes, type Bytes } from "cairn-client/values";
import { fromHex, prettyJson, toHex } from "../base/bytes";

export interface Draft {
  /** large: bytes that are no text, more than a page can edit as digits. */
  format: "text" | "hex" | "large";
  text: string;
  /** Each line end of the text stands for \r\n: a text field can't hold \r. */
  crlf: boolean;
}

export const hex_bytes_max = 64 * 1024;
export const empty_draft: Draft = { format: "text", text: "", crlf: false };

export function hexDraft(bytes: Uint8Array): Draft {
  if (bytes.length > hex_bytes_max) return { format: "large", text: "", crlf: false };
  return { format: "hex", text: toHex(bytes), crlf: false };
}

/** Null when a text field would change it. */
function textDraft(text: string): Draft | null {
  if (!text.includes("\r")) return { format: "text", text, crlf: false };
  const lines = text.replace(/\r\n/g, "");
  return /[\r\n]/.test(lines) ? null : { format: "text", text: text.replace(/\r\n/g, "\n"), crlf: true };
}

/** As text where that is without loss, and hexadecimal digits aren't preferred. */
export function draftOf(value: Bytes, prefer_hex = false): Draft {
  const as_text = typeof value === "string" && !prefer_hex ? textDraft(value) : null;
  return as_text ?? hexDraft(toBytes(value));
}

/** Null when what was typed isn't what the format says. */
export function bytesOfDraft({ format, text, crlf }: Draft): Bytes | null {
  if (format === "large") return null;
  if (format === "text") return crlf ? text.replace(/\n/g, "\r\n") : text;
  return fromHex(text);
}

/** Hexadecimal digits as text, where they are valid UTF-8 that a text field can hold. */
export function hexAsText(text: string): Draft | null {
  const bytes = fromHex(text);
  if (!bytes) return null;
  try {
    return textDraft(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes));
  } catch {
    return null;
  }
}

/** What is wrong with a text that takes the place of JSON; null: nothing, or that was no JSON either. */
export function jsonFault(text: Bytes, before: Bytes): string | null {
  if (typeof text !== "string" || typeof before !== "string" || prettyJson(before) === null) return null;
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

export function sameBytes(one: Bytes, other: Bytes): boolean {
  if (typeof one === "string" && typeof other === "string") return one === other;
  const [these, those] = [toBytes(one), toBytes(other)];
  return these.length === those.length && these.every((byte, i) => byte === those[i]);
}
