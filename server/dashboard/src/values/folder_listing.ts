// The rows of one folder of the list: one level of it, all of it if it is small, or what a search finds below it.
//
// Nodes do the searching and the sorting. A page is read when somebody scrolls there. After a time without the stream of
// events, rows are read again when they come into sight.
import { Attempt, pause } from "cairn-client/attempt";
import type { Change } from "cairn-client/stream";
import type { Allowance } from "../base/allowance";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { signedIn } from "../connection/session";
import { countSoon } from "../folders/usage";
import { readPage, type Page } from "./value_pages";
import { containsWords, folderRow, levelName, orderOf, RowList, rowOf } from "../base/value_rows";
import { isSmall, loading_note, whole_values_max, type Listing } from "../base/value_tree";

/** What all folders of a list share. */
export interface ListingOwner {
  readonly search: string;
  /** Aborts when nobody sees the list; null: it isn't ready to read. */
  readonly shown: AbortSignal | null;
  /** The stream is closed because it brought too much. */
  readonly is_busy: boolean;
  /** For reads that nobody has asked for. */
  readonly reread: Allowance;
  /** `is_new`: the listing has rows for the first time, or more of them, or in another form. */
  onRead(listing: FolderListing, is_new: boolean): void;
}

/** The names behind `after`, up to and including `last`; null: up to the end. */
interface Range {
  after: string;
  last: string | null;
}

/** The view has room for so many rows behind this name. */
interface Sight {
  after: string;
  rows: number;
}

const first_rows = 200;
const page_rows = 1000;
const ahead_rows = 20;
const retry_after_ms = 1000;
const unsure_after_ms = 300;

function reaches(last: string | null, name: string): boolean {
  return last === null || orderOf(name) <= orderOf(last);
}

