// What happened under a prefix, newest last. The list starts with the latest events, and continues with them after a
// time in which nobody saw it or too much happened. What it leaves out is a hole, which is read when somebody asks.
import { pause } from "cairn-client/attempt";
import { namePath, withQuery } from "cairn-client/requests";
import { changeOf, follow, type Change } from "cairn-client/stream";
import { Allowance } from "../base/allowance";
import { Store } from "../base/store";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { cairn } from "../connection/connection";
import { bytesOfChange, Feed, keptModel, newestIndex, response_bytes, type FeedOptions } from "../connection/feed";
import { signedIn } from "../connection/session";
import { fillHole } from "./earlier_events";
import { addChange, isBehind, eventCount, type Entry, type Hole, type Write } from "./timeline";

const entries_max = 5000;
const events_max = 20_000;
const trim_every_events = 1000;
// Beyond this the list skips to the latest events. It must be far less than a busy computer can take, or the stream
// would never exceed it there, and delay all other responses.
const flood_bytes_per_s = 25_000;
const flood_burst_bytes = 150_000;
const skip_pause_ms = 1000;
const authors_bytes_per_s = 500;
const authors_burst_bytes = 300_000;
const authors_reserve_bytes = 200_000;
const retry_after_ms = 1000;

export class EventsModel {
  entries: Entry[] = [];
  /** The list is paused, and shows the entries up to this index. */
  readonly paused_at = new Store<number | null>(null);
  /** The hole that is being read, and why that fails. */
  filling: Hole | null = null;
  failure = "";
  readonly feed: Feed<Change>;
  /** The entries cover everything up to this index. */
  private seen = 0;
  /** Aborts when nobody sees the list. */
  private shown = AbortSignal.abort();
  private stop_filling = new AbortController();
  private taken = 0;
  private readonly asked = new WeakSet<Write>();
  private readonly authors = new Allowance(authors_bytes_per_s, authors_burst_bytes);

  constructor(readonly prefix: string) {
    this.feed = new Feed(
      prefix,
      (options) => this.follow(options),
      (change) => this.take(change),
    );
  }

  stop(): void {
    this.feed.stop();
  }

  /** Whether it is still unknown if there are any events. */
  get is_loading(): boolean {
    return this.seen === 0 || this.filling !== null;
  }

  private async *follow(options: FeedOptions): AsyncGenerator<Change> {
    const { signal } = options;
    this.shown = signal;
    let is_gap = false;
    while (true) {
      const newest = await newestIndex(signal);
      // A cluster that was set up anew has lower indexes.
      if (is_gap && newest < this.seen) this.seen = 0;
      this.skipTo(newest);
      is_gap = yield* this.keepUp(options);
      await pause(skip_pause_ms, signal);
      signal.throwIfAborted();
    }
  }

  /** Follows the stream until it brings too much or has a gap. True: it has a gap. */
  private async *keepUp(options: FeedOptions): AsyncGenerator<Change, boolean> {
    const flood = new Allowance(flood_bytes_per_s, flood_burst_bytes);
    /** The index of the last event of this stream. */
    let open_index = 0;
    // The client's events() leaves out `progress`, which says how far a quiet stream has come.
    for await (const message of follow(cairn["nodes"], "events", this.prefix, options, String(this.seen))) {
      options.signal.throwIfAborted();
      // All current values would follow.
      if (message.type === "gap") return true;
      if (!message.cursor.includes(".")) this.seen = Math.max(this.seen, Number(message.cursor));
      const open = this.entries.at(-1);
      if (open?.type === "write" && open.index === open_index && !open.is_whole && isBehind(message.cursor, open_index)) {
        open.is_whole = true;
        this.feed.draw();
      }
      const change = changeOf(message);
      if (!change) continue;
      open_index = change.index;
      yield change;
      flood.spend(bytesOfChange(change));
      if (flood.left < 0) break;
    }
    return false;
  }

  private skipTo(newest: number): void {
    // A write that the stream left in the middle is read again. A node that only lags behind doesn't lower `seen`.
    this.entries = this.entries.filter(({ index }) => index <= this.seen);
    const last = this.entries.at(-1);
    if (newest > this.seen) {
      const after = last?.type === "unread" && last.index === this.seen ? last.after : this.seen;
      if (after !== this.seen) this.entries.pop();
      this.entries.push({ type: "unread", after, index: newest });
      this.seen = newest;
    }
    const hole = this.entries.at(-1);
    if (hole?.type === "unread") void this.fill(hole);
  }

  /** Reads the latest events of this hole. Tries until it works, or nobody sees the list. */
  async fill(hole: Hole): Promise<void> {
    this.stop_filling.abort();
    const stop = new AbortController();
    const signal = AbortSignal.any([this.shown, stop.signal]);
    this.stop_filling = stop;
    this.filling = hole;
    while (!signal.aborted) {
      this.feed.draw();
      try {
        for await (const writes of fillHole(this.prefix, hole, signal)) {
          const position = this.entries.indexOf(hole);
          // The list has moved on.
          if (position < 0) break;
          this.entries.splice(position, 1, ...(hole.index > hole.after ? [hole] : []), ...writes);
          this.feed.draw();
        }
        break;
      } catch (error) {
        if (!signal.aborted) this.failure = problemText(error);
        this.feed.draw();
        await Promise.all([pause(retry_after_ms, signal), signedIn()]);
      }
    }
    if (stop.signal.aborted) return;
    this.filling = null;
    this.failure = "";
    this.feed.draw();
  }

  /** When a write was, and with which token. Streams don't say it, but a name's history does. False: ask again later. */
  readAuthor(write: Write): boolean {
    const [event] = write.events;
    if (this.asked.has(write) || !event) return true;
    // New events have a time already, and leave most of the allowance to those that people scroll to.
    if (this.shown.aborted || this.authors.left < (write.at_ms ? authors_reserve_bytes : 0)) return false;
    this.asked.add(write);
    this.authors.spend(response_bytes);
    const path = withQuery(namePath("/v1/history/", event.name), { after: write.index + 1, limit: 1, consistency: "local" });
    const take = (answer: unknown) => {
      this.authors.spend(JSON.stringify(answer).length);
      const [version] = (answer as { versions: { index: number; time?: string; by?: string }[] }).versions;
      if (version?.index !== write.index) return;
      write.at_ms = Date.parse(version.time ?? "") || write.at_ms;
      write.by = version.by;
      this.feed.draw();
    };
    // The row then shows its index, and asks again when it next comes into sight.
    cairn.request({ method: "GET", path }, { signal: this.shown }).then(take, () => this.asked.delete(write));
    return true;
  }

  private take(change: Change): void {
    addChange(this.entries, change, serverNow());
    this.taken += 1;
    if (this.taken % trim_every_events === 0) this.trim();
  }

  /** The oldest entries become a hole. What a paused list shows stays. */
  private trim(): void {
    const { entries } = this;
    const paused_at = this.paused_at.get() ?? -1;
    const from = entries.findIndex(({ index }) => index > paused_at);
    if (from < 0) return;
    let to = from;
    let events = eventCount(entries.slice(from));
    while (to < entries.length - 1 && (entries.length - to > entries_max || events > events_max)) {
      events -= eventCount(entries.slice(to, to + 1));
      to += 1;
    }
    const last = entries[to - 1];
    if (to === from || !last) return;
    entries.splice(from, to - from, { type: "unread", after: entries[from - 1]?.index ?? 0, index: last.index });
  }
}

export const timelineOf = keptModel((prefix) => new EventsModel(prefix));
