// What an import would do: where the names of a file go, and how they differ from the cluster's. Pure.
import { binaryOf } from "cairn-client/names";
import { toBytes, type Bytes, type Expiry, type ValueMarks } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { mayWrite, type Grants } from "../connection/rights";
import { faults_max, ttlMs, type Entry } from "./import_reader";
import type { Fault } from "./import_text";
import type { Footprint } from "./transactions";

const name_bytes_max = 4096;
const value_overhead_bytes = 200;
const sources_max = 8;
// An import sets a deadline only as exactly as the page knows the cluster's clock.
const same_expiry_ms = 2000;

/** The etcd API finds its leases only under their own names. */
const isEtcdLease = (name: string) => name.startsWith(".etcd-leases/");

/** The start of the file's names that the open folder replaces; empty: it goes before them. Null: the names stay. */
export type Source = string | null;

/** The choices for a file, the likeliest first. */
export function sourcesOf(entries: readonly Entry[], folder: string): Source[] {
  const names = entries.map(({ name }) => name).filter((name) => !isEtcdLease(name));
  const inside = names.filter((name) => name.startsWith(folder)).length;
  if (inside === names.length) return [null];
  const parts = names[0]?.match(/[^/]*\//g)?.slice(0, sources_max) ?? [];
  const shared = parts.map((_, i) => parts.slice(0, i + 1).join("")).filter((start) => names.every((name) => name.startsWith(start)));
  // An export of prod/ is most likely meant for staging/, even if all its names are in prod/db/.
  const depth = (prefix: string) => prefix.split("/").filter(Boolean).length;
  shared.sort((a, b) => Math.abs(depth(a) - depth(folder)) - Math.abs(depth(b) - depth(folder)));
  return inside > 0 ? [null, ...shared, ""] : [...shared, "", null];
}

export interface PlacedEntry extends Entry {
  /** It is left out, because its name stays and is not in the folder. */
  is_outside: boolean;
}

/** A lease that is in the file moves with its values. Any other keeps its name. */
export function placeEntries(entries: readonly Entry[], folder: string, source: Source): PlacedEntry[] {
  const names = new Set(entries.map(({ name }) => name));
  const moved = (name: string) => (source === null || isEtcdLease(name) || !names.has(name) ? name : folder + name.slice(source.length));
  return entries.map((entry) => {
    const name = moved(entry.name);
    return { ...entry, name, lease: entry.lease && moved(entry.lease), is_outside: !name.startsWith(folder) && !isEtcdLease(name) };
  });
}

// Most text is, and encoding it takes longer.
const isAscii = (text: string) => !/[^\0-\x7f]/.test(text);

export function valueBytes(value: Bytes): number {
  return typeof value === "string" && isAscii(value) ? value.length : toBytes(value).length;
}

export function nameBytes(name: string): number {
  return isAscii(name) ? name.length : binaryOf(name).length;
}

export function nameFaults(entries: readonly PlacedEntry[], grants: Grants): Fault[] {
  const faults: Fault[] = [];
  for (const { line, name, lease, is_outside } of entries) {
    for (const used of is_outside ? [] : lease === undefined ? [name] : [name, lease]) {
      if (nameBytes(used) > name_bytes_max) faults.push({ line, text: `a name has ${nameBytes(used)} bytes; the limit is ${name_bytes_max}` });
      else if (!mayWrite(grants, used)) faults.push({ line, text: `your token may not write ${visibleName(used)}` });
    }
    if (faults.length >= faults_max) break;
  }
  return faults;
}

/** As the limits count it. */
export function storedBytes(name: string, value: Bytes, lease = ""): number {
  return nameBytes(name) + valueBytes(value) + nameBytes(lease) + value_overhead_bytes;
}

/** A value of the cluster. */
export interface CurrentValue extends Expiry, ValueMarks {
  index: number;
  stored_bytes: number;
  /** Null: it differs from the file's, and there was too much to keep. */
  value: Bytes | null;
}

export function isSameValue(one: Bytes | null, other: Bytes): boolean {
  if (one === null || typeof one === "string" || typeof other === "string") return one === other;
  return one.length === other.length && one.every((byte, i) => byte === other[i]);
}

export function hasSameEnding({ expire_ms, ttl, lease }: Pick<Entry, "expire_ms" | "ttl" | "lease">, current: Expiry): boolean {
  if (ttl !== undefined || lease !== current.lease) return false;
  if (expire_ms === undefined || current.expire === undefined) return expire_ms === undefined && current.expire === undefined;
  return Math.abs(expire_ms - Date.parse(current.expire)) <= same_expiry_ms;
}

/** A file without a type, such as an older export, says nothing about it. */
export function hasSameMarks({ lock, type }: ValueMarks, current: ValueMarks): boolean {
  return Boolean(lock) === Boolean(current.lock) && (type === undefined || type === current.type);
}

export interface Item {
  entry: PlacedEntry;
  current: CurrentValue | undefined;
  /** keep: it differs, but isn't to be replaced. */
  action: "create" | "change" | "keep" | "unchanged" | "skip";
  /** Why it is skipped. */
  reason?: string;
}

export const isWritten = ({ action }: Item) => action === "create" || action === "change";

export const isExpired = ({ expire_ms }: Entry, now_ms: number) => expire_ms !== undefined && expire_ms <= now_ms;

/** Why the lease of a value can't take it; empty: it can. `planned` is what the import does with the lease. */
function leaseObstacle(lease: string, planned: Item | undefined, current: CurrentValue | undefined, now_ms: number): string {
  const after = planned && isWritten(planned) ? planned.entry : current;
  const what = `its lease ${visibleName(lease)}`;
  if (after) return after.lease === undefined ? "" : `${what} has a lease itself`;
  return planned && isExpired(planned.entry, now_ms) ? `${what} has expired` : `${what} doesn't exist`;
}

/** One item for each entry. `currents` has those of their names and leases that exist. */
export function planImport(entries: readonly PlacedEntry[], currents: ReadonlyMap<string, CurrentValue>, replaces: boolean, now_ms: number): Item[] {
  // Of several lines with a name the first counts, or when replacing the last.
  const counting = new Map<string, PlacedEntry>();
  for (const entry of entries) {
    const other = counting.get(entry.name);
    if (!other || (!isExpired(entry, now_ms) && (replaces || isExpired(other, now_ms)))) counting.set(entry.name, entry);
  }
  const items = entries.map((entry): Item => {
    const current = currents.get(entry.name);
    const skip = (reason: string): Item => ({ entry, current, action: "skip", reason });
    if (entry.is_outside) return skip("outside this folder");
    if (isExpired(entry, now_ms)) return skip("it has expired");
    if (counting.get(entry.name) !== entry) return skip(`line ${counting.get(entry.name)?.line} has the same name`);
    if (!current) return { entry, current, action: "create" };
    const is_same = isSameValue(current.value, entry.value) && hasSameEnding(entry, current) && hasSameMarks(entry, current);
    return { entry, current, action: is_same ? "unchanged" : replaces ? "change" : "keep" };
  });
  const by_name = new Map(items.filter(({ entry }) => counting.get(entry.name) === entry).map((item) => [item.entry.name, item]));
  return items.map((item) => {
    const { lease } = item.entry;
    const reason = lease !== undefined && isWritten(item) && leaseObstacle(lease, by_name.get(lease), currents.get(lease), now_ms);
    return reason ? { ...item, action: "skip", reason } : item;
  });
}

/** It replaces a value that has an expiry or a lease with one that has neither. */
export function becomesPermanent({ entry, current, action }: Item): boolean {
  const ends = entry.expire_ms !== undefined || entry.ttl !== undefined || entry.lease !== undefined;
  return action === "change" && !ends && (current?.expire !== undefined || current?.lease !== undefined);
}

export function footprintOfItem({ entry: { name, value, lease, ttl, expire_ms }, current }: Item, now_ms = 0): Footprint {
  const sizes = { old_bytes: current?.stored_bytes ?? 0, new_bytes: storedBytes(name, value, lease) };
  return { name, lease, ...sizes, expire_ms: ttl === undefined ? expire_ms : now_ms + ttlMs(ttl) };
}
