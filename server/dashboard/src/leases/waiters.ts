// How many clients wait for each lock. Waiting causes no event, so the counts are polled.
import { binaryOf } from "cairn-client/names";
import { withQuery } from "cairn-client/requests";
import { cairn } from "../connection/connection";
import { header_bytes } from "../connection/lease_reads";

export interface Waiters {
  /** By name. A missing name has no waiters, or their number is unknown. */
  counts: ReadonlyMap<string, number>;
  /** About what it took to load. */
  bytes: number;
}

interface WaitersPage {
  waiters: { name: string; count: number }[];
  next?: string;
}

/** The names with the prefix, after `after` and at least up to `last`. */
interface NameRange {
  prefix: string;
  after?: string;
  /** Missing: up to the end. */
  last?: string;
}

const pages_max = 10;

/** Never throws: the list itself reports a failed node or a missing right. */
export async function readWaiters({ prefix, after, last }: NameRange, signal: AbortSignal): Promise<Waiters> {
  const counts = new Map<string, number>();
  let bytes = 0;
  try {
    for (let pages = 0; pages < pages_max; pages += 1) {
      const path = withQuery("/v1/waiters", { prefix, after });
      const page = (await cairn.request({ method: "GET", path }, { signal, timeout: "2s" })) as WaitersPage;
      bytes += header_bytes + JSON.stringify(page).length;
      for (const each of page.waiters) counts.set(each.name, each.count);
      after = page.next;
      if (after === undefined || (last !== undefined && binaryOf(after) >= binaryOf(last))) break;
    }
  } catch {
    bytes += header_bytes;
  }
  return { counts, bytes };
}
