// The writes that a search of the history finds, newest last. Nodes filter by prefix, time and author; the page
// searches their results for words.
//
// The list starts with the latest writes, and continues with them after a time in which nobody saw it or too much
// happened. What it leaves out is a hole, which is read when somebody asks. A stream has no times and authors, so it
// only says when to read again.
import { pause, stopwatch } from "cairn-client/attempt";
import { heldMoment, type ChangeFilter, type ChangesPage, type PastChange } from "cairn-client/changes";
import { hasStatus, maySucceedLater } from "cairn-client/error";
import { Allowance } from "../base/allowance";
import { Store } from "../base/store";
import { problemText } from "../connection/api";
import { cairn } from "../connection/connection";
import { Feed, keptModel, newestIndex, response_bytes, type FeedOptions } from "../connection/feed";
import { earliestMs, isDuration, isIndex } from "../base/moments";
import { bytesOfChanges, readChanges } from "../past/reading";
import { eventCount, takePage, type Entry, type Hole, type Write } from "../past/timeline";
import { containsWords } from "../base/value_rows";

/** As the page's address has them; empty: not set. */
export interface Search {
  since: string;
  until: string;
  by: string;
  search: string;
}

const entries_max = 5000;
const events_max = 20_000;
const trim_every_events = 1000;
const page_changes = 200;
const long_page_changes = 1000;
// Reading a hole stops at this many writes, bytes or pages: a screen or two.
const wanted_writes = 100;
const wanted_bytes = 100_000;
const pages_max = 60;
// A search for words reads this much of the past at a time, even if it finds nothing.
const searched_bytes_max = 2_000_000;
// Beyond this the list skips to the latest events. It must be far less than a busy computer can take, or the reading
// would delay all other responses there.
const flood_bytes_per_s = 25_000;
const flood_burst_bytes = 150_000;
const flood_pause_s_max = 3;
const read_interval_ms = 300;
const retry_after_ms = 1000;
// The end of the list reads this much while it is in sight. More takes a click.
const unasked_bytes_max = 300_000;

export class EventsModel {
  entries: Entry[] = [];
  /** The list is paused, and shows the entries up to this index. */
  readonly paused_at = new Store<number | null>(null);
  /** Where the history begins, once the list has reached that. */
  oldest: ChangesPage["oldest"];
  /** Why the latest writes can't be read now. */
  failure = "";
  readonly authors = new Set<string>();
  readonly feed: Feed<Write[]>;
  /** The entries cover everything up to this index; 0: nothing was read yet. */
  private seen = 0;
  /** See Hole.quiet_until. */
  private quiet_until = 0;
  /** Aborts when nobody sees the list. */
  private shown = AbortSignal.abort();
  private untrimmed_events = 0;
  private unasked_bytes = 0;
  /** Durations in the search count back from its start. */
  private readonly age = stopwatch();
  private readonly flood = new Allowance(flood_bytes_per_s, flood_burst_bytes, flood_pause_s_max);

  constructor(
    readonly prefix: string,
    private readonly search: Search,
  ) {
    this.feed = new Feed(
      prefix,
      (options) => this.follow(options),
      (writes) => this.trimAfter(writes),
    );
  }

  stop(): void {
    this.feed.stop();
  }

  get has_begun(): boolean {
    return this.seen > 0;
  }

  /** Yields the new writes, which are in `entries` already. */
  private async *follow(options: FeedOptions): AsyncGenerator<Write[]> {
    const { signal } = options;
    this.shown = signal;
    let was_woken = false;
    while (true) {
      const writes = await this.readLatest(options);
      yield writes;
      if (this.search.until) return await new Promise((_, fail) => signal.addEventListener("abort", fail));
      // With a filter for an author, the writes of all others end the wait, too.
      if (writes.length > 0 || was_woken) await pause(Math.max(writes.length > 0 ? read_interval_ms : retry_after_ms, this.flood.wait_ms), signal);
      signal.throwIfAborted();
      was_woken = writes.length === 0;
      if (was_woken) await this.waitForChange(options);
    }
  }

  private async waitForChange(options: FeedOptions): Promise<void> {
    for await (const { type, index } of cairn.events(this.prefix, { ...options, cursor: String(this.seen) })) {
      // After a long quiet time, `seen` may be older than the history. It stays, because streams skip added TTLs.
      if (type !== "gap") this.quiet_until = index - 1;
      return;
    }
  }

  /** Tries until it works. Throws if a node refuses the search. */
  private async readLatest({ signal, onConnection }: FeedOptions): Promise<Write[]> {
    while (true) {
      try {
        const newest = this.search.until && this.has_begun ? 0 : await newestIndex(signal);
        const hole: Hole = { type: "unread", after: this.seen, quiet_until: this.quiet_until, index: newest, until: this.search.until || newest };
        const writes = newest > this.seen ? await this.fill(hole, signal) : [];
        this.failure = "";
        void onConnection?.(null);
        return writes;
      } catch (error) {
        if (signal.aborted || !(maySucceedLater(error) || hasStatus(error, 401))) throw error;
        this.failure = problemText(error);
        this.feed.draw();
        await Promise.all([onConnection?.(error), pause(retry_after_ms, signal)]);
      }
    }
  }

