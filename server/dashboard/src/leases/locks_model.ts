// The rows of the Locks view. It reads a page when somebody scrolls there, and reads the rows in sight again and again.
//
// The stream of events has no renewals, and would bring every write of the store.
import { hasStatus } from "cairn-client/error";
import { binaryOf } from "cairn-client/names";
import { Store } from "../base/store";
import { problemText } from "../connection/api";
import { searchPage } from "../base/search_page";
import { containsWords, nodeSearch } from "../base/value_rows";
import { etcdPlaces, etcdQueueOf, lockRowOf, positionAfter, type LockRow } from "./lock_rows";
import { Pace, readPage, repeat, retry_after_ms, type Page } from "../connection/lease_reads";
import { readWaiters, type Waiters } from "./waiters";

export interface LocksState {
  rows: readonly LockRow[];
  /** The next page begins after this name; null: there is none. */
  next: string | null;
  status: "loading" | "read" | "failed" | "forbidden";
  failure: string;
  /** New rows that wait until the list no longer holds still. */
  waiting: number;
}

/** Which values the view lists. */
export interface Selection {
  /** The parameter of the node's list. */
  only: string;
  /** Only locks, or only other values. The node can't select by this mark, so the page drops the rest. */
  lock?: boolean;
  /** Also the values that clients wait for. `only` misses those that have neither a TTL nor a lease. */
  awaited?: boolean;
}

const first_rows = 200;
const page_rows = 1000;
/** Beyond those in sight, for new ones. */
const spare_rows = 8;
/** Each takes a request of its own. */
const awaited_rows_max = 20;
const interval_ms = 1000;
const waiters_interval_ms = 2000;
const tick_ms = 100;
/** Rows that are larger on average are read again without their contents. */
const row_bytes_max = 1000;
/** While nothing changes, only every fourth reading has contents and details. It finds new counts of tied values. */
const rounds_per_full_reading = 4;

/** The same names as `old`, as `read` has them. */
function inPlace(old: readonly LockRow[], read: readonly LockRow[]): LockRow[] {
  const by_name = new Map(read.map((row) => [row.name, row]));
  return old.map((row) => by_name.get(row.name) ?? { name: row.name, index: row.index, lock: row.lock, is_gone: true });
}

export class LocksModel {
  readonly state = new Store<LocksState>({ rows: [], next: "", status: "loading", failure: "", waiting: 0 });
  /** For the rows in sight. */
  readonly waiters = new Store<Waiters["counts"]>(new Map());
  private sight = { first: 0, room: 0 };
  private is_held = false;
  private readonly pace = new Pace(1_300_000);
  private readonly waiters_pace = new Pace(500_000);
  private waiters_due_at_ms = 0;
  private places = new Map<string, number>();
  private wants_more = true;
  private due_at_ms = 0;
  private is_heavy = false;
  /** Readings since the last one that found a change. */
  private calm_rounds = 0;
  /** How many values the last reading of the rows in sight has dropped. */
  private dropped = 0;

  constructor(
    readonly prefix: string,
    readonly search: string,
    readonly selection: Selection,
  ) {}

  /** Returns what ends it. */
  start(): () => void {
    const left = new AbortController();
    void repeat(left.signal, () => this.step(left.signal));
    void repeat(left.signal, () => this.pollWaiters(left.signal));
    return () => left.abort();
  }

  at(position: number): LockRow | undefined {
    return this.state.get().rows[position];
  }

  /** -1: it isn't there. */
  find(name: string): number {
    const position = positionAfter(this.state.get().rows, name) - 1;
    return this.at(position)?.name === name ? position : -1;
  }

  readOn(): void {
    this.wants_more = true;
  }

  /** Rows that come into sight may have been read long ago. */
  see(first: number, room: number): void {
    if (first !== this.sight.first) this.hurry();
    this.sight = { first, room };
  }

  /** While it is held, no row comes or goes. */
  hold(is_held: boolean): void {
    this.is_held = is_held;
    const { rows, waiting } = this.state.get();
    if (is_held || (waiting === 0 && !rows.some((row) => row.is_gone))) return;
    this.state.update({ rows: rows.filter((row) => !row.is_gone), waiting: 0 });
    this.hurry();
  }

