// What a list of values shows: one level of a folder, or what a search finds below it.
//
// Nodes do the searching and the sorting. The list reads a page when somebody scrolls there, and follows the stream of
// events from before the first page on: so what was read stays right, however long it takes to read the rest. After a
// time without the stream, rows are read again when they come into sight. If the stream brings too much, it is closed,
// and the rows in sight are read at intervals.
import { Attempt, pause } from "cairn-client/attempt";
import type { Change } from "cairn-client/stream";
import { Allowance } from "../base/allowance";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { cairn, connection, own_writes, withSlowPolling } from "../connection/connection";
import { bytesOfChange, Feed, keptModel, newestIndex, recentIndex, type FeedOptions } from "../connection/feed";
import { signedIn } from "../connection/session";
import { readPage, type Page } from "./value_pages";
import { containsWords, folderRow, levelName, orderOf, RowList, rowOf } from "../base/value_rows";

/** The names behind `after`, up to and including `last`; null: up to the end. */
interface Range {
  after: string;
  last: string | null;
}

const first_rows = 200;
const page_rows = 1000;
const ahead_rows = 20;
const retry_after_ms = 1000;
// Together with the polling of the cluster, these stay under 10 MB an hour. Short bursts don't count.
const stream_bytes_per_s = 500;
const stream_burst_bytes = 64_000;
const reread_bytes_per_s = 700;
const reread_burst_bytes = 16_000;
const unsure_after_ms = 300;
// Longer than the time between two polls, which tell whether the cluster is quiet.
const busy_interval_ms_min = 2500;
const probe_interval_ms = 30_000;
const probe_ms = 2000;

function reaches(last: string | null, name: string): boolean {
  return last === null || orderOf(name) <= orderOf(last);
}

export class ValuesModel {
  readonly rows = new RowList();
  /** The next page begins after this name; null: there is none. */
  next: string | null = "";
  /** Why the next page couldn't be read. */
  failure = "";
  /** The stream is closed because it brought too much. */
  is_busy = false;
  readonly feed: Feed<Change>;
  /** Read without a quorum. */
  private is_local = false;
  /** What was read since the stream was opened. Other rows may be out of date. */
  private fresh: Range | null = null;
  private sight = { after: "", rows: 0 };
  /** Aborts when nobody sees the list; null: it isn't ready to read. */
  private shown: AbortSignal | null = null;
  /** Ends the reading of a page; null: none is read. */
  private reading: Attempt | null = null;
  /** What came while a page was read, which may be older. */
  private missed: Change[] = [];
  private readonly streamed = new Allowance(stream_bytes_per_s, stream_burst_bytes);
  private readonly reread = new Allowance(reread_bytes_per_s, reread_burst_bytes);
  private unsure_timer: ReturnType<typeof setTimeout> | undefined;
  private readonly unsubscribes: (() => void)[];

  constructor(
    readonly prefix: string,
    readonly search: string,
  ) {
    this.feed = new Feed(
      prefix,
      (options) => this.follow(options),
      (change) => this.take(change),
    );
    this.unsubscribes = [
      connection.subscribe(() => {
        if (this.is_local && connection.get().cluster?.ready) this.readAgain();
      }),
      own_writes.subscribe(() => {
        if (this.is_busy) void this.read(this.sight.after, this.sight.rows + 1);
      }),
    ];
  }

  stop(): void {
    for (const unsubscribe of this.unsubscribes) unsubscribe();
    this.feed.stop();
  }

  /** Whether `rows` is the whole list as it is now, or as it was last known. */
  get is_complete(): boolean {
    const { fresh } = this;
    return this.next === null && (fresh === null || (fresh.after === "" && fresh.last === null));
  }

  /** The view has room for so many rows behind this name. */
  look(after: string, rows: number): void {
    this.sight = { after, rows };
    this.readMissing();
  }

  private async *follow(options: FeedOptions): AsyncGenerator<Change> {
    const { signal } = options;
    this.shown = null;
    let cursor = await recentIndex(signal);
    while (!signal.aborted) {
      this.shown = signal;
      this.is_busy = false;
      this.readAgain();
      for await (const change of cairn.events(this.prefix, { ...options, cursor: String(cursor) })) {
        if (change.type === "gap") break;
        yield change;
        this.streamed.spend(bytesOfChange(change));
        this.is_busy = this.streamed.left < 0;
        if (this.is_busy) break;
      }
      if (this.is_busy) await withSlowPolling(this.readWhileBusy(signal));
      cursor = await newestIndex(signal);
    }
  }

  /** Returns when the stream is affordable again. */
  private async readWhileBusy(signal: AbortSignal): Promise<void> {
    const applied = () => connection.get().cluster?.applied_index;
    let probed_at_ms = performance.now();
    while (true) {
      const before = applied();
      if (!this.reading) await this.read(this.sight.after, this.sight.rows + 1, true);
      await pause(Math.max(busy_interval_ms_min, this.reread.wait_ms), signal);
      signal.throwIfAborted();
      if (this.streamed.left < 0) continue;
      if (applied() === before) return;
      if (performance.now() - probed_at_ms < probe_interval_ms) continue;
      if (await this.isCalm(signal)) return;
      probed_at_ms = performance.now();
    }
  }

