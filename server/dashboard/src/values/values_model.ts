// What a list of values shows: one level of a folder, or what a search finds below it.
//
// Nodes do the searching and the sorting. The list reads a page when somebody scrolls there, and follows the stream of
// events from before the first page on: so what was read stays right, however long it takes to read the rest.
import { pause } from "cairn-client/attempt";
import { binaryOf } from "cairn-client/names";
import { withQuery } from "cairn-client/requests";
import type { Change, StreamOptions } from "cairn-client/stream";
import { decodeValue, type Expiry, type JsonBytes } from "cairn-client/values";
import { problemText } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { Feed, keptModel, newestCursor } from "../connection/feed";
import { containsWords, folderRow, levelName, RowList, rowOf } from "./value_rows";

interface Page {
  values: (JsonBytes & Expiry & { name: string; index: number })[];
  folders?: string[];
  next?: string;
}

const first_rows = 200;
const page_rows = 1000;
const retry_after_ms = 1000;
// Then what the node has itself is better than nothing.
const patience = "3s";
const emptied_after_ms = 300;

export class ValuesModel {
  rows = new RowList();
  /** The next page begins after this name; null: there is none. */
  next: string | null = "";
  /** Why the next page couldn't be read. */
  failure = "";
  /** Read without a quorum: what the node has itself, which may be old. */
  is_local = false;
  readonly feed: Feed<Change>;
  /** Ends the reading of a page; null: none is read. */
  private reading: AbortController | null = null;
  /** What came while a page was read, which may be older. */
  private missed: Change[] = [];
  /** Folders that may be empty now, and those of them that a node was asked about. */
  private readonly emptied = new Set<string>();
  private readonly asked_about = new Set<string>();
  private readonly unsubscribe: () => void;

  constructor(
    readonly prefix: string,
    readonly search: string,
  ) {
    this.feed = new Feed(
      prefix,
      (options) => this.follow(options),
      (change) => this.take(change),
    );
    this.unsubscribe = connection.subscribe(() => {
      if (this.is_local && connection.get().cluster?.ready) this.readAgain();
    });
  }

  stop(): void {
    this.unsubscribe();
    this.reading?.abort();
    this.feed.stop();
  }

  /** All changes after the state of the node when this began, and the first page. After a gap, both again. */
  private async *follow(options: StreamOptions): AsyncGenerator<Change> {
    // A moment old, but there at once.
    let cursor = connection.get().cluster?.applied_index.toString() ?? (await newestCursor(options.signal));
    while (true) {
      this.readAgain();
      for await (const change of cairn.events(this.prefix, { ...options, cursor })) {
        if (change.type === "gap") break;
        yield change;
      }
      cursor = await newestCursor(options.signal);
    }
  }

  /** As much as there was, in place of it. */
  private readAgain(): void {
    this.reading?.abort();
    this.reading = null;
    void this.read("", Math.max(first_rows, this.rows.count));
  }

  /** The next page, if none is being read. */
  readOn(): void {
    if (!this.reading && this.next) void this.read(this.next, page_rows);
  }

  /** At least so many rows from there on, if there are. */
  private async read(after: string, wanted: number): Promise<void> {
    const stop = new AbortController();
    this.reading = stop;
    this.missed = [];
    this.is_local &&= after !== "";
    let next: string | null = after;
    let found = 0;
    while (next !== null && found < wanted) {
      const page: Page | null = await this.readPage(next, Math.min(page_rows, wanted - found), stop.signal);
      if (stop.signal.aborted) return;
      if (page) {
        if (next === "") this.rows = new RowList();
        found += page.values.length + (page.folders?.length ?? 0);
        next = page.next ?? null;
        this.takePage(page);
      } else await pause(retry_after_ms, stop.signal).catch(() => {});
      this.feed.draw();
    }
    this.reading = null;
    this.feed.draw();
  }

  private async readPage(after: string, limit: number, signal: AbortSignal): Promise<Page | null> {
    const { prefix, search } = this;
    const read = async (consistency?: "local") => {
      const kind = search ? { search } : { delimiter: "/" };
      const path = withQuery("/v1/values", { prefix, ...kind, after: after || undefined, limit, consistency });
      return (await cairn.request({ method: "GET", path }, { signal, timeout: patience })) as Page;
    };
    try {
      this.failure = "";
      if (connection.get().cluster?.ready) {
        const page = await read().catch(() => null);
        if (page || signal.aborted) return page;
      }
      const page = await read("local");
      this.is_local = true;
      return page;
    } catch (error) {
      this.failure = problemText(error);
      return null;
    }
  }

  private takePage(page: Page): void {
    for (const listed of page.values) this.rows.put(rowOf({ ...listed, value: decodeValue(listed) ?? "" }));
    for (const folder of page.folders ?? []) this.rows.put(folderRow(folder));
    this.next = page.next ?? null;
    const { missed } = this;
    this.missed = [];
    for (const change of missed) this.apply(change);
  }

  private take(change: Change): void {
    if (this.reading) this.missed.push(change);
    this.apply(change);
  }

  private apply({ type, name, value, index, expire, lease }: Change): void {
    const row = this.search ? name : levelName(this.prefix, name);
    const is_read = this.next === null || binaryOf(row) <= binaryOf(this.next);
    if (!is_read || value === null) return;
    if (!this.search && name.includes("/", this.prefix.length)) {
      if (type === "deleted") this.doubt(row);
      else {
        this.asked_about.delete(row);
        this.rows.put(folderRow(row));
      }
    } else if (type === "deleted" || (this.search && !containsWords(this.search, name, value))) {
      this.rows.remove(name, index);
    } else this.rows.put(rowOf({ name, value, index, expire, lease }));
  }

  /** Something in the folder was deleted. It goes if that was the last. */
  private doubt(folder: string): void {
    if (this.emptied.size === 0) setTimeout(() => void this.dropEmptied(), emptied_after_ms);
    this.emptied.add(folder);
  }

  private async dropEmptied(): Promise<void> {
    const folders = [...this.emptied];
    this.emptied.clear();
    for (const folder of folders) this.asked_about.add(folder);
    const looks = folders.map(async (prefix) => {
      const path = withQuery("/v1/values", { prefix, limit: 1, keys_only: "true" });
      const { values, next } = (await cairn.request({ method: "GET", path })) as Page;
      // Unless a value was created there meanwhile.
      if (!this.asked_about.delete(prefix) || values.length > 0) return;
      if (next === undefined) this.rows.remove(prefix);
      else this.doubt(prefix); // many of its values are still expiring
    });
    await Promise.allSettled(looks);
    this.feed.draw();
  }
}

export const valuesOf = keptModel((prefix, search) => new ValuesModel(prefix, search));
