// Reads what `cairn export` prints, by the rules of server/docs/import.md. Pure.
import { bytesOf, isText, nameOf } from "cairn-client/names";
import type { Bytes, ValueMarks } from "cairn-client/values";
import { decodeFile, formatOf, isList, type Fault, type Format } from "./import_text";

export interface Entry extends ValueMarks {
  line: number;
  name: string;
  /** A string if it is UTF-8, as nodes send it. */
  value: Bytes;
  lease?: string;
  /** By the clock of the nodes. */
  expire_ms?: number;
  /** Counted from the write. */
  ttl?: string;
}

export interface ImportFile {
  /** Only "cairn" has entries. */
  format: Format;
  entries: Entry[];
  faults: Fault[];
  /** See isList(). */
  is_list?: boolean;
}

export const faults_max = 100;
export const ttl_max_ms = 36_525 * 86_400_000;

type Members = Record<string, unknown>;

// From "index" on, they describe the value in the cluster that it came from.
const known_members = new Set(
  `name name_base64 value value_base64 lease lease_base64 expire ttl lock type value_type index create_index version time by comment
   cursor prev_value moved_from moved_from_base64 moved_to moved_to_base64`.split(/\s+/),
);

class Mistake extends Error {}

/** `fromBinary` gets one character for each byte. Undefined: the member is missing. */
function bytesMember<T>(members: Members, key: string, fromBinary: (binary: string) => T): string | T | undefined {
  const [text, base64] = [members[key] ?? undefined, members[`${key}_base64`] ?? undefined];
  if (text !== undefined && base64 !== undefined) throw new Mistake(`use only one of "${key}" and "${key}_base64"`);
  const given = text ?? base64;
  if (given === undefined) return undefined;
  if (typeof given !== "string") throw new Mistake(`"${key}${text === undefined ? "_base64" : ""}" must be a string in double quotes`);
  if (text !== undefined) {
    if (!isText(given)) throw new Mistake(`"${key}" has half a surrogate pair; use "${key}_base64" for bytes`);
    return given;
  }
  if (given.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(given)) throw new Mistake(`"${key}_base64" is not standard base64 with padding`);
  return fromBinary(atob(given));
}

function valueOf(binary: string): Bytes {
  const bytes = bytesOf(binary);
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return bytes;
  }
}

/** Date.parse() takes much that isn't RFC 3339, such as February 30 or a time without a zone. */
function timeOf(given: unknown): number {
  const pattern = /^(\d{4}-\d\d-\d\d)[T ]([01]\d|2[0-3]):([0-5]\d):([0-5]\d|60)(\.\d+)?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/;
  const [, day, hours, minutes, seconds, fraction = "", zone] = (typeof given === "string" && pattern.exec(given.toUpperCase())) || [];
  if (!day || new Date(`${day}T00:00:00Z`).toJSON()?.slice(0, 10) !== day) {
    throw new Mistake('"expire" must be an RFC 3339 time, such as "2030-01-31T12:00:00Z"');
  }
  return Date.parse(`${day}T${hours}:${minutes}:00${zone}`) + Math.round(Number(seconds + fraction) * 1000);
}

const units_ms = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1, us: 1e-3, ns: 1e-6 };
const duration_pattern = new RegExp(`^${Object.keys(units_ms).map((unit) => `(?:(\\d+(?:\\.\\d+)?)${unit})?`).join("")}$`);

/** Returns 0 for what isn't a duration. */
export function ttlMs(given: unknown): number {
  const parts = (typeof given === "string" && duration_pattern.exec(given)) || [];
  return Object.values(units_ms).reduce((sum_ms, unit_ms, i) => sum_ms + Number(parts[i + 1] ?? 0) * unit_ms, 0);
}

function checkedTtl(given: unknown): string {
  const ttl_ms = ttlMs(given);
  if (ttl_ms > 0 && ttl_ms <= ttl_max_ms) return given as string;
  throw new Mistake('"ttl" must be a duration of at most 100 years, such as "30s" or "1h30m"');
}

/** In a change or a message of a stream, "type" says what has happened. */
const event_types = new Set<unknown>(["value", "created", "updated", "deleted"]);

function marksOf(members: Members): ValueMarks {
  const { lock } = members;
  if (typeof (lock ?? false) !== "boolean") throw new Mistake('"lock" must be true or false');
  const key = event_types.has(members.type ?? "value") ? "value_type" : "type";
  const type = members[key] ?? undefined;
  if (type !== undefined && type !== "string" && type !== "other") throw new Mistake(`"${key}" must be "string" or "other"`);
  return { lock: lock === true, type };
}

