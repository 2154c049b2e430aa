// Events, grouped by the write that caused them, and the rows that show them. Pure.
import type { Change } from "cairn-client/stream";
import { count, counted } from "../base/format";
import { previewOf } from "../base/preview";
import { containsWords } from "../values/value_rows";

export const kinds = ["created", "updated", "deleted", "expired"] as const;
export type Kind = (typeof kinds)[number];

/** Its value stays with the cluster. */
export interface ValueEvent {
  kind: Kind;
  name: string;
  text: string;
}

/** One entry of the log: a single change, a transaction, or a lease with all that ended with it. */
export interface Write {
  type: "write";
  index: number;
  events: ValueEvent[];
  /** False while more events may come, and if they were too many to read. */
  is_whole: boolean;
  at_ms?: number;
  by?: string;
}

/** The writes behind `after`, up to and including `index`. unread: they weren't loaded. gap: they no longer can be. */
export interface Hole {
  type: "unread" | "gap";
  after: number;
  index: number;
}

export type Entry = Write | Hole;

// Longer ones say more alone than beside each other.
const both_characters_max = 32;

/** What it was before and is now, where that is short. */
function changeText({ value, previous }: Change): string {
  const now = previewOf(value ?? "");
  if (!previous || previous.value === null) return now;
  const before = previewOf(previous.value);
  return Math.max(now.length, before.length) > both_characters_max || now === before ? now : `${before} → ${now}`;
}

/** Adds a change to the last write, or begins the next. Current values and gaps are no events. */
export function addChange(entries: Entry[], change: Change, at_ms?: number): void {
  const { type, name, index, cursor } = change;
  if (type === "gap" || type === "value") return;
  let write = entries.at(-1);
  if (write?.type !== "write" || write.index !== index) {
    write = { type: "write", index, events: [], is_whole: false, at_ms };
    entries.push(write);
  }
  write.events.push({ kind: change.expired ? "expired" : type, name, text: changeText(change) });
  // A cursor such as "42.3" is within a write.
  write.is_whole = !cursor.includes(".");
}

/** A write can end with names that a stream doesn't follow. Then only a later cursor shows that it is complete. */
export function isBehind(cursor: string, index: number): boolean {
  return parseInt(cursor) > index || cursor === String(index);
}

export function eventCount(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.type === "write" ? entry.events.length : 0), 0);
}

/** One row of the list. */
export type Line = { key: string } & (
  | { type: "hole"; hole: Hole }
  | { type: "event"; write: Write; event: ValueEvent; is_inner: boolean }
  /** `events`: those that pass the filters. */
  | { type: "group"; write: Write; events: ValueEvent[]; is_open: boolean }
);

export interface Filter {
  search: string;
  hidden: readonly string[];
  /** Indexes of the groups that somebody has opened. During a search groups start open, and these are closed. */
  toggled: ReadonlySet<number>;
}

/** Newest first. The events of a group are in the order of its transaction. */
export function linesOf(entries: readonly Entry[], { search, hidden, toggled }: Filter): Line[] {
  const passes = ({ kind, name, text }: ValueEvent) =>
    !hidden.includes(kind) && (!search || containsWords(search, name, text));
  const lines: Line[] = [];
  for (const entry of [...entries].reverse()) {
    if (entry.type !== "write") {
      lines.push({ key: `after ${entry.after}`, type: "hole", hole: entry });
      continue;
    }
    const key = String(entry.index);
    const events = entry.events.filter(passes);
    const is_group = entry.events.length > 1 || !entry.is_whole;
    const is_open = toggled.has(entry.index) !== Boolean(search);
    if (is_group && events.length > 0) lines.push({ key, type: "group", write: entry, events, is_open });
    if (is_group && !is_open) continue;
    for (const [i, event] of events.entries()) {
      lines.push({ key: `${key}.${i}`, type: "event", write: entry, event, is_inner: is_group });
    }
  }
  return lines;
}

/** The folder that all are in, with "…" for the rest of their names. Without one, the first name. */
export function commonName(events: readonly ValueEvent[]): string {
  const up = (name: string) => name.slice(0, name.lastIndexOf("/") + 1);
  let folder = up(events[0]?.name ?? "");
  for (const { name } of events) while (!name.startsWith(folder)) folder = up(folder.slice(0, -1));
  return folder ? `${folder}…` : `${events[0]?.name}, …`;
}

/** Such as "128 changes at once: 120 created, 8 deleted". */
export function groupText(write: Write, shown: readonly ValueEvent[]): string {
  const all = `${write.is_whole ? "" : "at least "}${counted(write.events.length, "change")} at once`;
  const parts = kinds.flatMap((kind) => {
    const found = shown.filter((event) => event.kind === kind).length;
    return found > 0 ? [`${count(found)} ${kind}`] : [];
  });
  const text = shown.length < write.events.length ? `${count(shown.length)} of ${all}` : all;
  return parts.length > 1 ? `${text}: ${parts.join(", ")}` : text;
}
