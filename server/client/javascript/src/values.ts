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

/** Whether the file that a value came from had a string, or something else such as a number. */
export type ValueType = "string" | "other";

/** What a value records about itself. */
export interface ValueMarks {
  /** It is a lock, which undo, revert, copy and rename leave alone. */
  lock?: boolean;
  type?: ValueType;
}

/** The members of Expiry and ValueMarks that are set. */
export function attributesOf(wire: Expiry & ValueMarks): Expiry & ValueMarks {
  return { ...expiryOf(wire), ...(wire.lock && { lock: true }), ...(wire.type && { type: wire.type }) };
}

/** The other name of a move. It is missing if the token can't read that name. */
export interface Moved {
  movedFrom?: string;
  movedTo?: string;
}

/** In a change, `type` says what happened, so the value's type has another name. */
export interface ChangeMarks extends Moved {
  lock?: boolean;
  valueType?: ValueType;
}

export interface JsonMarks {
  lock?: boolean;
  value_type?: ValueType;
  moved_from?: string;
  moved_to?: string;
}

/** `wire` with the members of ChangeMarks in place of those of JsonMarks. */
export function withMarks<Wire extends JsonMarks>(wire: Wire): Omit<Wire, keyof JsonMarks> & ChangeMarks {
  const { lock, value_type, moved_from, moved_to, ...rest } = wire;
  return {
    ...rest,
    ...(lock && { lock }),
    ...(value_type && { valueType: value_type }),
    ...(moved_from && { movedFrom: moved_from }),
    ...(moved_to && { movedTo: moved_to }),
  };
}

export interface Value extends Expiry, ValueMarks {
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