  /** Also with contents and details. */
  hurry(): void {
    this.calm_rounds = -1;
    this.due_at_ms = Math.min(this.due_at_ms, performance.now() + 3 * tick_ms);
    this.waiters_due_at_ms = Math.min(this.waiters_due_at_ms, performance.now() + 3 * tick_ms);
  }

  /** How many are ahead of a key of an etcd lock or election; null: it is none, or not all contenders are known. */
  aheadOf(row: LockRow): number | null {
    const queue = etcdQueueOf(row);
    const { next, waiting } = this.state.get();
    if (queue === null || waiting > 0 || this.search || !queue.startsWith(this.prefix)) return null;
    if (next !== null && binaryOf(next) < binaryOf(`${queue.slice(0, -1)}0`)) return null;
    return this.places.get(row.name) ?? null;
  }

  private async step(signal: AbortSignal): Promise<number> {
    const { next, rows } = this.state.get();
    try {
      if (this.wants_more && next !== null) {
        await this.read(next, next === "" ? first_rows : page_rows, signal);
        // A page can end without a match.
        this.wants_more = this.state.get().rows.length < Math.max(rows.length + 1, first_rows / 2);
        this.due_at_ms = performance.now() + interval_ms;
        return 0;
      }
      if (performance.now() >= this.due_at_ms) {
        // A hurry() during the reading counts for the next one.
        this.due_at_ms = Infinity;
        const bytes = await this.readInSight(signal);
        this.due_at_ms = Math.min(this.due_at_ms, performance.now() + this.pace.waitAfter(bytes, interval_ms));
      }
      return tick_ms;
    } catch (error) {
      this.due_at_ms = 0;
      const status = hasStatus(error, 403) ? "forbidden" : "failed";
      if (!signal.aborted) this.state.update({ status, failure: problemText(error) });
      return retry_after_ms;
    }
  }

  /** It has its own loop, because only the leader knows the counts, while the rows can be read without one. */
  private async pollWaiters(signal: AbortSignal): Promise<number> {
    const { rows } = this.state.get();
    const { first, room } = this.sight;
    const last = rows[first + room + spare_rows]?.name;
    if ((rows.length === 0 && !this.selection.awaited) || performance.now() < this.waiters_due_at_ms) return tick_ms;
    this.waiters_due_at_ms = Infinity;
    const after = rows[first - spare_rows - 1]?.name;
    const { counts, bytes } = await readWaiters({ prefix: this.prefix, after, last }, signal);
    const wait_ms = this.waiters_pace.waitAfter(bytes, waiters_interval_ms);
    this.waiters_due_at_ms = Math.min(this.waiters_due_at_ms, performance.now() + wait_ms);
    const known = this.waiters.get();
    this.waiters.set(counts);
    if (this.selection.awaited && [...counts.keys()].some((name) => !known.has(name) && this.find(name) < 0)) this.hurry();
    return tick_ms;
  }

  /** Returns the bytes that it took. */
  private async readInSight(signal: AbortSignal): Promise<number> {
    const { rows } = this.state.get();
    const first = Math.min(this.sight.first, rows.length);
    const last = first + this.sight.room;
    const end = rows[last + 1]?.name;
    let after: string | undefined = rows[first - 1]?.name ?? "";
    let [wanted, bytes] = [last - first + 1 + spare_rows, 0];
    this.calm_rounds += 1;
    if (this.calm_rounds % rounds_per_full_reading !== 0 && !this.search) {
      const { prefix, selection: { only } } = this;
      const limit = Math.min(page_rows, wanted + this.dropped);
      const page = await readPage({ prefix, only, limit, keys_only: "true", after: after || undefined }, signal);
      if (this.takeRenewals(first, { ...page, values: this.selected(page) })) return page.bytes;
      bytes = page.bytes;
      this.calm_rounds = 0;
    }
    const dropped_before = this.dropped;
    this.dropped = 0;
    while (after !== undefined && wanted > 0 && (end === undefined || binaryOf(after) < binaryOf(end))) {
      const limit = Math.min(page_rows, wanted + Math.max(dropped_before, 2 * this.dropped));
      const page: Page & { dropped: number } = await this.read(after, limit, signal, true);
      this.dropped += page.dropped;
      [after, wanted, bytes] = [page.next, wanted - page.values.length, bytes + page.bytes];
    }
    return bytes;
  }