function entryOf(members: Members, keys: string[], line: number): Entry {
  for (const [i, key] of keys.entries()) {
    if (!known_members.has(key)) throw new Mistake(`unknown member ${JSON.stringify(key.slice(0, 100))}`);
    if (keys.indexOf(key) < i) throw new Mistake(`the member "${key}" is repeated`);
  }
  const name = bytesMember(members, "name", nameOf);
  const value = bytesMember(members, "value", valueOf);
  const lease = bytesMember(members, "lease", nameOf);
  if (name === undefined || value === undefined) throw new Mistake(`"${name === undefined ? "name" : "value"}" is missing`);
  if (name === "") throw new Mistake("the name is empty");
  if (lease === "" || lease === name) throw new Mistake('"lease" must be the name of another value');
  const [expire, ttl] = [members.expire ?? undefined, members.ttl ?? undefined];
  if (expire !== undefined && ttl !== undefined) throw new Mistake('use only one of "expire" and "ttl"');
  return { line, name, value, lease, ...marksOf(members), expire_ms: expire === undefined ? undefined : timeOf(expire), ttl: ttl === undefined ? undefined : checkedTtl(ttl) };
}

/** After the closing quote of the string that starts here; -1: its line ends first. */
function stringEnd(text: string, start: number): number {
  for (let i = start + 1; i < text.length && text[i] !== "\n"; i += text[i] === "\\" ? 2 : 1) {
    if (text[i] === '"') return i + 1;
  }
  return -1;
}

/** Finds the end of the object that starts here, and its keys with their quotes, because JSON.parse() hides repeated ones. */
function scanObject(text: string, start: number): { end: number; keys: string[] } {
  const keys: string[] = [];
  let last_string = "";
  let last_sign = "";
  for (let i = start, depth = 0; i < text.length; i += 1) {
    const character = text.charAt(i);
    if (character === '"') {
      const end = stringEnd(text, i);
      if (end < 0) throw new Mistake("a string has no closing quote; write a line end in it as \\n");
      last_string = text.slice(i, end);
      i = end - 1;
    } else if (character === ":" && depth === 1) keys.push(last_string);
    // The next object begins.
    else if (character === "{" && depth === 1 && last_sign !== ":") break;
    else if (character === "{" || character === "[") depth += 1;
    else if ((character === "}" || character === "]") && --depth === 0) return { end: i + 1, keys };
    if (character > " ") last_sign = character;
  }
  throw new Mistake("the object has no closing }");
}

function parsed(json: string): Members {
  try {
    return JSON.parse(json) as Members;
  } catch {
    // The browser's message can quote the value, which may be a secret.
    throw new Mistake("this is not valid JSON; check its quotes, commas and backslashes");
  }
}

/** Objects one after the other, or in arrays as after `jq --slurp`. */
class Reader {
  readonly entries: Entry[] = [];
  readonly faults: Fault[] = [];
  private at = 0;
  private line = 1;

  constructor(private readonly text: string) {}

  read(): void {
    while (this.peek() !== "" && this.faults.length < faults_max) {
      if (this.peek() === "[") {
        // Nobody can tell where the next object of a broken array begins.
        if (!this.readArray()) return;
      } else if (!this.readObject()) {
        const next_start = /\n[{[]/g;
        next_start.lastIndex = this.at;
        this.moveTo(next_start.exec(this.text)?.index ?? this.text.length);
      }
    }
  }

  private moveTo(end: number): void {
    for (; this.at < end; this.at += 1) if (this.text[this.at] === "\n") this.line += 1;
  }

  /** The next character that isn't white space; empty at the end. */
  private peek(): string {
    while (this.at < this.text.length && " \t\n".includes(this.text.charAt(this.at))) this.moveTo(this.at + 1);
    return this.text.charAt(this.at);
  }

  private take(character: string): boolean {
    const is_there = this.peek() === character;
    if (is_there) this.at += 1;
    return is_there;
  }

  private readArray(): boolean {
    this.take("[");
    if (this.take("]")) return true;
    do {
      if (!this.readObject() || this.faults.length >= faults_max) return false;
    } while (this.take(","));
    if (this.take("]")) return true;
    this.faults.push({ line: this.line, text: "expected a comma or ]" });
    return false;
  }

  /** False: its end wasn't found. */
  private readObject(): boolean {
    const is_object = this.peek() === "{";
    const { at: start, line } = this;
    try {
      if (this.peek() === "]") throw new Mistake("expected an object before ]; is there a comma after the last one?");
      if (!is_object) throw new Mistake('expected an object such as {"name":"a","value":"1"}, without comments or other text');
      const { end, keys } = scanObject(this.text, start);
      this.moveTo(end);
      const members = parsed(this.text.slice(start, end));
      this.entries.push(entryOf(members, keys.map((key) => JSON.parse(key) as string), line));
    } catch (error) {
      if (!(error instanceof Mistake)) throw error;
      this.faults.push({ line, text: error.message });
    }
    return this.at > start;
  }
}

/** With any fault, nothing of the file may be written. */
export function readImport(file_name: string, bytes: Uint8Array): ImportFile {
  const { text, fault } = decodeFile(bytes);
  const format = formatOf(file_name, text);
  // Properties may be ISO-8859-1.
  if (fault && format !== "properties" && format !== "lines") return { format: "cairn", entries: [], faults: [fault] };
  const is_list = isList(file_name, text);
  if (format !== "cairn") return { format, entries: [], faults: [], is_list };
  const reader = new Reader(text);
  reader.read();
  return { format, entries: reader.faults.length > 0 ? [] : reader.entries, faults: reader.faults, is_list };
}
