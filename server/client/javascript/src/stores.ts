// The requests that manage stores (/v1/stores). Pure functions.
import { jsonRequest, withQuery, type Request } from "./requests.js";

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
}

export interface StoreSettings {
  /** The quota; null: the store has none. */
  maxBytes?: number | null;
}

export function storeOf(answer: unknown): StoreInfo {
  const { name, leader, values, bytes, max_bytes, damaged_on, full } = answer as StoreInfo & { max_bytes?: number; damaged_on?: number[] };
  return { name, leader, values, bytes, maxBytes: max_bytes, ...(damaged_on && { damagedOn: damaged_on }), ...(full && { full }) };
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
