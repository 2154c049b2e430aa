// Events, grouped by the write that caused them, and the rows that show them. Pure.
import type { ChangesPage, Moment, PastChange } from "cairn-client/changes";
import type { Moved } from "cairn-client/values";
import { count, counted } from "../base/format";
import { maskedPreviewOf, previewOf } from "../base/preview";
import { isSecret } from "../base/secrets";

export const kinds = ["created", "updated", "deleted", "expired"] as const;
export type Kind = (typeof kinds)[number];

/** Its value stays with the cluster. */
export interface ValueEvent extends Moved {
  kind: Kind;
  name: string;
  text: string;
  /** `text` without the passwords inside it, if it has any. */
  masked?: string;
  is_secret: boolean;
}

/** One entry of the log: a single change, a transaction, or a lease with all that ended with it. */
export interface Write {
  type: "write";
  index: number;
  /** The events have the order of their transaction. */
  events: ValueEvent[];
  /** False: its events were too many to read. */
  is_whole: boolean;
  at_ms: number;
  by?: string;
  comment?: string;
}

/** Writes that weren't read. They are read from the newest on. */
export interface Hole {
  type: "unread";
  /** They are behind this index; 0: they reach to the beginning of the search. */
  after: number;
  /** Up to this index, a stream has shown that values have at most got a TTL. */
  quiet_until?: number;
  /** None of them is newer. */
  index: number;
  /** The upper bound of its requests, and the `next` of its last page. */
  until: Moment;
  cursor?: string;
  /** The write that the last page may have left in the middle, with its newest event first, and its size so far. */
  begun?: Write;
  begun_bytes?: number;
  is_reading?: boolean;
  failure?: string;
}

/** Writes that had left the history before they were read. */
export interface Gap {
  type: "gap";
  after: number;
  index: number;
}

export type Entry = Write | Hole | Gap;

// Longer ones say more alone than beside each other.
const both_characters_max = 32;
// The rest of a larger write is skipped.
const write_bytes_max = 4_000_000;

export function kindOf({ type, expired }: PastChange): Kind {
  return expired ? "expired" : type;
}

/** The old and the new value if both are short, or else only the new one. */
function changeText({ type, value, previous, expiryChanged }: PastChange, preview = previewOf): string {
  const now = preview(value);
  if (expiryChanged) return `TTL added: ${now}`;
  if (!previous || type === "deleted") return now;
  const before = preview(previous.value);
  return Math.max(now.length, before.length) > both_characters_max || now === before ? now : `${before} → ${now}`;
}

/** Returns the writes that this page of `bytes` completes, oldest first, and makes the hole smaller by them. */
export function takePage(hole: Hole, { changes, next }: ChangesPage, bytes: number): Write[] {
  const writes = hole.begun ? [hole.begun] : [];
  for (const change of changes) {
    const { index, name, time, by, comment, movedFrom, movedTo } = change;
    if (writes.at(-1)?.index !== index) writes.push({ type: "write", index, events: [], is_whole: true, at_ms: Date.parse(time) });
    const write = writes.at(-1) as Write;
    const is_secret = isSecret(name, change.value, change.previous?.value ?? null);
    const text = changeText(change);
    const masked = changeText(change, (value) => maskedPreviewOf(value) ?? previewOf(value));
    write.events.push({ kind: kindOf(change), name, text, masked: masked === text ? undefined : masked, is_secret, movedFrom, movedTo });
    // Expiries have no author, and can share their index with a write.
    write.by ??= by;
    write.comment ??= comment;
  }
  const last = writes.at(-1);
  hole.begun_bytes = bytes + (last === hole.begun ? (hole.begun_bytes ?? 0) : 0);
  hole.begun = undefined;
  hole.cursor = next;
  // A cursor starts with the index at which the next page goes on.
  if (last && next !== undefined && !(parseInt(next) < last.index)) {
    if (hole.begun_bytes <= write_bytes_max) hole.begun = writes.pop();
    else {
      last.is_whole = false;
      hole.until = last.index - 1;
      hole.cursor = undefined;
    }
  }
  if (last) hole.index = hole.begun ? last.index : last.index - 1;
  for (const write of writes) write.events.reverse();
  return writes.reverse();
}

export function eventCount(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + (entry.type === "write" ? entry.events.length : 0), 0);
}

/** One row of the list. */
export type Line = { key: string } & (
  | { type: "hole"; hole: Hole | Gap }
  | { type: "event"; write: Write; event: ValueEvent; is_inner: boolean }
  /** `events`: those of the kinds that are shown. */
  | { type: "group"; write: Write; events: ValueEvent[]; is_open: boolean }
);

/** Newest first. `hidden` are kinds of events, and `opened` the indexes of the groups whose events are listed. */
export function linesOf(entries: readonly Entry[], hidden: readonly string[], opened: ReadonlySet<number>): Line[] {
  const lines: Line[] = [];
  for (const entry of [...entries].reverse()) {
    if (entry.type !== "write") {
      lines.push({ key: `after ${entry.after}`, type: "hole", hole: entry });
      continue;
    }
    const key = String(entry.index);
    const events = entry.events.filter(({ kind }) => !hidden.includes(kind));
    const is_group = entry.events.length > 1 || !entry.is_whole;
    const is_open = opened.has(entry.index);
    if (is_group && events.length > 0) lines.push({ key, type: "group", write: entry, events, is_open });
    if (is_group && !is_open) continue;
    for (const [i, event] of events.entries()) {
      lines.push({ key: `${key}.${i}`, type: "event", write: entry, event, is_inner: is_group });
    }
  }
  return lines;
}

export function folderOf(name: string): string {
  return name.slice(0, name.lastIndexOf("/") + 1);
}

/** The innermost folder that all are in. */
export function commonFolder(named: readonly { name: string }[]): string {
  let folder = folderOf(named[0]?.name ?? "");
  for (const { name } of named) while (!name.startsWith(folder)) folder = folderOf(folder.slice(0, -1));
  return folder;
}

/** The folder that all are in, with "…" for the rest of their names. Without one, the first name. */
export function commonName(events: readonly ValueEvent[]): string {
  const folder = commonFolder(events);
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
