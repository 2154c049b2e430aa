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
  is_overwritten?: boolean;
}

export class Backlog {
  private readonly entries: (Entry | "synced")[] = [];
  /** The newest entry of each name since the last "synced". */
  private readonly newest = new Map<string, Entry>();
  /** Names whose newer value is still to come. Until then, a transaction may be incomplete. */
  private readonly skipped = new Set<string>();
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
      const entry = this.entries.shift();
      if (!entry) await new Promise<void>((done) => (this.wakeLoop = done));
      else if (entry === "synced") onSynced?.();
      else yield* this.take(entry);
    }
    await reading;
  }

  private async read(messages: AsyncIterable<StreamMessage>, watched: Watched): Promise<void> {
    for await (const message of messages) {
      for (const update of watched.take(message)) {
        const entry = { update, received_at: performance.now() };
        const older = this.newest.get(update.name);
        if (older) older.is_overwritten = true;
        this.newest.set(update.name, entry);
        this.entries.push(entry);
        this.size += sizeOf(update);
      }
      if (message.type === "synced") {
        this.entries.push("synced");
        this.newest.clear();
      }
      this.wakeLoop();
      while (this.size >= size_max && !this.signal.aborted) await new Promise<void>((done) => (this.wakeReader = done));
      this.signal.throwIfAborted();
    }
  }

  private take(entry: Entry): Update[] {
    const { update, received_at, is_overwritten } = entry;
    this.size -= sizeOf(update);
    this.wakeReader();
    if (this.newest.get(update.name) === entry) this.newest.delete(update.name);
    if (is_overwritten && performance.now() - received_at > lag_ms_max) {
      this.skipped.add(update.name);
      return [];
    }
    this.skipped.delete(update.name);
    return [this.skipped.size > 0 ? { ...update, more: true } : update];
  }
}
