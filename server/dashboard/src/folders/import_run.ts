// The requests of an import: it reads the values that the file names, and later writes what the preview showed.
import type { BaseClient } from "cairn-client/client";
import { transactionRequest, type Operation } from "cairn-client/requests";
import { sizeText, visibleName } from "../base/bytes";
import { serverNow } from "../connection/clock";
import { cairn, connection } from "../connection/connection";
import { bodyBytesMax, operationsMax, step_operations } from "../connection/write_limits";
import type { Sent } from "./batch_writer";
import { footprintOfItem, isExpired, isSameValue, isWritten, storedBytes, valueBytes, type CurrentValue, type Item, type PlacedEntry } from "./import_plan";
import { ttl_max_ms, type Entry } from "./import_reader";
import { orderedBatches, readNames, splitAtLeastOnce } from "./transactions";

// Of the values that differ from the file's; the preview has no lines for the rest.
const kept_bytes_max = 64 << 20;
const reads_at_once = 4;
// As JSON, this fits into the body of a request.
const step_bytes = 1 << 20;
// For the comment and the other members beside the operations.
const spare_bytes = 4096;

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
  for (let done = 0; done < names.length; done += reads_at_once * step_operations) {
    if (done > 0) show(done, names.length);
    const part = names.slice(done, done + reads_at_once * step_operations);
    for (const [i, { value, index = 0, expire, lease, lock, type }] of (await readNames(client, part, stop)).entries()) {
      if (value === null || value === undefined) continue;
      const name = part[i] as string;
      const same = wanted.get(name)?.find((entry) => isSameValue(value, entry.value));
      kept_bytes += same ? 0 : value.length;
      const kept = same?.value ?? (kept_bytes <= kept_bytes_max ? value : null);
      currents.set(name, { index, expire, lease, lock, type, value: kept, stored_bytes: storedBytes(name, value, lease) });
    }
  }
  return currents;
}

/** Returns null, and adds the name to `expired`, if the value or its lease has expired since the preview. */
function putOf({ entry, current }: Item, now_ms: number, expired: Set<string>): Operation | null {
  const { name, value, lease, expire_ms, ttl, type } = entry;
  if (isExpired(entry, now_ms) || (lease !== undefined && expired.has(lease))) expired.add(name);
  if (expired.has(name)) return null;
  const left = expire_ms === undefined ? ttl : `${Math.min(Math.ceil(expire_ms - now_ms), ttl_max_ms)}ms`;
  // Without the member, the node would make a lock of a new temporary value, and keep the mark of a replaced one.
  const lock = entry.lock || left || lease || current?.lock ? entry.lock === true : undefined;
  return { put: { name, value, lease, ttl: left, lock, type, ...(current ? { index: current.index } : { create: true }) } };
}

function fitsOneRequest(items: readonly Item[]): boolean {
  const bytes_max = bodyBytesMax() - spare_bytes;
  if (items.length > operationsMax() || items.reduce((sum, { entry }) => sum + entry.value.length, 0) > bytes_max) return false;
  const { body = "" } = transactionRequest(items.flatMap((item) => putOf(item, 0, new Set()) ?? []));
  return valueBytes(body) <= bytes_max;
}

/** With `needs_steps`, a node or a proxy has refused a single transaction. */
export function batchesOf(items: readonly Item[], needs_steps = false): Item[][] {
  const written = items.filter(isWritten);
  const is_whole = !needs_steps && fitsOneRequest(written);
  const batches = orderedBatches(written, footprintOfItem, { operations: operationsMax(), sent: is_whole ? Infinity : Math.min(step_bytes, bodyBytesMax()) });
  return needs_steps ? splitAtLeastOnce(batches) : batches;
}

/** Throws for the first value that no node takes. */
export function checkSizes(items: readonly Item[]): void {
  const max_bytes = connection.get().cluster?.max_value_bytes ?? Infinity;
  const large = items.find(({ entry }) => valueBytes(entry.value) > max_bytes)?.entry;
  if (!large) return;
  const size = sizeText(valueBytes(large.value));
  throw new Error(`Line ${large.line}: ${visibleName(large.name)} has ${size}. The value is too large; the limit is ${max_bytes} bytes (--max-value-bytes).`);
}

/** Writes the items in one transaction. Those that have expired since the preview go to `expired`. */
export async function putItems(items: readonly Item[], expired: Set<string>, comment: string | undefined): Promise<Sent<Item>> {
  const puts = items.flatMap((item) => putOf(item, serverNow(), expired) ?? []);
  if (puts.length === 0) return { written: [] };
  // A slow connection needs longer for a large request.
  const steps = Math.ceil(items.reduce((sum, { entry }) => sum + 1 + entry.value.length, 0) / step_bytes);
  const { index } = await cairn.txn(puts, { comment, prevValues: false, timeout: `${10 * steps}s` });
  return { index, written: items.filter(({ entry }) => !expired.has(entry.name)) };
}
