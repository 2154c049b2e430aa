// Where the names of a file go in an import, and which entries it leaves out before it asks the node. Pure.
import type { Entry } from "./import_reader";

const sources_max = 8;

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

/** No plan writes these. */
export const needsCommand = ({ name, lock }: Entry) => lock === true || isEtcdLease(name);

/** Returns the reason for each entry that doesn't go into the sync. */
export function omissionsOf(entries: readonly PlacedEntry[], replaces: boolean, now_ms: number): Map<PlacedEntry, string> {
  const isExpired = ({ expire_ms }: Entry) => expire_ms !== undefined && expire_ms <= now_ms;
  // Of several lines with a name the first counts, or when replacing the last.
  const counting = new Map<string, PlacedEntry>();
  for (const entry of entries) {
    const other = counting.get(entry.name);
    if (!other || (!isExpired(entry) && (replaces || isExpired(other)))) counting.set(entry.name, entry);
  }
  const omissions = new Map<PlacedEntry, string>();
  for (const entry of entries) {
    const counted = counting.get(entry.name);
    if (entry.is_outside) omissions.set(entry, "outside this folder");
    else if (counted !== entry) omissions.set(entry, `line ${counted?.line} has the same name`);
    else if (needsCommand(entry)) omissions.set(entry, entry.lock ? "is a lock" : "is a lease of the etcd API");
  }
  return omissions;
}
