// Reads and writes more values than one transaction takes.
import type { BaseClient, OperationResult } from "cairn-client/client";
import { hasStatus } from "cairn-client/error";
import { step_operations } from "../connection/write_limits";

/** The most that one transaction gets. */
export interface BatchLimits {
  operations: number;
  sent: number;
}

/** What a write changes, as quotas count it. A value that doesn't exist has 0 bytes. */
export interface Footprint {
  name: string;
  old_bytes: number;
  new_bytes: number;
  lease?: string;
  expire_ms?: number;
  /** What an item of several operations adds to a transaction, and to the bytes of its request. */
  load?: { operations: number; sent: number };
}

/**
 * One list for each transaction. What frees space comes first: if the result is within a quota, then so is every step. Values
 * with a lease come last, after their lease. Pure.
 */
export function orderedBatches<Item>(items: readonly Item[], footprintOf: (item: Item) => Footprint, limits: BatchLimits): Item[][] {
  const rankOf = ({ lease, old_bytes, new_bytes }: Footprint) => (lease ? 2 : 0) + (new_bytes < old_bytes ? 0 : 1);
  const ordered = items.map((item) => ({ item, ...footprintOf(item) })).sort((a, b) => rankOf(a) - rankOf(b));
  const batches: Item[][] = [];
  let [operations, sent] = [0, 0];
  for (const { item, new_bytes, load = { operations: 1, sent: new_bytes } } of ordered) {
    const last = batches[batches.length - 1];
    const fits = last && operations + load.operations <= limits.operations && sent + load.sent <= limits.sent;
    if (fits) last.push(item);
    else batches.push([item]);
    if (!fits) [operations, sent] = [0, 0];
    [operations, sent] = [operations + load.operations, sent + load.sent];
  }
  return batches;
}

/** For batches that were refused as one transaction. */
export function splitAtLeastOnce<Item>(batches: Item[][]): Item[][] {
  const [only = []] = batches;
  return batches.length === 1 && only.length > 1 ? [only.slice(0, only.length >> 1), only.slice(only.length >> 1)] : batches;
}

/** A transaction refuses to return more than 4 MiB, and a node with a small --max-value-bytes takes few long names. */
export async function readNames(client: BaseClient, names: string[], signal: AbortSignal): Promise<OperationResult[]> {
  if (names.length > step_operations) {
    const parts = [names.slice(0, step_operations), names.slice(step_operations)];
    return (await Promise.all(parts.map((part) => readNames(client, part, signal)))).flat();
  }
  try {
    return (await client.txn(names.map((name) => ({ get: { name } })), { signal })).results;
  } catch (error) {
    if (!hasStatus(error, 400, 413) || names.length === 1) throw error;
    const first = await readNames(client, names.slice(0, names.length >> 1), signal);
    return [...first, ...(await readNames(client, names.slice(names.length >> 1), signal))];
  }
}
