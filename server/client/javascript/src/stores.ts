// The requests that manage stores (/v1/stores). Pure functions.
import { jsonRequest, withQuery, type Request } from "./requests.js";

/** The progress of `cairn store move`, as this cluster has recorded it. */
export interface StoreMove {
  /** The source is `leaving`, then `left`. The copy is `arriving`, then `arrived`. Only `arrived` serves clients. */
  stage: "leaving" | "left" | "arriving" | "arrived" | "unknown";
  /** Id of the move, which both clusters record. */
  id: string;
  /** Id of the other cluster. */
  cluster: string;
  /** A node of the other cluster; empty if unknown. */
  endpoint: string;
}

export interface StoreInfo {
  name: string;
  /** Id of the node that leads the store; 0: none does. */
  leader: number;
  values: number;
  bytes: number;
  /** Its quota, or else the cluster's limit. */
  maxBytes?: number;
  /** Ids of the nodes whose copy of the store is damaged, if any. */
  damagedOn?: number[];
  /** True if it refused a write for lack of space in the last minute, and has gained none since. */
  full?: boolean;
  /** True if the store is suspended. Calls then fail with the reason `store_suspended`, and streams wait. */
  suspended?: boolean;
  move?: StoreMove;
}

export interface StoreSettings {
  /** The quota; null: the store has none. */
  maxBytes?: number | null;
}

type WireStore = StoreInfo & { max_bytes?: number; damaged_on?: number[] };

export function storeOf(answer: unknown): StoreInfo {
  const { name, leader, values, bytes, max_bytes, damaged_on, full, suspended, move } = answer as WireStore;
  return {
    name,
    leader,
    values,
    bytes,
    maxBytes: max_bytes,
    ...(damaged_on && { damagedOn: damaged_on }),
    ...(full && { full }),
    ...(suspended && { suspended }),
    ...(move && { move }),
  };
}

export function createStoreRequest(name: string, maxBytes?: number | null): Request {
  return jsonRequest("POST", "/v1/stores", { name, max_bytes: maxBytes ?? undefined });
}

export function updateStoreRequest(name: string, maxBytes: number | null): Request {
  return jsonRequest("PATCH", `/v1/stores/${name}`, { max_bytes: maxBytes });
}

export function deleteStoreRequest(name: string, force = false): Request {
  return { method: "DELETE", path: withQuery(`/v1/stores/${name}`, { force: force ? "true" : undefined }) };
}
