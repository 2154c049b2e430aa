// The sizes of the folders that are on the screen. Each costs a request, so it is read again only after a change.
import { useEffect, useState } from "preact/hooks";
import type { Usage } from "cairn-client/client";
import { sizeText } from "../base/bytes";
import { counted } from "../base/format";
import { cairn, connection } from "../connection/connection";
import { mayRead } from "../connection/rights";
import { useGrants } from "../connection/session";
import { mayRefresh, spend } from "./allowance";
import { storeUsage } from "./limits";

/** The state of the store when something was counted. */
export interface Stamp {
  at_ms: number;
  totals: string;
  index: number;
}

interface CachedUsage {
  /** Null: not known. */
  usage: Usage | null;
  /** Null: it is to be read. */
  stamp: Stamp | null;
  is_asked: boolean;
  /** It is refreshed more often than the rows. */
  is_open: boolean;
  listeners: Set<(usage: Usage | null) => void>;
}

// Rows that only scroll by aren't counted.
const settle_ms = 100;
const asked_max = 4;
const refresh_min_ms = 1000;
const same_totals_ms = 30_000;
const open_weight = 20;
// A list waits no longer for its folder's size.
const count_patience_ms = 1000;

const shown = new Map<string, CachedUsage>();
let asked = 0;
let timer: ReturnType<typeof setTimeout> | undefined;

export function stampNow(): Stamp {
  const { cluster } = connection.get();
  return { at_ms: Date.now(), totals: JSON.stringify(storeUsage(cluster)), index: cluster?.applied_index ?? 0 };
}

/** Most writes that leave the totals as they are leave every folder so, too: renewals, for example. */
export function isOutdated(then: Stamp, now: Stamp): boolean {
  const age_ms = Math.abs(now.at_ms - then.at_ms);
  return then.totals !== now.totals ? age_ms >= refresh_min_ms : then.index !== now.index && age_ms >= same_totals_ms;
}

/** The page is visible, and its node responds. */
export function canCount(): boolean {
  return document.visibilityState === "visible" && connection.get().status === "connected";
}

async function read(prefix: string, counted: CachedUsage): Promise<void> {
  const stamp = stampNow();
  counted.is_asked = true;
  asked += 1;
  // A size is an aside: the list says what is wrong with the connection or the token.
  counted.usage = await countHere(prefix).catch(() => null);
  counted.stamp = counted.usage ? stamp : { ...stamp, totals: "" };
  counted.is_asked = false;
  asked -= 1;
  for (const listener of counted.listeners) listener(counted.usage);
  readNext();
}

/** As the node in use has it, which needs no quorum. */
export function countHere(prefix: string, signal?: AbortSignal): Promise<Usage> {
  return cairn.usage(prefix, { consistency: "local", signal });
}

function readNext(): void {
  if (!canCount()) return;
  const now = stampNow();
  const urgency = ({ stamp, is_open }: CachedUsage) => (now.at_ms - (stamp?.at_ms ?? 0)) * (is_open ? open_weight : 1);
  const due = [...shown].filter(([, { stamp, is_asked }]) => !is_asked && (!stamp || isOutdated(stamp, now)));
  for (const [prefix, counted] of due.sort(([, a], [, b]) => urgency(b) - urgency(a))) {
    if (asked >= asked_max || (counted.stamp && !mayRefresh())) return;
    if (counted.stamp) spend(1);
    void read(prefix, counted);
  }
}

connection.subscribe(() => {
  if (shown.size > 0 && timer === undefined) readNext();
});

function readSoon(): void {
  clearTimeout(timer);
  timer = setTimeout(() => {
    timer = undefined;
    readNext();
  }, settle_ms);
}

/** After a change that the person has made. */
export function recount(): void {
  for (const counted of shown.values()) counted.stamp = null;
  readSoon();
}

/** Calls `listener` after each count, until the returned function is called. */
function follow(prefix: string, is_open: boolean, listener: (usage: Usage | null) => void): [CachedUsage, () => void] {
  const counted = shown.get(prefix) ?? { usage: null, stamp: null, is_asked: false, is_open, listeners: new Set() };
  counted.is_open ||= is_open;
  counted.listeners.add(listener);
  shown.set(prefix, counted);
  const stop = () => {
    if (counted.listeners.delete(listener) && counted.listeners.size === 0) shown.delete(prefix);
  };
  return [counted, stop];
}

/** The size that the screen shows or is about to show, so it costs no request of its own. Null: not known in time. */
export function countSoon(prefix: string): Promise<Usage | null> {
  const known = shown.get(prefix)?.usage ?? null;
  if (known || !canCount()) return Promise.resolve(known);
  return new Promise((resolve) => {
    const [counted, stop] = follow(prefix, false, resolve);
    setTimeout(() => {
      stop();
      resolve(null);
    }, count_patience_ms);
    if (!counted.is_asked) void read(prefix, counted);
  });
}

/** Null: not known, also for a prefix that the token can't read as a whole. */
export function useUsage(prefix: string | null, is_open = false): Usage | null {
  const [known, setKnown] = useState<{ prefix: string; usage: Usage | null } | null>(null);
  const grants = useGrants();
  const wanted = prefix !== null && mayRead(grants, prefix) ? prefix : null;
  useEffect(() => {
    if (wanted === null) return undefined;
    const listener = (usage: Usage | null) => setKnown({ prefix: wanted, usage });
    const [counted, stop] = follow(wanted, is_open, listener);
    listener(counted.usage);
    readSoon();
    return stop;
  }, [wanted]);
  return known?.prefix === wanted ? known.usage : null;
}

export function usageText({ values, bytes }: Usage): string {
  return `${counted(values, "value")} · ${sizeText(bytes)}`;
}
