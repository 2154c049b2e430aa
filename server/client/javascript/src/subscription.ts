// An event stream that starts at the call, although its loop may begin later or never. Until then it keeps only a
// cursor: a connection would keep the process alive, and unread events would need memory.
import { Attempt } from "./attempt.js";
import type { PendingSubscription } from "./barrier.js";
import type { Nodes } from "./nodes.js";
import type { StreamOptions } from "./opening.js";
import type { StreamMessage } from "./requests.js";
import { follow } from "./stream.js";

// How long a subscription may delay calls, or the end of a program that never reads it.
const subscribe_ms_max = 3000;
// It is ahead of every cluster, so the node sends a gap and the current values.
const gap_cursor = String(Number.MAX_SAFE_INTEGER);

export class Subscription {
  private readonly attempt: Attempt;
  private readonly stream: AsyncGenerator<StreamMessage>;
  private readonly first: Promise<StreamMessage>;
  private readonly pending: PendingSubscription;
  private is_read = false;
  private is_open = false;

  constructor(
    private readonly nodes: Nodes,
    private readonly name: string,
    private readonly options: StreamOptions,
    cluster?: string,
  ) {
    const onConnection = (failure: unknown) => {
      this.is_open = failure === null;
      return this.is_read ? options.onConnection?.(failure) : undefined;
    };
    this.attempt = new Attempt(options.signal);
    this.stream = follow(nodes, "events", name, { ...options, onConnection, signal: this.attempt.signal }, undefined, cluster);
    this.first = this.readFirst().finally(() => nodes.barrier.pending.delete(this.pending));
    this.pending = { settled: this.settle(), is_overtaken: false };
    nodes.barrier.pending.add(this.pending);
  }

  async *messages(): AsyncGenerator<StreamMessage> {
    this.is_read = true;
    try {
      // Calls that overtake a running loop cause no gap: its `onConnection` says when it starts.
      if (!this.attempt.signal.aborted && !this.pending.is_overtaken) {
        if (this.is_open) void this.options.onConnection?.(null);
        yield await this.first;
        return yield* this.stream;
      }
    } finally {
      this.disconnect();
    }
    // A refusal comes again if it still applies.
    const first = await this.first.catch(() => undefined);
    const cursor = first?.type === "subscribed" && !this.pending.is_overtaken ? first.cursor : gap_cursor;
    yield* follow(this.nodes, "events", this.name, this.options, cursor, first?.cluster);
  }

  private async readFirst(): Promise<StreamMessage> {
    while (true) {
      const message = (await this.stream.next()).value as StreamMessage;
      if (message.type !== "progress") return message;
    }
  }

  private async settle(): Promise<void> {
    const limit = new Attempt();
    const expired = new Promise((done) => limit.signal.addEventListener("abort", done));
    await limit.unlessSilent(subscribe_ms_max, Promise.race([this.first.catch(() => {}), expired]));
    if (!this.is_read) this.disconnect();
  }

  private disconnect(): void {
    this.attempt.end();
    this.stream.return(undefined).catch(() => {});
  }
}
