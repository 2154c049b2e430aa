// Reads a watch ahead of its loop. A node skips overwritten values only once the network's buffers are full, so a slow
// loop would otherwise work through old values for minutes, and notice a dead node only afterwards.
import type { StreamMessage } from "./requests.js";
import type { Update, Watched } from "./stream.js";

// A loop that is less far behind gets every update.
const lag_ms_max = 1000;
// Reading pauses at this size, which is at most 10,000 updates.
const size_max = 16e6;
const sizeOf = ({ value }: Update) => 1600 + (value?.length ?? 0);

interface Entry {
  update: Update;
  received_at: number;
}

export class Backlog {
  private entries: (Entry | "synced")[] = [];
  /** How many entries the loop gets before more are skipped. Otherwise a busy name would never have its turn. */
  private batch_left = 0;
  private size = 0;
  private wakeLoop = () => {};
  private wakeReader = () => {};

  /** `signal` must end the messages, and abort when the loop ends. */
  constructor(private readonly signal: AbortSignal) {
    signal.addEventListener("abort", () => this.wakeReader());
  }

  async *updates(messages: AsyncIterable<StreamMessage>, watched: Watched, onSynced?: () => void): AsyncGenerator<Update> {
    let has_ended = false;
    const end = () => {
      has_ended = true;
      this.wakeLoop();
    };
    const reading = this.read(messages, watched);
    reading.then(end, end);
    while (!has_ended || this.entries.length > 0) {
      this.signal.throwIfAborted();
      if (this.batch_left <= 0) this.skipOverwritten();
      const entry = this.entries.shift();
      if (!entry) await new Promise<void>((done) => (this.wakeLoop = done));
      else if (entry === "synced") onSynced?.();
      else yield this.take(entry);
    }
    await reading;
  }

  private async read(messages: AsyncIterable<StreamMessage>, watched: Watched): Promise<void> {
    for await (const message of messages) {
      for (const update of watched.take(message)) {
        this.entries.push({ update, received_at: performance.now() });
        this.size += sizeOf(update);
      }
      if (message.type === "synced") this.entries.push("synced");
      this.wakeLoop();
      while (this.size >= size_max && !this.signal.aborted) await new Promise<void>((done) => (this.wakeReader = done));
      this.signal.throwIfAborted();
    }
  }

  /** If the loop lags, merges the whole transactions before the next "synced" into one. */
  private skipOverwritten(): void {
    const first = this.entries[0];
    if (!first || first === "synced" || performance.now() - first.received_at <= lag_ms_max) return;
    const synced_at = this.entries.indexOf("synced");
    const batch = this.entries.slice(0, synced_at < 0 ? undefined : synced_at) as Entry[];
    this.batch_left = batch.length;
    while (batch.at(-1)?.update.more) batch.pop();
    const newest = new Map(batch.map((entry) => [entry.update.name, entry]));
    if (newest.size === batch.length) return;
    const kept: Entry[] = [];
    for (const entry of batch) {
      if (newest.get(entry.update.name) === entry) kept.push(entry);
      else this.size -= sizeOf(entry.update);
    }
    for (const entry of kept.slice(0, -1)) entry.update = { ...entry.update, more: true };
    this.entries = [...kept, ...this.entries.slice(batch.length)];
    this.batch_left = kept.length;
  }

  private take({ update }: Entry): Update {
    this.batch_left -= 1;
    this.size -= sizeOf(update);
    this.wakeReader();
    return update;
  }
}
