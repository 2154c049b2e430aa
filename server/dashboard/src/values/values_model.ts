// What a list of values shows: a folder with those that are open in it, or what a search finds below it.
//
// One stream of events serves all of these folders, from before their first page on: so what was read stays right,
// however long it takes to read the rest. If the stream brings too much, it is closed, and the rows in sight are read at
// intervals.
import { pause } from "cairn-client/attempt";
import type { Change } from "cairn-client/stream";
import { Allowance } from "../base/allowance";
import { cairn, connection, own_writes, withSlowPolling } from "../connection/connection";
import { bytesOfChange, Feed, keptModel, newestIndex, recentIndex, type FeedOptions } from "../connection/feed";
import { folder_choices } from "../parts/tree";
import { FolderListing, type ListingOwner } from "./folder_listing";
import { RowList, type Row } from "../base/value_rows";
import { treeRows } from "../base/value_tree";

// Together with the polling of the cluster, these stay under 10 MB an hour. Short bursts don't count.
const stream_bytes_per_s = 500;
const stream_burst_bytes = 64_000;
const reread_bytes_per_s = 700;
const reread_burst_bytes = 16_000;
// Longer than the time between two polls, which tell whether the cluster is quiet.
const busy_interval_ms_min = 2500;
const probe_interval_ms = 30_000;
const probe_ms = 2000;

export class ValuesModel implements ListingOwner {
  /** The listing of `prefix`. */
  readonly top: FolderListing;
  is_busy = false;
  shown: AbortSignal | null = null;
  /** Grows when rows come or go because a folder was opened or closed. A list that holds still shows these at once. */
  layout = 0;
  readonly feed: Feed<Change>;
  readonly reread = new Allowance(reread_bytes_per_s, reread_burst_bytes);
  /** By prefix: `top`, and the open folders that no whole listing contains. */
  private readonly listings = new Map<string, FolderListing>();
  private readonly streamed = new Allowance(stream_bytes_per_s, stream_burst_bytes);
  private readonly unsubscribes: (() => void)[];

  constructor(
    readonly prefix: string,
    readonly search: string,
  ) {
    this.top = new FolderListing(prefix, this);
    this.listings.set(prefix, this.top);
    this.feed = new Feed(
      prefix,
      (options) => this.follow(options),
      (change) => this.listings.forEach((listing) => listing.take(change)),
    );
    this.unsubscribes = [
      connection.subscribe(() => {
        if (connection.get().cluster?.ready) this.listings.forEach((listing) => listing.is_local && listing.readAgain());
      }),
      own_writes.subscribe(() => {
        if (this.is_busy) this.listings.forEach((listing) => void listing.readSight(false));
      }),
      folder_choices.subscribe(() => this.followChoices()),
    ];
  }

  stop(): void {
    for (const unsubscribe of this.unsubscribes) unsubscribe();
    this.feed.stop();
  }

  /** Whether the rows are the whole list as it is now, or as it was last known. */
  get is_complete(): boolean {
    return [...this.listings.values()].every((listing) => listing.is_complete);
  }

  /** The view draws rows a moment after they were read, so its own rows can't say this. */
  get is_empty(): boolean {
    return this.top.next === null && this.top.rows.count === 0;
  }

  /** As they are now. */
  rows(): RowList {
    if (this.search) return this.top.rows;
    return new RowList(treeRows(this.prefix, (folder) => this.listings.get(folder)?.content, folder_choices.get()));
  }

  /** The view draws these rows behind the name `after`, and has room for `room`. */
  look(after: string, drawn: readonly Row[], room: number): void {
    for (const { name, open } of drawn) {
      if (open && !open.is_whole && !this.listings.has(name) && folder_choices.get().get(name)) {
        this.listings.set(name, new FolderListing(name, this));
      }
    }
    for (const [folder, listing] of this.listings) {
      const is_in_sight = listing === this.top || after.startsWith(folder) || drawn.some(({ name }) => name.startsWith(folder));
      if (is_in_sight) listing.look(after, drawn.at(-1)?.name ?? after, room);
      else listing.lookAway();
    }
  }

  onRead(listing: FolderListing, is_new: boolean): void {
    if (is_new && listing !== this.top) this.drawLayout();
    else this.feed.draw();
  }

  private drawLayout(): void {
    this.layout += 1;
    this.feed.state.update({ version: this.feed.state.get().version + 1 });
  }

  /** Forgets the folders that are closed now. look() begins to read the others. */
  private followChoices(): void {
    const open = new Set(this.rows().all.flatMap((row) => (row.open ? [row.name] : [])));
    for (const [folder, listing] of this.listings) {
      if (listing === this.top || open.has(folder)) continue;
      listing.stop();
      this.listings.delete(folder);
    }
    this.drawLayout();
  }

  private async *follow(options: FeedOptions): AsyncGenerator<Change> {
    const { signal } = options;
    this.shown = null;
    let cursor = await recentIndex(signal);
    while (!signal.aborted) {
      this.shown = signal;
      this.is_busy = false;
      for (const listing of this.listings.values()) listing.readAgain();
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
      await Promise.all([...this.listings.values()].map((listing) => listing.readSight(true)));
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
}

export const valuesOf = keptModel((prefix, search) => new ValuesModel(prefix, search));
