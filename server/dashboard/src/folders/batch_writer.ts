// Writes what a preview showed, one transaction after the other: for an import, a copy, an undo and a revert.
import { CairnError, hasStatus } from "cairn-client/error";
import { visibleName } from "../base/bytes";
import { isTooLarge, too_large_text } from "../connection/write_limits";

export function changedText([name, ...others]: readonly string[]): string {
  const subject = name === undefined ? "A value" : visibleName(name);
  return `${subject}${others.length > 0 ? ` and ${others.length} more have` : " has"} changed since the preview.`;
}

/** The preview promised one transaction, so the person must agree to several. */
export class NeedsSteps extends Error {
  constructor() {
    super(too_large_text);
  }
}

export interface Sent<Item> {
  /** Missing: nothing had to be written. */
  index?: number;
  written: Item[];
}

interface WriterOptions<Item> {
  /** Writes the items in one transaction. */
  send: (items: Item[]) => Promise<Sent<Item>>;
  /** Lets the current request end, so that the count is right. */
  stop: AbortSignal;
  onProgress: (written: number) => void;
}

export class BatchWriter<Item> {
  written = 0;
  /** The index of each transaction so far. */
  readonly indexes: number[] = [];

  constructor(private readonly options: WriterOptions<Item>) {}

  async write(batches: readonly Item[][]): Promise<void> {
    for (const batch of batches) await this.writeBatch(batch, batches.length > 1);
  }

  private async writeBatch(batch: Item[], may_split: boolean): Promise<void> {
    const { send, stop, onProgress } = this.options;
    stop.throwIfAborted();
    try {
      const { index, written } = await send(batch);
      if (index !== undefined) this.indexes.push(index);
      this.written += written.length;
    } catch (error) {
      if (hasStatus(error, 412)) throw new CairnError(changedText([...new Set(error.failed?.map(({ name }) => name))]), error);
      if (!isTooLarge(error) || batch.length === 1) throw error;
      if (!may_split) throw new NeedsSteps();
      await this.writeBatch(batch.slice(0, batch.length >> 1), true);
      await this.writeBatch(batch.slice(batch.length >> 1), true);
      return;
    }
    onProgress(this.written);
  }
}
