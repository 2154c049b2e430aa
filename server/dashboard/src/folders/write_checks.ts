// Finds out, with reads only, whether transactions would exceed a quota. A forecast that is unsure refuses nothing.
import { CairnError } from "cairn-client/error";
import { decodeValue } from "cairn-client/values";
import { sizeText, visibleName } from "../base/bytes";
import type { Cluster } from "../connection/api";
import { serverNow } from "../connection/clock";
import { cairn } from "../connection/connection";
import { readableRoots, readPage } from "../connection/lease_reads";
import { mayAdminister } from "../connection/rights";
import { session, storeName } from "../connection/session";
import { storedBytes } from "./import_plan";
import { limitsOf, storeUsage } from "./limits";
import type { Footprint } from "./transactions";

/** A value with no more time left may expire during the writes. */
const short_ttl_ms = 60_000;
const pages_max = 200;

/** The space that a quota leaves for the names with a prefix. */
export interface Capacity {
  prefix: string;
  owner: string;
  /** Negative if the data exceeds the quota. */
  free_bytes: number;
  /** The size of the values that may end meanwhile. */
  temporary_bytes: number;
}

const expiresSoon = (expire_ms = Infinity) => expire_ms <= serverNow() + short_ttl_ms;

/** Counts the readable values that expire soon or have a lease, until it has `enough_bytes`. */
async function readTemporaryBytes(prefix: string, enough_bytes: number, signal: AbortSignal): Promise<number> {
  let [bytes, pages] = [0, 0];
  for (const root of prefix ? [prefix] : readableRoots()) {
    let after: string | undefined;
    do {
      if (bytes >= enough_bytes || (pages += 1) > pages_max) return Infinity;
      const page = await readPage({ prefix: root, only: "expiring,tied", limit: 1000, after }, signal);
      for (const value of page.values) {
        if (value.lease || expiresSoon(Date.parse(value.expire ?? ""))) bytes += storedBytes(value.name, decodeValue(value) ?? "", value.lease);
      }
      after = page.next;
    } while (after !== undefined);
  }
  return bytes;
}

/** Returns the quotas that can be read, and may be too small for `needed_bytes`. */
export async function readCapacities(needed_bytes: number, signal: AbortSignal): Promise<Capacity[]> {
  const capacities: Capacity[] = [];
  const add = async (prefix: string, owner: string, readFree: () => Promise<number>) => {
    try {
      const missing_bytes = needed_bytes - (await readFree());
      if (missing_bytes <= 0) return;
      const temporary_bytes = await readTemporaryBytes(prefix, missing_bytes, signal);
      // Values may have ended since the first reading.
      capacities.push({ prefix, owner, temporary_bytes, free_bytes: await readFree() });
    } catch (error) {
      // The cluster still enforces a quota that the page can't read.
      if (!(error instanceof CairnError)) throw error;
    }
  };
  await add("", "the store", async () => {
    const usage = storeUsage((await cairn.request({ method: "GET", path: "/v1/cluster" }, { signal })) as Cluster);
    return usage?.maxBytes ? usage.maxBytes - usage.bytes : Infinity;
  });
  const own = session.get().session;
  // A token's quota doesn't apply in the other stores that it administers.
  for (const { prefix, max_bytes } of limitsOf(own && (own.store ?? "default") === storeName() ? [own] : [])) {
    await add(prefix, `your token's limit for ${visibleName(prefix) || "all names"}`, async () => max_bytes - (await cairn.usage(prefix, { signal })).bytes);
  }
  if (own?.store || !mayAdminister(own?.grants ?? null)) return capacities;
  await add("", "the cluster", async () => {
    const stores = await cairn.listStores({ signal });
    // That store has no quota, so it shows the cluster's limit.
    return stores.reduce((free, { bytes }) => free - bytes, stores.find(({ name }) => name === "default")?.maxBytes ?? Infinity);
  });
  return capacities;
}

/** Says which quota a transaction would certainly exceed; empty: none. `subject` begins the sentence. */
export function shortageOf(subject: string, batches: readonly Footprint[][], capacities: readonly Capacity[]): string {
  for (const { prefix, owner, free_bytes, temporary_bytes } of capacities) {
    let [total, peak] = [0, -Infinity];
    for (const batch of batches) {
      const counted = batch.filter(({ name }) => name.startsWith(prefix));
      const growth = counted.reduce((sum, { old_bytes, new_bytes, expire_ms }) => sum + (expiresSoon(expire_ms) ? 0 : new_bytes) - old_bytes, 0);
      total += growth;
      // Other transactions pass even beyond the limit.
      if (growth > 0) peak = Math.max(peak, total);
    }
    if (peak > free_bytes + temporary_bytes) return `${subject} needs ${sizeText(peak - Math.min(0, free_bytes))}, but ${owner} has room for ${sizeText(Math.max(0, free_bytes))}.`;
  }
  return "";
}
