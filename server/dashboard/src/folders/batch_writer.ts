// Writes what a preview showed, one transaction after the other: for an import, a copy, an undo and a revert.
import { CairnError, hasStatus } from "cairn-client/error";
import type { Operation } from "cairn-client/requests";
import { sizeText, visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { valueBytes } from "./import_plan";

export function changedText(name: string, others: number): string {
  return `${visibleName(name)}${others > 0 ? ` and ${others} more have` : " has"} changed since the preview.`;
}

interface WriterOptions<Item> {
  /** Returns null if the item is no longer to be written. It is called again just before the write. */
  operationOf: (item: Item) => Operation | Operation[] | null;
  /** Names the item in an error. */
  labelOf: (item: Item) => string;
  /** What to do if the only transaction is too large for one request. */
  advice: string;
  /** Lets the current request end, so that the count is right. */
  stop: AbortSignal;
  onProgress: (written: number) => void;
  /** May throw, to stop before this transaction. */
  beforeBatch?: (batch: Item[]) => Promise<void>;
  onWritten?: (items: Item[], index: number) => void;
}

export class BatchWriter<Item> {
  written = 0;
  /** The index of each transaction so far. */
  readonly indexes: number[] = [];

  constructor(private readonly options: WriterOptions<Item>) {}

  async write(batches: readonly Item[][]): Promise<void> {
    const max_bytes = connection.get().cluster?.max_value_bytes ?? Infinity;
    for (const item of batches.flat()) {
      const operations = [this.options.operationOf(item) ?? []].flat();
      const bytes = Math.max(0, ...operations.map((operation) => ("put" in operation ? valueBytes(operation.put.value) : 0)));
      if (bytes > max_bytes) throw new Error(`${this.options.labelOf(item)} has ${sizeText(bytes)}. The value is too large; the limit is ${max_bytes} bytes (--max-value-bytes).`);
    }
    for (const batch of batches) {
      await this.options.beforeBatch?.(batch);
      await this.send(batch, batches.length > 1);
    }
  }

  private async send(batch: Item[], may_split: boolean): Promise<void> {
    const { operationOf, advice, stop, onProgress, onWritten } = this.options;
    stop.throwIfAborted();
    const due = batch.map((item) => ({ item, operations: operationOf(item) })).filter(({ operations }) => operations);
    try {
      if (due.length > 0) {
        const { index } = await cairn.txn(due.flatMap(({ operations }) => operations ?? []));
        this.indexes.push(index);
        onWritten?.(due.map(({ item }) => item), index);
      }
    } catch (error) {
      if (hasStatus(error, 412) && error.failed?.[0]) throw new CairnError(changedText(error.failed[0].name, error.failed.length - 1), error);
      // A small --max-value-bytes, or a proxy, limits the size of a request.
      if (!hasStatus(error, 413) || due.length === 1) throw error;
      if (!may_split) throw new CairnError(`${error.message} If each value fits, ${advice}.`, error);
      await this.send(batch.slice(0, batch.length >> 1), true);
      await this.send(batch.slice(batch.length >> 1), true);
      return;
    }
    this.written += due.length;
    onProgress(this.written);
  }
}
