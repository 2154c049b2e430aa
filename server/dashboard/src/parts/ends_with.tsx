// What else a deletion ends: the values that are tied to the deleted ones.
import { hasStatus } from "cairn-client/error";
import { useEffect, useRef, useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { problemText } from "../connection/api";
import { readableRoots, readFirstNames, readPage, sortedNames, usePolled, type ListedValue } from "../connection/lease_reads";
import { credentialWord } from "../connection/session";
import "./ends_with.css";

export interface TiedValues {
  /** The first of those that the token can read. */
  values: ListedValue[];
  /** The token can read no others. */
  is_all: boolean;
  bytes: number;
}

export async function readTied(lease: string, limit: number, signal: AbortSignal): Promise<TiedValues> {
  const read = (prefix: string) => readPage({ lease, prefix, limit, keys_only: "true" }, signal);
  const pages = await Promise.all(readableRoots().map(read));
  const values = pages.flatMap((page) => page.values);
  return {
    values: values.slice(0, limit),
    is_all: values.length <= limit && pages.every(({ next }) => next === undefined),
    bytes: pages.reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

/** About the tied values that aren't listed; empty: there are none. */
export function restText(total: number, { values, is_all }: TiedValues): string {
  const rest = total - values.length;
  const is_limited = !readableRoots().includes("");
  if (rest <= 0 || (is_all && !is_limited)) return "";
  const amount = values.length > 0 ? `and ${count(rest)} more` : counted(rest, "value");
  if (is_all) return `${amount} that your ${credentialWord()} can't read`;
  return is_limited ? `${amount}, which may include values that your ${credentialWord()} can't read` : amount;
}

type DeletionTarget = { names: readonly string[]; prefix?: undefined } | { prefix: string; names?: undefined };

const lease_query = { only: "leases", details: "true" };
const pages_max = 50;
const leases_shown_max = 3;
const names_shown_max = 6;
const interval_ms = 2000;

/** The deleted values that have tied ones. */
async function findLeases({ names, prefix }: DeletionTarget, signal: AbortSignal) {
  const leases: ListedValue[] = [];
  const wanted = new Set(names);
  let left = sortedNames(wanted);
  let after: string | undefined;
  let [bytes, is_whole] = [0, names?.length === 0];
  for (let pages = 0; pages < pages_max && !is_whole; pages += 1) {
    if (names) {
      const page = await readFirstNames(left, lease_query, signal);
      const covered = new Set(left.slice(0, page.covered));
      leases.push(...page.values.filter(({ name }) => covered.has(name)));
      left = left.slice(page.covered);
      [bytes, is_whole] = [bytes + page.bytes, left.length === 0];
    } else {
      const page = await readPage({ ...lease_query, prefix, after, limit: 1000, keys_only: "true" }, signal);
      leases.push(...page.values);
      after = page.next;
      [bytes, is_whole] = [bytes + page.bytes, after === undefined];
    }
  }
  return { leases, bytes, is_whole };
}

async function readEnds(deleted: DeletionTarget, signal: AbortSignal) {
  const { leases, bytes, is_whole } = await findLeases(deleted, signal);
  const read = async (lease: ListedValue) => ({ lease, tied: await readTied(lease.name, names_shown_max, signal) });
  const shown = await Promise.all(leases.slice(0, leases_shown_max).map(read));
  return {
    shown,
    is_whole,
    counts: new Map(leases.map(({ name, tied = 0 }) => [name, tied])),
    lease_count: leases.length,
    total: leases.reduce((sum, { tied = 0 }) => sum + tied, 0),
    bytes: shown.reduce((sum, { tied }) => sum + tied.bytes, bytes),
  };
}

type Ends = Awaited<ReturnType<typeof readEnds>>;

function hasMore(now: Ends, seen: Ends | undefined): boolean {
  if ([...now.counts].some(([lease, tied]) => tied > (seen?.counts.get(lease) ?? 0))) return true;
  return now.shown.some(({ lease, tied }) => {
    const before = seen?.shown.find((each) => each.lease.name === lease.name)?.tied;
    return before?.is_all && tied.values.some(({ name }) => !before.values.some((value) => value.name === name));
  });
}

/**
 * A lease keeps its index when a value is tied to it, so no condition of a deletion notices that.
 * Give `key` and `seen` to EndsWith, and call check() before the deletion: it throws if more would end than was shown.
 */
export function useTiedCheck(deleted: DeletionTarget) {
  const seen = useRef<Ends | "unlisted">(undefined);
  const [key, setKey] = useState(0);
  const check = async (signal = new AbortController().signal) => {
    const shown = seen.current;
    if (shown === "unlisted" || !hasMore(await readEnds(deleted, signal), shown)) return;
    setKey((old) => old + 1);
    throw new Error("More values have been tied to a lease meanwhile, and would end with it. Check the list. Nothing was deleted.");
  };
  return { key, seen, check };
}

function TiedNames({ lease, tied }: { lease: ListedValue; tied: TiedValues }) {
  const rest = restText(lease.tied ?? 0, tied);
  return (
    <ul class="names">
      {tied.values.map(({ name }) => (
        <li key={name} class="mono cut" title={visibleName(name)}>
          {visibleName(name)}
        </li>
      ))}
      {rest && <li>{rest}</li>}
    </ul>
  );
}

/** It stays current while it is shown. `onShown`: it has said what it can, so the deletion may go ahead. */
export function EndsWith(props: DeletionTarget & { onShown?(): void; seen?: ReturnType<typeof useTiedCheck>["seen"] }) {
  const { names, prefix, onShown, seen } = props;
  const { result, error } = usePolled(JSON.stringify(names ?? prefix), interval_ms, (signal) => readEnds(props, signal));
  if (seen) seen.current = error === undefined ? result : "unlisted";
  const is_shown = result !== undefined || error !== undefined;
  useEffect(() => void (is_shown && onShown?.()), [is_shown]);
  const them = names?.length === 1 ? "it" : "them";
  if (error !== undefined) {
    const reason = hasStatus(error, 403) ? `Your ${credentialWord()} can't list them.` : `Listing them failed: ${problemText(error)}`;
    return <p class="warn ends-with">Any values that are tied to {them} are deleted, too. {reason}</p>;
  }
  if (!result) return <p class="note ends-with">Looking for tied values…</p>;
  const { shown, total, lease_count, is_whole } = result;
  if (total === 0 && is_whole) return <p class="note ends-with">No other values are tied to {them}.</p>;
  return (
    <div class="ends-with">
      <p class="warn" role="status">
        {total > 0 && names && `This also deletes ${counted(total, "tied value")}. `}
        {total > 0 && !names && `Its leases end ${counted(total, "tied value")}. Those outside this folder aren't in its export. `}
        {!is_whole && "There are too many values to check them all: more may be tied to them."}
      </p>
      {shown.map((each) => (
        <div key={each.lease.name}>
          {them === "them" && <p class="note cut">Tied to {visibleName(each.lease.name)}:</p>}
          <TiedNames {...each} />
        </div>
      ))}
      {lease_count > shown.length && <p class="note">and those of {counted(lease_count - shown.length, "more lease")}</p>}
    </div>
  );
}
