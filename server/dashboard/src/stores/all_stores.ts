// The list of all stores, kept current for the cluster's administrators.
import { withQuery } from "cairn-client/requests";
import { storeOf, type StoreInfo } from "cairn-client/stores";
import { Store } from "../base/store";
import { problemText } from "../connection/api";
import { ageMs } from "../connection/clock";
import { cairn, connection } from "../connection/connection";
import { mayAdminister } from "../connection/rights";
import { session } from "../connection/session";

interface StoreAges {
  /** The age of its newest confirmed backup; null: it has none. Missing if the node doesn't know. */
  backup_age_seconds?: number | null;
  /** How far its history reaches back, if that is short for lack of disk space. */
  short_history_seconds?: number;
}

export type ListedStore = StoreInfo & StoreAges;

/** Such as "suspended" or "moved to HOST"; empty if the store serves clients. */
export function suspensionText({ suspended, move }: StoreInfo): string {
  if (!suspended) return "";
  if (!move || move.stage === "arrived") return "suspended";
  if (move.stage === "unknown") return "suspended, may have moved";
  const direction = { leaving: "moving to", left: "moved to", arriving: "moving here from" }[move.stage];
  return `${direction} ${move.endpoint || "another cluster"}`;
}

export interface StoreList {
  stores: ListedStore[];
  /** 0: nothing is loaded yet. */
  at_ms: number;
  problem: string;
}

export const all_stores = new Store<StoreList>({ stores: [], at_ms: 0, problem: "" });

// A long list is read less often, but within the minute for which a store reports a refused write.
const interval_ms_min = 10_000;
const interval_ms_max = 50_000;
const interval_ms_per_store = 250;

let requested_at_ms = 0;
let request_count = 0;

async function readStores(): Promise<ListedStore[]> {
  const consistency = connection.get().cluster?.ready === false ? "local" : undefined;
  const { stores } = (await cairn.request({ method: "GET", path: withQuery("/v1/stores", { consistency }) })) as { stores: StoreAges[] };
  return stores.map((store) => ({ ...store, ...storeOf(store) }));
}

export async function loadStores(): Promise<void> {
  requested_at_ms = Date.now();
  const own = ++request_count;
  const change = await readStores().then(
    (stores) => ({ stores, at_ms: Date.now(), problem: "" }),
    (error: unknown) => ({ problem: problemText(error) }),
  );
  if (own === request_count || all_stores.get().at_ms === 0) all_stores.update(change);
}

/** Follows the polls of the cluster, so a hidden page reads nothing. Returns the function that stops it. */
export function startStorePolling(): () => void {
  let was_suspended: boolean | undefined;
  return connection.subscribe(() => {
    const { status, has_stores, cluster } = connection.get();
    const { grants = null, store } = session.get().session ?? {};
    if (status !== "connected" || !has_stores || store || !mayAdminister(grants)) return;
    const interval_ms = Math.min(interval_ms_max, Math.max(interval_ms_min, all_stores.get().stores.length * interval_ms_per_store));
    if (ageMs(requested_at_ms) >= interval_ms || cluster?.suspended !== was_suspended) void loadStores();
    was_suspended = cluster?.suspended;
  });
}
