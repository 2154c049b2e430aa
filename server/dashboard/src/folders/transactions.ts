// Reads and writes more values than one transaction takes.
import type { Client, OperationResult } from "cairn-client/client";
import { hasStatus } from "cairn-client/error";

export const operations_max = 128;
// As JSON, this fits into the body of a request. A transaction returns the values that it replaces, up to 4 MiB.
const sent_bytes_max = 1 << 20;
const returned_bytes_max = 3 << 20;

/** One list for each transaction, in the same order. `bytesOf` gives the size of a value before and after its write. Pure. */
export function splitIntoBatches<Item>(items: readonly Item[], bytesOf: (item: Item) => [old_bytes: number, new_bytes: number]): Item[][] {
  const batches: Item[][] = [];
  let [sent, returned] = [0, 0];
  for (const item of items) {
    const [old_bytes, new_bytes] = bytesOf(item);
    const last = batches[batches.length - 1];
    const fits = last && last.length < operations_max && sent + new_bytes <= sent_bytes_max && returned + old_bytes <= returned_bytes_max;
    if (fits) last.push(item);
    else batches.push([item]);
    [sent, returned] = fits ? [sent + new_bytes, returned + old_bytes] : [new_bytes, old_bytes];
  }
  return batches;
}

/** A transaction refuses to return more than 4 MiB, and a node with a small --max-value-bytes takes few long names. */
export async function readNames(client: Client, names: string[], signal: AbortSignal): Promise<OperationResult[]> {
  if (names.length > operations_max) {
    const parts = [names.slice(0, operations_max), names.slice(operations_max)];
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