  /** Listens for a moment: the cluster may be busy with other names. */
  private async isCalm(shown: AbortSignal): Promise<boolean> {
    const signal = AbortSignal.any([shown, AbortSignal.timeout(probe_ms)]);
    let bytes = 0;
    try {
      for await (const change of cairn.events(this.prefix, { prefix: true, signal })) {
        bytes += bytesOfChange(change);
        if (bytes > (stream_bytes_per_s * probe_ms) / 1000) return false;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
    return true;
  }

  private readAgain(): void {
    this.reading?.end();
    this.reading = null;
    this.fresh = null;
    this.is_local = false;
    this.readMissing();
  }

  /** Reads the rows in sight if they were never read, or may be out of date. */
  private readMissing(): void {
    if (this.reading) return;
    const { rows, fresh, next, sight } = this;
    const first = rows.after(sight.after);
    const last = rows.at(first + sight.rows + (this.is_busy ? 0 : ahead_rows));
    if (this.is_busy) {
      if (!last && next && first > 0) void this.read(next, first_rows);
    } else if (!fresh || !reaches(sight.after, fresh.after) || !reaches(fresh.last, sight.after)) {
      // People scroll up, too.
      void this.read(rows.at(first - 1 - first_rows / 2)?.name ?? "", first_rows);
    } else if (fresh.last !== null && !(last && reaches(fresh.last, last.name))) {
      void this.read(fresh.last, fresh.last === next ? page_rows : first_rows);
    } else if (rows.slice(first, first + sight.rows + 1).some((row) => row.is_unsure)) {
      this.unsure_timer ??= setTimeout(() => this.readUnsure(), Math.max(unsure_after_ms, this.reread.wait_ms));
    }
  }

  private readUnsure(): void {
    this.unsure_timer = undefined;
    const first = this.rows.after(this.sight.after);
    const unsure = this.rows.slice(first, first + this.sight.rows + 1).map((row) => row.is_unsure === true);
    const from = unsure.indexOf(true);
    if (from < 0 || this.reading) return;
    void this.read(this.rows.at(first + from - 1)?.name ?? "", unsure.lastIndexOf(true) - from + 1, true);
  }

  /** At least so many rows from there on, if there are. `is_reread`: nobody has asked for it. */
  private async read(after: string, wanted: number, is_reread = false): Promise<void> {
    if (!this.shown || this.shown.aborted) return;
    this.reading?.end();
    const reading = new Attempt(this.shown);
    const { signal } = reading;
    const { prefix, search } = this;
    this.reading = reading;
    let next: string | null = after;
    let found = 0;
    while (next !== null && found < wanted) {
      this.missed = [];
      try {
        const page: Page = await readPage({ prefix, search, after: next, limit: wanted - found }, signal);
        if (signal.aborted) return;
        if (is_reread) this.reread.spend(page.bytes);
        this.takePage(next, page);
        found += page.rows.length;
        next = page.next;
      } catch (error) {
        if (signal.aborted) return;
        this.failure = problemText(error);
        this.feed.draw();
        await Promise.allSettled([pause(retry_after_ms, signal), signedIn()]);
        if (signal.aborted) return;
      }
    }
    reading.end();
    this.reading = null;
    this.readMissing();
  }

  private takePage(after: string, { rows, next: last, is_local }: Page): void {
    this.failure = "";
    this.is_local ||= is_local;
    this.rows.replace(after, last, rows);
    const { fresh } = this;
    const joins = !this.is_busy && fresh && reaches(after, fresh.after) && reaches(fresh.last, after);
    // Within what is fresh, the stream knows better where the list ends.
    if (!joins || last === null || !reaches(fresh.last, last)) {
      this.fresh = { after: joins ? fresh.after : after, last };
      if (reaches(last, this.next ?? this.rows.at(this.rows.count - 1)?.name ?? "")) this.next = last;
    }
    for (const change of this.missed) this.apply(change);
    this.feed.draw();
  }

  private take(change: Change): void {
    if (this.reading) this.missed.push(change);
    this.apply(change);
  }

  private apply({ type, name, value, index, expire, lease }: Change): void {
    const row = this.search ? name : levelName(this.prefix, name);
    if (!reaches(this.next, row) || value === null) return;
    if (!this.search && name.includes("/", this.prefix.length)) {
      if (type !== "deleted") this.rows.put(folderRow(row));
      else if (this.rows.find(row) >= 0) this.rows.put({ ...folderRow(row), is_unsure: true });
    } else if (type === "deleted" || (this.search && !containsWords(this.search, name, value))) {
      this.rows.remove(name, index);
    } else this.rows.put(rowOf({ name, value, index, expire, lease }, { at_ms: serverNow(), is_unsure: true }));
  }
}

export const valuesOf = keptModel((prefix, search) => new ValuesModel(prefix, search));
