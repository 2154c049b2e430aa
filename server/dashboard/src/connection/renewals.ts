// Follows the renewals of the values whose countdowns are shown. Neighbors share one request.
import { useEffect, useState } from "preact/hooks";
import { serverNow } from "./clock";
import { cairn } from "./connection";
import { isUnlisted, Pace, readFirstNames, repeat, retry_after_ms, sortedNames } from "./lease_reads";

export interface Deadline {
  /** Missing: it is gone or permanent, or wasn't read yet. */
  expire?: string;
  /** By serverNow(), when a node last confirmed it; 0: never. */
  read_at_ms: number;
}

interface TrackedDeadline extends Deadline {
  due_at_ms: number;
  /** Counts what the page learned in other ways, so that an older response can't undo it. */
  news: number;
  draws: Set<() => void>;
}

const tick_ms = 250;
const interval_min_ms = 1000;
const interval_max_ms = 30_000;

const followed = new Map<string, TrackedDeadline>();
const pace = new Pace(1_800_000);
let polling: AbortController | null = null;

/** Holders renew well before the end, so the next reading is after a quarter of the time left. */
function note(entry: TrackedDeadline, expire: string | undefined, read_at_ms: number): void {
  const left_ms = expire ? Date.parse(expire) - serverNow() : Infinity;
  const wait_ms = Math.min(interval_max_ms, Math.max(left_ms / 4, read_at_ms === 0 ? 0 : interval_min_ms));
  Object.assign(entry, { expire, read_at_ms, due_at_ms: performance.now() + wait_ms });
  for (const draw of entry.draws) draw();
}

async function readDue(signal: AbortSignal): Promise<number> {
  const [first] = [...followed].sort(([, a], [, b]) => a.due_at_ms - b.due_at_ms);
  if (!first || first[1].due_at_ms > performance.now()) return tick_ms;
  // From the most urgent one on, so that none waits for ever. Those before it come along if they are due, too.
  const all = sortedNames(followed.keys());
  let from = all.indexOf(first[0]);
  const isDueSoon = (name = "") => (followed.get(name)?.due_at_ms ?? Infinity) <= performance.now() + interval_min_ms;
  while (isDueSoon(all[from - 1])) from -= 1;
  const names = all.slice(from);
  while (names.length > 1 && !isDueSoon(names.at(-1))) names.pop();
  const news = names.map((name) => followed.get(name)?.news);
  try {
    const asked_at_ms = serverNow();
    if (isUnlisted(first[0])) {
      const value = await cairn.get(first[0], { signal, timeout: "5s" });
      note(first[1], value?.expire, asked_at_ms);
      return pace.waitAfter(value?.value.length ?? 0, 0);
    }
    const { values, covered, bytes } = await readFirstNames(names, { only: "expiring" }, signal);
    for (const [i, name] of names.slice(0, covered).entries()) {
      const entry = followed.get(name);
      if (entry && entry.news === news[i]) note(entry, values.find((value) => value.name === name)?.expire, asked_at_ms);
    }
    return pace.waitAfter(bytes, 0);
  } catch {
    // The countdown says that it isn't confirmed once it has run out.
    first[1].due_at_ms = performance.now() + retry_after_ms;
    return retry_after_ms;
  }
}

function follow(name: string, draw: () => void): () => void {
  const entry = followed.get(name) ?? { read_at_ms: 0, due_at_ms: 0, news: 0, draws: new Set() };
  followed.set(name, entry);
  entry.draws.add(draw);
  if (!polling) {
    const { signal } = (polling = new AbortController());
    // After the other rows of the list have come.
    setTimeout(() => void repeat(signal, () => readDue(signal)));
  }
  return () => {
    entry.draws.delete(draw);
    if (entry.draws.size === 0) followed.delete(name);
    if (followed.size > 0) return;
    polling?.abort();
    polling = null;
  };
}

/** When that value expires, starting from what the caller knows. Without a name it stays at that. */
export function useDeadline(name: string | undefined, expire: string | undefined, index: number | undefined): Deadline {
  const [, setDrawn] = useState({});
  useEffect(() => (name === undefined ? undefined : follow(name, () => setDrawn({}))), [name]);
  useEffect(() => {
    const entry = name === undefined ? undefined : followed.get(name);
    if (!entry || !expire) return;
    entry.news += 1;
    // It may be from before a renewal that is known here.
    const is_earlier = entry.expire !== undefined && expire < entry.expire;
    if (is_earlier) entry.due_at_ms = 0;
    else note(entry, expire, 0);
  }, [name, expire, index]);
  const entry = name === undefined ? undefined : followed.get(name);
  return entry && (entry.expire || entry.read_at_ms) ? entry : { expire, read_at_ms: 0 };
}