  private selected({ values }: Page): Page["values"] {
    const { lock } = this.selection;
    return lock === undefined ? values : values.filter((value) => Boolean(value.lock) === lock);
  }

  /** Adds the values in the page's range that clients wait for. */
  private async addAwaited(page: Page, after: string, signal: AbortSignal): Promise<void> {
    const listed = new Set(page.values.map(({ name }) => name));
    const isInRange = (name: string) => binaryOf(name) > binaryOf(after) && (page.next === undefined || binaryOf(name) <= binaryOf(page.next));
    const names = [...this.waiters.get().keys()].filter((name) => !listed.has(name) && isInRange(name) && containsWords(this.search, name, ""));
    for (const name of names.slice(0, awaited_rows_max)) {
      const { values: [value], bytes } = await readPage({ prefix: name, limit: 1, details: "true" }, signal);
      page.bytes += bytes;
      if (value?.name === name) page.values.push(value);
    }
    if (names.length > 0) page.values.sort((a, b) => (binaryOf(a.name) < binaryOf(b.name) ? -1 : 1));
  }

  /** False, and takes nothing, unless the page has just the rows from `first` on, with their indexes. */
  private takeRenewals(first: number, { values, next }: Page): boolean {
    const { rows, status } = this.state.get();
    const end = first + values.length;
    const is_same =
      values.every(({ name, index }, i) => rows[first + i]?.name === name && rows[first + i]?.index === index) &&
      (next === undefined ? end === rows.length : values.length > this.sight.room);
    if (!is_same || status !== "read") return false;
    const renewed = rows.slice(first, end).map((row, i) => ({ ...row, expire: values[i]?.expire }));
    this.state.update({ rows: rows.slice(0, first).concat(renewed, rows.slice(end)) });
    return true;
  }

  /** The page replaces all rows in its range of names. */
  private async read(after: string, limit: number, signal: AbortSignal, is_again = false): Promise<Page & { dropped: number }> {
    const keys_only = is_again && this.is_heavy;
    const { prefix, search, selection: { only } } = this;
    const query = { prefix, only, limit, details: "true", after: after || undefined, keys_only: keys_only ? "true" : undefined };
    const page = await searchPage(search, (words) => readPage({ ...query, ...words }, signal));
    if (!keys_only) this.is_heavy = page.bytes > row_bytes_max * (page.values.length + 1);
    const received = page.values.length;
    page.values = this.selected(page);
    // What the node can't search for is compared here, with the names.
    if (nodeSearch(search) !== search) page.values = page.values.filter(({ name }) => containsWords(search, name, ""));
    const dropped = received - page.values.length;
    if (this.selection.awaited) await this.addAwaited(page, after, signal);
    const { rows: before, next } = this.state.get();
    const read = page.values.map(lockRowOf).map((row) => {
      const old = keys_only ? this.at(this.find(row.name)) : undefined;
      return old?.index === row.index ? { ...row, text: old.text, masked: old.masked } : row;
    });
    const later = page.next === undefined ? [] : before.slice(positionAfter(before, page.next));
    const earlier = before.slice(0, positionAfter(before, after));
    const replaced = before.slice(earlier.length, before.length - later.length);
    const shown = is_again && this.is_held ? inPlace(replaced, read) : read;
    const waiting = read.length - shown.filter((row) => !row.is_gone).length;
    const rows = earlier.concat(shown, later);
    const is_within = page.next !== undefined && (next === null || binaryOf(page.next) < binaryOf(next));
    this.places = etcdPlaces(rows);
    this.state.set({ rows, next: is_within ? next : (page.next ?? null), status: "read", failure: "", waiting });
    return { ...page, dropped };
  }
}
