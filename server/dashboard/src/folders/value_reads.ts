// Reads what a bulk write is about to change: the current values of many names, and which of them are leases.
import type { Bytes, Expiry } from "cairn-client/values";
import { cairn } from "../connection/connection";
import { readFirstNames, sortedNames } from "../connection/lease_reads";
import { operations_max } from "../parts/parts_of";
import { readNames } from "./transactions";

/** The page holds no more than this of one write or folder. The command line has no such limit. */
export const held_bytes_max = 32 << 20;

const names_at_once = 4 * operations_max;

export interface StoredValue extends Expiry {
  value: Bytes;
  index: number;
}

/** Returns the names that other values are tied to. */
export async function readLeases(names: readonly string[], signal: AbortSignal): Promise<Set<string>> {
  const leases = new Set<string>();
  for (let left = sortedNames(names); left.length > 0; ) {
    const { values, covered } = await readFirstNames(left, { only: "leases" }, signal);
    const asked = new Set(left.slice(0, covered));
    for (const { name } of values) if (asked.has(name)) leases.add(name);
    left = left.slice(covered);
  }
  return leases;
}

/** Returns the current values of the names that exist, or null if they exceed the page's memory limit. */
export async function readCurrents(names: readonly string[], signal: AbortSignal): Promise<Map<string, StoredValue> | null> {
  const currents = new Map<string, StoredValue>();
  let bytes = 0;
  for (let done = 0; done < names.length; done += names_at_once) {
    const part = names.slice(done, done + names_at_once);
    for (const [i, { value, index = 0, expire, lease }] of (await readNames(cairn, part, signal)).entries()) {
      if (value === null || value === undefined) continue;
      currents.set(part[i] as string, { value, index, expire, lease });
      bytes += value.length;
    }
    if (bytes > 2 * held_bytes_max) return null;
  }
  return currents;
}
