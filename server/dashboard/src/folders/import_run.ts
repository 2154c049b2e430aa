// The requests of an import: it reads the values that the file names, and later writes what the preview showed.
import type { Client } from "cairn-client/client";
import { CairnError, hasStatus } from "cairn-client/error";
import type { Operation } from "cairn-client/requests";
import { sizeText, visibleName } from "../base/bytes";
import { isExpired, isSameValue, storedBytes, valueBytes, type CurrentValue, type Item, type PlacedEntry } from "./import_plan";
import { ttl_max_ms, type Entry } from "./import_reader";
import { operations_max, readNames } from "./transactions";

// Of the values that differ from the file's; the preview has no lines for the rest.
const kept_bytes_max = 64 << 20;
const reads_at_once = 4;

/** Those names and leases of the entries that exist. */
export async function readCurrents(
  client: Client,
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

function putOf({ entry: { name, value, lease, expire_ms, ttl }, current }: Item, now_ms: number): Operation {
  const left = expire_ms === undefined ? ttl : `${Math.min(Math.ceil(expire_ms - now_ms), ttl_max_ms)}ms`;
  return { put: { name, value, lease, ttl: left, ...(current ? { index: current.index } : { create: true }) } };
}

export class ImportWriter {
  written = 0;
  /** The index of each transaction so far. */
  readonly indexes: number[] = [];
  /** Names that have expired since the preview, or whose lease has. */
  readonly expired = new Set<string>();

  /** `now` gives the cluster's time. `stop` lets the current request end, so that the count is right. */
  constructor(
    private readonly client: Client,
    private readonly now: () => number,
    private readonly stop: AbortSignal,
    private readonly onProgress: (done: number) => void,
  ) {}

  async write(batches: readonly Item[][]): Promise<void> {
    if (batches.length > 1) await this.checkLargest(batches.flat());
    for (const batch of batches) await this.send(batch, batches.length > 1);
  }

  /** No request returns the limit for values, but a node checks it before a condition, and this one can't hold. */
  private async checkLargest(items: Item[]): Promise<void> {
    const sizes = items.map(({ entry }) => valueBytes(entry.value));
    const size = sizes.reduce((a, b) => Math.max(a, b));
    const { name, line } = (items[sizes.indexOf(size)] as Item).entry;
    try {
      await this.client.txn([{ put: { name, value: "x".repeat(size), index: Number.MAX_SAFE_INTEGER } }]);
    } catch (error) {
      if (hasStatus(error, 413)) throw new Error(`Line ${line}: ${visibleName(name)} has ${sizeText(size)}. ${error.message}`);
      if (!hasStatus(error, 412, 507)) throw error;
    }
  }

  private async send(batch: Item[], may_split: boolean): Promise<void> {
    this.stop.throwIfAborted();
    const now_ms = this.now();
    const alive = batch.filter(({ entry }) => {
      const is_gone = isExpired(entry, now_ms) || (entry.lease !== undefined && this.expired.has(entry.lease));
      if (is_gone) this.expired.add(entry.name);
      return !is_gone;
    });
    try {
      if (alive.length > 0) this.indexes.push((await this.client.txn(alive.map((item) => putOf(item, now_ms)))).index);
    } catch (error) {
      if (hasStatus(error, 412) && error.failed?.[0]) {
        const others = error.failed.length > 1 ? ` and ${error.failed.length - 1} more have` : " has";
        throw new CairnError(`${visibleName(error.failed[0].name)}${others} changed since the preview.`, error);
      }
      // A small --max-value-bytes, or a proxy, limits the size of a request.
      if (!hasStatus(error, 413) || alive.length === 1) throw error;
      if (!may_split) throw new CairnError(`${error.message} If each value fits, import the file with cairn import.`, error);
      await this.send(alive.slice(0, alive.length >> 1), true);
      await this.send(alive.slice(alive.length >> 1), true);
      return;
    }
    this.written += alive.length;
    this.onProgress(this.written + this.expired.size);
  }
}
