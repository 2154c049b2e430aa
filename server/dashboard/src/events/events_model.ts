// What happened under a prefix, newest last, at most so many: from before the page was opened on, as far as nodes still
// have it. Pausing holds back what is drawn, not what is kept.
import { hasStatus } from "cairn-client/error";
import { withQuery } from "cairn-client/requests";
import type { Change, StreamOptions } from "cairn-client/stream";
import { cairn, connection } from "../connection/connection";
import { Feed, keptModel, newestCursor } from "../connection/feed";
import { previewOf } from "../base/preview";
import { Store } from "../base/store";

export const kinds = ["created", "updated", "deleted", "expired"] as const;
export type Kind = (typeof kinds)[number];

/** One event as the timeline shows it: its value stays with the cluster. */
export interface TimelineEntry {
  /** Of this page, for drawing. */
  key: number;
  /** Null: not known. */
  at_ms: number | null;
  kind: Kind | "gap";
  name: string;
  /** Of the change; 0 for a gap. */
  index: number;
  text: string;
}

/** What was there when it was paused. */
export interface Held {
  entries: TimelineEntry[];
  total: number;
}

const entries_max = 5000;
const gap_text = "Events are missing here because they are no longer in the history.";
// Longer ones say more alone than beside each other.
const both_characters_max = 32;
// How far back to begin, in entries of the log. Nodes keep 100,000 changes, but fewer large ones.
const spans = [1000, 50];

/** What it was before and is now, where that is short. */
function changeText({ value, previous }: Change): string {
  const now = previewOf(value ?? "");
  if (!previous || previous.value === null) return now;
  const before = previewOf(previous.value);
  return Math.max(now.length, before.length) > both_characters_max || now === before ? now : `${before} → ${now}`;
}

/** What is kept of a change; null when it is no event. Pure. */
export function entryOf(change: Change, key: number, at_ms: number | null): TimelineEntry | null {
  const { type, name, index } = change;
  if (type === "gap") return { key, at_ms, kind: "gap", name: "", index: 0, text: gap_text };
  // The present state is no event, either.
  if (type === "value") return null;
  return { key, at_ms, kind: change.expired ? "expired" : type, name, index, text: changeText(change) };
}

export class EventsModel {
  entries: TimelineEntry[] = [];
  /** Of events, also of those that aren't kept any more. */
  total = 0;
  readonly held = new Store<Held | null>(null);
  /** How often events were missing. */
  gaps = 0;
  readonly feed: Feed<Change>;
  private next_key = 0;
  /** Names whose history was read for the times of its events. */
  private readonly timed = new Set<string>();
  /** The newest index when this began: what came later happened before somebody's eyes. */
  private began_at = 0;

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

  pause(): void {
    this.held.set({ entries: [...this.entries], total: this.total });
  }

  goOn(): void {
    this.held.set(null);
  }

  private async *follow(options: StreamOptions): AsyncGenerator<Change> {
    this.began_at = connection.get().cluster?.applied_index ?? 0;
    let cursor = await this.beginning();
    while (true) {
      for await (const change of cairn.events(this.prefix, { ...options, cursor })) {
        if (change.type === "gap") {
          cursor = await newestCursor(options.signal);
          // A cluster that was set up anew has lower indexes.
          this.began_at = Number(cursor);
        }
        yield change;
        // All current values would follow.
        if (change.type === "gap") break;
      }
    }
  }

  /** A cursor from which nodes still have all events: a list of that time can only be had as long as they do. */
  private async beginning(): Promise<string | undefined> {
    for (const span of spans) {
      const at_index = Math.max(1, this.began_at - span);
      const query = { prefix: this.prefix, limit: 1, keys_only: "true", consistency: "local", at_index };
      try {
        await cairn.request({ method: "GET", path: withQuery("/v1/values", query) });
        return String(at_index);
      } catch (error) {
        if (!hasStatus(error, 410)) return undefined;
      }
    }
    return undefined;
  }

  /**
   * When the earlier events of a name were. Streams don't say it, but its history does, as far as it goes back. To be
   * called for what is in sight.
   */
  async readTimes(name: string): Promise<void> {
    if (this.timed.has(name)) return;
    this.timed.add(name);
    const { versions } = await cairn.history(name, { consistency: "local" }).catch(() => ({ versions: [] }));
    const times = new Map(versions.map(({ index, time }) => [index, Date.parse(time) || null]));
    this.entries = this.entries.map((entry) =>
      entry.at_ms === null && entry.name === name ? { ...entry, at_ms: times.get(entry.index) ?? null } : entry,
    );
    this.feed.draw();
  }

  private take(change: Change): void {
    const entry = entryOf(change, this.next_key, change.index > this.began_at ? Date.now() : null);
    if (!entry) return;
    this.next_key += 1;
    if (entry.kind === "gap") this.gaps += 1;
    else this.total += 1;
    this.entries.push(entry);
    if (this.entries.length > entries_max * 1.2) this.entries = this.entries.slice(-entries_max);
  }
}

export const timelineOf = keptModel((prefix) => new EventsModel(prefix));