export class FolderListing {
  rows = new RowList();
  /** The next page begins after this name; null: there is none. */
  next: string | null = "";
  /** Why the next page couldn't be read. */
  failure = "";
  /** Read without a quorum. */
  is_local = false;
  /** It has the values at any depth. Undefined until the folder's size is known. */
  private is_whole: boolean | undefined;
  /** What was read since the stream was opened. Other rows may be out of date. */
  private fresh: Range | null = null;
  /** Null: none of its rows is in sight. */
  private sight: Sight | null = { after: "", rows: 0 };
  /** Ends the reading of a page; null: none is read. */
  private reading: Attempt | null = null;
  /** What came while a page was read, which may be older. */
  private missed: Change[] = [];
  private unsure_timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    readonly prefix: string,
    private readonly owner: ListingOwner,
  ) {
    if (owner.search) this.is_whole = true;
  }

  stop(): void {
    this.reading?.end();
    this.sight = null;
    clearTimeout(this.unsure_timer);
  }

  get content(): Listing {
    const note = this.failure || (this.next === "" ? loading_note : "");
    return { rows: this.rows.all, is_whole: this.is_whole === true, note };
  }

  /** Whether `rows` is the whole list as it is now, or as it was last known. */
  get is_complete(): boolean {
    const { fresh } = this;
    return this.next === null && (fresh === null || (fresh.after === "" && fresh.last === null));
  }

  /** The view has room for `room` rows. It shows the names behind `after`, up to `last`, which may be in other folders. */
  look(after: string, last: string, room: number): void {
    const own = after.startsWith(this.prefix) && after !== this.prefix ? this.rowName(after) : "";
    // Closed folders hide rows that are read with the others.
    const between = this.is_whole ? this.rows.after(last) - this.rows.after(own) - 1 : 0;
    this.sight = { after: own, rows: Math.max(room, between) };
    this.readMissing();
  }

  lookAway(): void {
    this.sight = null;
  }

  /** While there is no stream. `is_reread`: nobody has asked for it. */
  async readSight(is_reread: boolean): Promise<void> {
    if (this.sight && !(is_reread && this.reading)) await this.read(this.sight.after, this.sight.rows + 1, is_reread);
  }

  readAgain(): void {
    this.reading?.end();
    this.reading = null;
    this.fresh = null;
    this.is_local = false;
    this.readMissing();
  }

  take(change: Change): void {
    if (!change.name.startsWith(this.prefix)) return;
    if (this.reading) this.missed.push(change);
    this.apply(change);
  }

  private rowName(name: string): string {
    return this.is_whole ? name : levelName(this.prefix, name);
  }

  /** A folder that is no longer small keeps only its first level. */
  private shrinkToLevel(): void {
    const values = this.rows.all;
    const isNested = (name: string) => name.includes("/", this.prefix.length);
    this.is_whole = false;
    if (!values.some(({ name }) => isNested(name)) && this.next === null) return;
    this.rows = new RowList();
    for (const row of values) this.rows.put(isNested(row.name) ? folderRow(this.rowName(row.name)) : row);
    this.next &&= this.rowName(this.next);
    if (this.sight?.after) this.sight.after = this.rowName(this.sight.after);
    this.fresh = null;
    this.owner.onRead(this, values.length !== this.rows.count);
  }

  /** Reads the rows in sight if they were never read, or may be out of date. */
  private readMissing(): void {
    if (this.reading || !this.sight) return;
    if (this.is_whole && !this.owner.search && this.rows.count >= whole_values_max) this.shrinkToLevel();
    const { rows, fresh, next, sight } = this;
    const { is_busy, reread } = this.owner;
    const first = rows.after(sight.after);
    const last = rows.at(first + sight.rows + (is_busy ? 0 : ahead_rows));
    if (is_busy) {
      if (next === "" || (!last && next && first > 0)) void this.read(next, first_rows);
    } else if (!fresh || !reaches(sight.after, fresh.after) || !reaches(fresh.last, sight.after)) {
      // People scroll up, too.
      void this.read(rows.at(first - 1 - first_rows / 2)?.name ?? "", first_rows);
    } else if (fresh.last !== null && !(last && reaches(fresh.last, last.name))) {
      void this.read(fresh.last, fresh.last === next ? page_rows : first_rows);
    } else if (rows.slice(first, first + sight.rows + 1).some((row) => row.is_unsure)) {
      this.unsure_timer ??= setTimeout(() => this.readUnsure(), Math.max(unsure_after_ms, reread.wait_ms));
    }
  }

  private readUnsure(): void {
    this.unsure_timer = undefined;
    if (!this.sight) return;
    const first = this.rows.after(this.sight.after);
    const unsure = this.rows.slice(first, first + this.sight.rows + 1).map((row) => row.is_unsure === true);
    const from = unsure.indexOf(true);
    if (from < 0 || this.reading) return;
    void this.read(this.rows.at(first + from - 1)?.name ?? "", unsure.lastIndexOf(true) - from + 1, true);
  }

  /** At least so many rows from there on, if there are. `is_reread`: nobody has asked for it. */
  private async read(after: string, wanted: number, is_reread = false): Promise<void> {
    const { shown, search, reread } = this.owner;
    if (!shown || shown.aborted) return;
    this.reading?.end();
    const reading = new Attempt(shown);
    const { signal } = reading;
    this.reading = reading;
    if (this.is_whole === undefined) {
      const usage = await countSoon(this.prefix);
      if (signal.aborted) return;
      this.is_whole = isSmall(usage);
    }
    let next: string | null = after;
    let found = 0;
    while (next !== null && found < wanted) {
      this.missed = [];
      try {
        const page: Page = await readPage({ prefix: this.prefix, search, is_whole: this.is_whole, after: next, limit: wanted - found }, signal);
        if (signal.aborted) return;
        if (is_reread) reread.spend(page.bytes);
        this.takePage(next, page);
        found += page.rows.length;
        next = page.next;
      } catch (error) {
        if (signal.aborted) return;
        this.failure = problemText(error);
        this.owner.onRead(this, false);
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
    const { fresh, next } = this;
    const joins = !this.owner.is_busy && fresh && reaches(after, fresh.after) && reaches(fresh.last, after);
    // Within what is fresh, the stream knows better where the list ends.
    if (!joins || last === null || !reaches(fresh.last, last)) {
      this.fresh = { after: joins ? fresh.after : after, last };
      if (reaches(last, this.next ?? this.rows.at(this.rows.count - 1)?.name ?? "")) this.next = last;
    }
    for (const change of this.missed) this.apply(change);
    this.owner.onRead(this, after === next);
  }

  private apply({ type, name, value, index, expire, lease, lock }: Change): void {
    const { search } = this.owner;
    const row = this.rowName(name);
    if (!reaches(this.next, row) || value === null) return;
    if (!this.is_whole && name.includes("/", this.prefix.length)) {
      if (type !== "deleted") this.rows.put(folderRow(row));
      else if (this.rows.find(row) >= 0) this.rows.put({ ...folderRow(row), is_unsure: true });
    } else if (type === "deleted" || (search && !containsWords(search, name, value))) {
      this.rows.remove(name, index);
    } else this.rows.put(rowOf({ name, value, index, expire, lease, lock }, { at_ms: serverNow(), is_unsure: true }));
  }
}
