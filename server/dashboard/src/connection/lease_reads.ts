// Reads lists of expiring and tied values. Renewals and new ties of a lease aren't in any stream, so they are polled.
import { pause } from "cairn-client/attempt";
import { binaryOf, nameOf } from "cairn-client/names";
import { withQuery } from "cairn-client/requests";
import type { Expiry, JsonBytes } from "cairn-client/values";
import { useEffect, useState } from "preact/hooks";
import { Allowance } from "../base/allowance";
import { cairn, connection } from "./connection";
import { mayRead, mayReadName, readablePrefixes } from "./rights";
import { session } from "./session";

/** A value in a list. The members after `index` need `details`. */
export interface ListedValue extends JsonBytes, Expiry {
  name: string;
  index: number;
  lock?: boolean;
  time?: string;
  by?: string;
  comment?: string;
  create_index?: number;
  version?: number;
  tied?: number;
}

export interface Page {
  values: ListedValue[];
  /** Only a request with `delimiter` gets folders. */
  folders?: string[];
  next?: string;
  /** With `at`: the index that the moment stands for. */
  index?: number;
  /** With `at`: the index that the moment can also mean, if a jump of the clock leaves it in doubt. */
  other_index?: number;
  /** About what it took to load. */
  bytes: number;
}

export type Query = Record<string, string | number | undefined>;

/** About the size of the headers of a request and its response. */
export const header_bytes = 600;
const name_bytes_max = 4096;

/** Without a quorum, it is what the node in use has. */
export async function readPage(query: Query, signal?: AbortSignal): Promise<Page> {
  const consistency = connection.get().cluster?.ready ? undefined : "local";
  const path = withQuery("/v1/values", { ...query, consistency });
  const page = (await cairn.request({ method: "GET", path }, { signal, timeout: "5s" })) as Omit<Page, "bytes">;
  return { ...page, bytes: header_bytes + JSON.stringify(page).length };
}

/** The prefixes that the token can read. */
export function readableRoots(): string[] {
  return readablePrefixes(session.get().session?.grants ?? null);
}

/** Whether the session can read this name, but no list that has it. */
export function isUnlisted(name: string): boolean {
  const grants = session.get().session?.grants ?? null;
  return mayReadName(grants, name) && !mayRead(grants, name);
}

/** In the order of the nodes. */
export function sortedNames(names: Iterable<string>): string[] {
  return Array.from(names, binaryOf).sort().map(nameOf);
}

/** An `after` with which a page starts at this name. */
function justBefore(name: string): string {
  const bytes = binaryOf(name);
  const last = bytes.charCodeAt(bytes.length - 1);
  const tail = last === 0 ? "" : `${String.fromCharCode(last - 1)}${"\xff".repeat(4)}`;
  return nameOf((bytes.slice(0, -1) + tail).slice(0, name_bytes_max));
}

/** One page, without contents, that answers for the first `covered` of these sorted names: at least one. */
export async function readFirstNames(
  names: readonly string[],
  query: Query,
  signal?: AbortSignal,
): Promise<Page & { covered: number }> {
  const [first = ""] = names;
  const root = readableRoots().find((prefix) => first.startsWith(prefix)) ?? first;
  const near = names.slice(0, 1000).filter((name) => name.startsWith(root));
  const range = near.length === 1 ? { prefix: first } : { prefix: root, after: justBefore(first) };
  const page = await readPage({ ...query, ...range, keys_only: "true", limit: near.length }, signal);
  const end = page.next === undefined ? null : binaryOf(page.next);
  return { ...page, covered: Math.max(1, near.filter((name) => end === null || binaryOf(name) <= end).length) };
}

/** So much of a Pace's allowance can be spent at once. */
const burst_ms = 300_000;
const ms_per_hour = 3_600_000;

/** Paces polling: quick at first, and then within an allowance, however large the responses are. */
export class Pace {
  private readonly allowance: Allowance;

  constructor(bytes_per_hour: number) {
    const bytes_per_ms = bytes_per_hour / ms_per_hour;
    this.allowance = new Allowance(bytes_per_ms * 1000, bytes_per_ms * burst_ms, Infinity);
  }

  /** How long to wait after loading so much. */
  waitAfter(bytes: number, least_ms: number): number {
    this.allowance.spend(bytes);
    return Math.max(least_ms, this.allowance.wait_ms);
  }
}

const hidden_pause_ms = 500;
export const retry_after_ms = 2000;

/** Until the signal aborts, and only while the page is visible. `step` returns how long to wait, and never throws. */
export async function repeat(signal: AbortSignal, step: () => Promise<number>): Promise<void> {
  while (!signal.aborted) {
    const wait_ms = document.hidden ? hidden_pause_ms : await step();
    // It only fails by the signal.
    await pause(wait_ms, signal).catch(() => {});
  }
}

export interface PollState<T> {
  /** The last one; undefined: there was none yet. */
  result?: T;
  /** Of the last attempt. */
  error?: unknown;
}

/** Reads again and again, from the start whenever `key` changes. */
export function usePolled<T extends { bytes: number }>(
  key: string,
  interval_ms: number,
  read: (signal: AbortSignal) => Promise<T>,
): PollState<T> {
  const [state, setState] = useState<PollState<T> & { key?: string }>({});
  useEffect(() => {
    const left = new AbortController();
    const pace = new Pace(500_000);
    let result: T | undefined;
    void repeat(left.signal, async () => {
      let error: unknown;
      try {
        result = await read(left.signal);
      } catch (thrown) {
        error = thrown;
      }
      if (!left.signal.aborted) setState({ key, result, error });
      return pace.waitAfter(result?.bytes ?? header_bytes, error === undefined ? interval_ms : retry_after_ms);
    });
    return () => left.abort();
  }, [key]);
  return state.key === key ? state : {};
}

/** With details; `found` is missing if there is no such value. */
export async function readDetails(
  name: string,
  query: Query,
  signal: AbortSignal,
): Promise<{ found?: ListedValue; bytes: number }> {
  const { values, bytes } = await readPage({ ...query, prefix: name, limit: 1, details: "true" }, signal);
  return { found: values.find((value) => value.name === name), bytes };
}
