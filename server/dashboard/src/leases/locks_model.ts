// The rows of the Locks view. It reads a page when somebody scrolls there, and reads the rows in sight again and again.
//
// The stream of events has no renewals, and would bring every write of the store.
import { hasStatus } from "cairn-client/error";
import { binaryOf } from "cairn-client/names";
import { Store } from "../base/store";
import { problemText } from "../connection/api";
import { etcdHolders, etcdQueueOf, lockRowOf, positionAfter, type LockRow } from "./lock_rows";
import { Pace, readPage, repeat, type Page } from "./reading";

export interface LocksState {
  rows: readonly LockRow[];
  /** The next page begins after this name; null: there is none. */
  next: string | null;
  /** unsupported: the node is too old for this view. */
  status: "loading" | "read" | "failed" | "forbidden" | "unsupported";
  failure: string;
}

const first_rows = 200;
const page_rows = 1000;
/** Beyond those in sight, for new ones. */
const spare_rows = 8;
const interval_ms = 1000;
const tick_ms = 100;
const retry_after_ms = 2000;
/** Rows that are larger on average are read again without their contents. */
const row_bytes_max = 1000;

export class LocksModel {
  readonly state = new Store<LocksState>({ rows: [], next: "", status: "loading", failure: "" });
  /** The names of the rows that are drawn. */
  readonly in_sight = new Set<string>();
  private readonly pace = new Pace();
  private holders = new Map<string, LockRow>();
  private wants_more = true;
  private due_at_ms = 0;
  private is_heavy = false;

  constructor(
    readonly prefix: string,
    readonly search: string,
    readonly only: string,
  ) {}

  /** Returns what ends it. */
  start(): () => void {
    const left = new AbortController();
    void repeat(left.signal, () => this.step(left.signal));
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

  /** After somebody has changed something, or scrolled. */
  hurry(): void {
    this.due_at_ms = Math.min(this.due_at_ms, performance.now() + 3 * tick_ms);
  }

  /** Of a key of an etcd lock or election; null: it is none, or not all contenders are known. */
  holds(row: LockRow): boolean | null {
    const queue = etcdQueueOf(row);
    const { next } = this.state.get();
    if (queue === null || this.search || !queue.startsWith(this.prefix)) return null;
    if (next !== null && binaryOf(next) < binaryOf(`${queue}g`)) return null;
    return this.holders.get(queue)?.name === row.name;
  }

  private async step(signal: AbortSignal): Promise<number> {
    const { next, rows } = this.state.get();
    try {
      if (this.wants_more && next !== null) {
        this.wants_more = false;
        await this.read(next, rows.length === 0 ? first_rows : page_rows, signal);
        // A page can end without a match.
        this.wants_more ||= this.state.get().rows.length < Math.max(rows.length + 1, first_rows / 2);
        this.due_at_ms = performance.now() + interval_ms;
        return 0;
      }
      if (performance.now() >= this.due_at_ms) {
        const bytes = await this.readInSight(signal);
        this.due_at_ms = performance.now() + this.pace.waitAfter(bytes, interval_ms);
      }
      return tick_ms;
    } catch (error) {
      this.wants_more ||= rows.length === 0;
      const is_old = hasStatus(error, 400) && error.message.includes("not supported");
      const status = hasStatus(error, 403) ? "forbidden" : is_old ? "unsupported" : "failed";
      if (!signal.aborted) this.state.update({ status, failure: problemText(error) });
      return retry_after_ms;
    }
  }

  /** Returns the bytes that it took. */
  private async readInSight(signal: AbortSignal): Promise<number> {
    const { rows } = this.state.get();
    const positions = [...this.in_sight].map((name) => this.find(name)).filter((position) => position >= 0);
    const [first, last] = positions.length > 0 ? [Math.min(...positions), Math.max(...positions)] : [0, 0];
    const end = rows[last + 1]?.name;
    let after: string | undefined = rows[first - 1]?.name ?? "";
    let [wanted, bytes] = [last - first + 1 + spare_rows, 0];
    while (after !== undefined && wanted > 0 && (end === undefined || binaryOf(after) < binaryOf(end))) {
      const page: Page = await this.read(after, Math.min(page_rows, wanted), signal, this.is_heavy);
      [after, wanted, bytes] = [page.next, wanted - page.values.length, bytes + page.bytes];
    }
    return bytes;
  }

  /** The page replaces all rows in its range of names. */
  private async read(after: string, limit: number, signal: AbortSignal, keys_only = false): Promise<Page> {
    const { prefix, search, only } = this;
    const query = { prefix, only, limit, details: "true", search: search || undefined, after: after || undefined };
    const page = await readPage({ ...query, keys_only: keys_only ? "true" : undefined }, signal);
    if (!keys_only) this.is_heavy = page.bytes > row_bytes_max * (page.values.length + 1);
    const { rows: before, next } = this.state.get();
    const read = page.values.map(lockRowOf).map((row) => {
      const old = keys_only ? this.at(this.find(row.name)) : undefined;
      return old?.index === row.index ? { ...row, text: old.text } : row;
    });
    const later = page.next === undefined ? [] : before.slice(positionAfter(before, page.next));
    const rows = before.slice(0, positionAfter(before, after)).concat(read, later);
    const is_within = page.next !== undefined && (next === null || binaryOf(page.next) < binaryOf(next));
    this.holders = etcdHolders(rows);
    this.state.set({ rows, next: is_within ? next : (page.next ?? null), status: "read", failure: "" });
    return page;
  }
}
