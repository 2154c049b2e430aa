// Values, and how the HTTP API writes them.
import { a_byte_array, a_name, a_value, check } from "./arguments.js";
import { binaryOf, bytesOf, nameOf } from "./names.js";

/** Text, or bytes that aren't valid UTF-8. */
export type Bytes = string | Uint8Array;

/** When a value ends. Without either member, it is permanent. */
export interface Expiry {
  /** ISO 8601 */
  expire?: string;
  /** Name of another value; this one is deleted together with it. */
  lease?: string;
}

/** The members of Expiry that are set. */
export function expiryOf({ expire, lease }: Expiry): Expiry {
  return { ...(expire === undefined ? {} : { expire }), ...(lease === undefined ? {} : { lease }) };
}

export interface Value extends Expiry {
  name: string;
  value: Bytes;
  /** Position of the last write in the replicated log. */
  index: number;
}

/** The members of a JSON object that hold a value. */
export interface JsonBytes {
  value?: string | null;
  value_base64?: string;
}

const chunk_bytes = 0x8000; // so many arguments are allowed everywhere

/** One character for each byte. */
function toBinary(bytes: Uint8Array): string {
  let text = "";
  for (let i = 0; i < bytes.length; i += chunk_bytes) {
    text += String.fromCharCode(...bytes.subarray(i, i + chunk_bytes));
  }
  return text;
}

/** Always as bytes: some binary values happen to be valid text. */
export function toBytes(value: Bytes): Uint8Array {
  check("toBytes()", "the value", value, a_value);
  return typeof value === "string" ? new TextEncoder().encode(value) : value;
}

/** The name with these bytes. Each byte that isn't part of valid UTF-8 becomes a character from U+DC80 to U+DCFF. */
export function nameFromBytes(bytes: Uint8Array): string {
  check("nameFromBytes()", "the argument", bytes, a_byte_array);
  return nameOf(toBinary(bytes));
}

export function nameToBytes(name: string): Uint8Array {
  check("nameToBytes()", "the name", name, a_name);
  return bytesOf(binaryOf(name));
}

export function encodeValue(value: Bytes): JsonBytes {
  return typeof value === "string" ? { value } : { value_base64: btoa(toBinary(value)) };
}

/** Null where the API has no value. */
export function decodeValue({ value, value_base64 }: JsonBytes): Bytes | null {
  return value_base64 === undefined ? (value ?? null) : bytesOf(atob(value_base64));
}

const units_ms: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Milliseconds of a duration such as "1h30m". */
export function parseDuration(text: string): number {
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|[smhd])/g)];
  if (text === "" || parts.map(([part]) => part).join("") !== text) {
    throw new TypeError(`${JSON.stringify(text)} is not a duration such as "30s"`);
  }
  return parts.reduce((sum_ms, [, count, unit = ""]) => sum_ms + Number(count) * (units_ms[unit] ?? 0), 0);
}