  /** Reads the latest writes of a hole of the list. The hole says why if that fails. */
  async open(hole: Hole): Promise<void> {
    this.unasked_bytes = 0;
    await this.fillListed(hole);
  }

  /** The view calls this with the hole at the end of the list while that is in sight, and otherwise with null. */
  look(hole: Hole | null): void {
    if (!hole) this.unasked_bytes = 0;
    else if (!hole.failure && this.unasked_bytes < unasked_bytes_max) void this.fillListed(hole);
  }

  private async fillListed(hole: Hole): Promise<void> {
    const signal = this.shown;
    if (hole.is_reading || signal.aborted || !this.entries.includes(hole)) return;
    this.feed.draw();
    try {
      await this.fill(hole, signal);
    } catch (error) {
      if (!signal.aborted) hole.failure = problemText(error);
    }
  }

  /** A hole that is newer than the list joins it with its first page, so that new writes come without a row "Loading…". */
  private async fill(hole: Hole, signal: AbortSignal): Promise<Write[]> {
    const found: Write[] = [];
    const is_latest = hole.index > this.seen;
    let bytes = 0;
    const is_live = is_latest && hole.after > 0;
    Object.assign(hole, { is_reading: true, failure: "" });
    try {
      for (let pages = 0; pages < pages_max; pages += 1) {
        const page = await this.readPage(hole, signal);
        signal.throwIfAborted();
        if (hole.index > this.seen) {
          this.entries.push(hole);
          this.seen = hole.index;
        }
        const page_bytes = response_bytes + bytesOfChanges(page.changes);
        bytes += page_bytes;
        if (is_live) this.flood.spend(page_bytes);
        else this.unasked_bytes += page_bytes;
        found.push(...this.insert(hole, page, page_bytes));
        const bytes_max = this.search.search && !is_live ? searched_bytes_max : this.search.search || found.length > 0 ? wanted_bytes : Infinity;
        if (!this.entries.includes(hole) || found.length >= wanted_writes || bytes >= bytes_max) break;
      }
    } finally {
      hole.is_reading = false;
      this.feed.draw();
    }
    return found;
  }

  private async readPage({ after, until, cursor, begun, index }: Hole, signal: AbortSignal): Promise<ChangesPage> {
    const since = after || heldMoment(this.search.since, this.age()) || undefined;
    const filter: ChangeFilter = { prefix: this.prefix, by: this.search.by || undefined, since, until };
    const is_large = begun !== undefined && begun.events.length >= page_changes;
    // The index is one that some node has applied, so no quorum has to confirm it.
    const more = { after: cursor, limit: is_large ? long_page_changes : page_changes, consistency: "local", min_index: Math.max(1, index) };
    try {
      return await readChanges(filter, more, signal);
    } catch (error) {
      if (!hasStatus(error, 410) || filter.since === undefined) throw error;
    }
    // The history begins later than `since`, so all of it is wanted.
    return readChanges({ ...filter, since: undefined }, more, signal).catch((error: unknown) => {
      if (after === 0 || !hasStatus(error, 410)) throw error;
      return { changes: [], oldest: { index } };
    });
  }

  private insert(hole: Hole, page: ChangesPage, bytes: number): Write[] {
    const position = this.entries.indexOf(hole);
    // The list has moved on.
    if (position < 0) return [];
    const { search } = this.search;
    const textOf = ({ value, comment = "" }: PastChange) => `${typeof value === "string" ? value : ""}\n${comment}`;
    const changes = search ? page.changes.filter((change) => containsWords(search, change.name, textOf(change))) : page.changes;
    const writes = takePage(hole, { ...page, changes }, bytes).filter((write) => write.index > hole.after && this.isAfterSince(write));
    const { after, quiet_until = 0 } = hole;
    const rest: Entry[] = page.next !== undefined ? [hole] : [];
    if (page.oldest && after === 0) this.oldest = page.oldest;
    else if (page.oldest && page.oldest.index > Math.max(after, quiet_until)) rest.push({ type: "gap", after, index: Math.min(page.oldest.index, hole.index) });
    this.entries.splice(position, 1, ...rest, ...writes);
    for (const { by } of writes) if (by) this.authors.add(by);
    this.feed.draw();
    return writes;
  }

  /** Later reads go on from `seen`, but `since` can be in the future. */
  private isAfterSince({ index, at_ms }: Write): boolean {
    const { since } = this.search;
    return isIndex(since) ? index > Number(since) : isDuration(since) || !(at_ms < earliestMs(since));
  }

  /** The oldest entries become a hole. What a paused list shows stays. */
  private trimAfter(writes: readonly Write[]): void {
    this.untrimmed_events += eventCount(writes);
    if (this.untrimmed_events < trim_every_events) return;
    this.untrimmed_events = 0;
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
    entries.splice(from, to - from, { type: "unread", after: entries[from - 1]?.index ?? 0, index: last.index, until: last.index });
  }
}

const keptTimeline = keptModel((prefix, search) => new EventsModel(prefix, JSON.parse(search) as Search));

export function timelineOf(prefix: string, { since, until, by, search }: Search): EventsModel {
  return keptTimeline(prefix, JSON.stringify({ since, until, by, search }));
}
