// The requests of an import: it reads the values that the file names, and later writes what the preview showed.
import type { BaseClient } from "cairn-client/client";
import type { Operation } from "cairn-client/requests";
import { operations_max } from "../parts/parts_of";
import { isExpired, isSameValue, storedBytes, type CurrentValue, type Item, type PlacedEntry } from "./import_plan";
import { ttl_max_ms, type Entry } from "./import_reader";
import { readNames } from "./transactions";

// Of the values that differ from the file's; the preview has no lines for the rest.
const kept_bytes_max = 64 << 20;
const reads_at_once = 4;

/** Those names and leases of the entries that exist. */
export async function readCurrents(
  client: BaseClient,
  entries: readonly PlacedEntry[],
  stop: AbortSignal,
  show: (done: number, total: number) => void,
): Promise<Map<string, CurrentValue>> {
  const wanted = new Map<string, Entry[]>();
  for (const entry of entries.filter(({ is_outside }) => !is_outside)) {
    for (const name of [entry.name, entry.lease ?? entry.name]) if (!wanted.has(name)) wanted.set(name, []);
    wanted.get(entry.name)?.push(entry);
  }
  const names = [...wanted.keys()];
  const currents = new Map<string, CurrentValue>();
  let kept_bytes = 0;
  for (let done = 0; done < names.length; done += reads_at_once * operations_max) {
    if (done > 0) show(done, names.length);
    const part = names.slice(done, done + reads_at_once * operations_max);
    for (const [i, { value, index = 0, expire, lease }] of (await readNames(client, part, stop)).entries()) {
      if (value === null || value === undefined) continue;
      const name = part[i] as string;
      const same = wanted.get(name)?.find((entry) => isSameValue(value, entry.value));
      kept_bytes += same ? 0 : value.length;
      const kept = same?.value ?? (kept_bytes <= kept_bytes_max ? value : null);
      currents.set(name, { index, expire, lease, value: kept, stored_bytes: storedBytes(name, value, lease) });
    }
  }
  return currents;
}

/** Returns null, and adds the name to `expired`, if the value or its lease has expired since the preview. */
export function putOf({ entry, current }: Item, now_ms: number, expired: Set<string>): Operation | null {
  const { name, value, lease, expire_ms, ttl } = entry;
  if (isExpired(entry, now_ms) || (lease !== undefined && expired.has(lease))) expired.add(name);
  if (expired.has(name)) return null;
  const left = expire_ms === undefined ? ttl : `${Math.min(Math.ceil(expire_ms - now_ms), ttl_max_ms)}ms`;
  return { put: { name, value, lease, ttl: left, ...(current ? { index: current.index } : { create: true }) } };
}
