// The cluster API (server/docs/cluster-api.md) and texts for errors. The API for values is in the client.
import { ArgumentError } from "cairn-client/arguments";
import { CairnError } from "cairn-client/error";
import { jsonRequest, type Request } from "cairn-client/requests";
import { withLocalTimes } from "../base/moments";
import type { Grant } from "./rights";

/** Something that is wrong with a node, in its own words. */
export interface Problem {
  kind: string;
  detail: string;
  /** Present exactly if an operator must act. */
  advice?: string;
}

export interface Member {
  id: number;
  raft: string;
  /** HOST:PORT of a node with plain HTTP, https://HOST:PORT of one with TLS: see memberBase(). */
  http?: string;
  /** Of its data directory. */
  disk_id?: string;
  role: "voter" | "learner";
  state: string;
  match_index?: number;
  lag?: number;
  last_contact_ms?: number;
  rtt_ms?: number;
  /** What it sends arrives at the answering node. */
  hears?: boolean;
  /** What the answering node sends arrives there; left out while nobody can tell. */
  reaches?: boolean;
  /** As it last reported them, with a generic `detail`. Missing if it is silent. */
  problems?: Problem[];
  [other: string]: unknown;
}

export interface Cluster {
  cluster_id: string;
  cluster_name?: string;
  /** Identifies the store's data in the confirmation of a backup. */
  founding_id?: string;
  max_value_bytes?: number;
  /** Of one transaction. */
  max_operations: number;
  /** The leader, term, indexes and usage are those of this store. Missing: the default store. */
  store?: string;
  node: number;
  state: string;
  leader: number;
  term: number;
  commit_index: number;
  applied_index: number;
  last_index: number;
  /** In this page's state, it means that the node serves current values: see isNodeReady(). */
  ready: boolean;
  not_ready_reason?: string;
  /** The answering node's own. */
  problems?: Problem[];
  /** The store serves no clients. */
  suspended?: boolean;
  leader_since?: string;
  started_at?: string;
  started_by?: "systemd" | "kubernetes" | "container" | "deploy/up" | "other";
  systemd_unit?: string;
  version?: string;
  cluster_version: number;
  /** It is there until the cluster has the version of this node. */
  upgrade?: { next_version: number; finishes_at?: string; older_members: number[]; silent_members: number[] };
  snapshot_index?: number;
  disk_ms?: number;
  members: Member[];
  /** Ids of former members, which aren't used again. */
  removed: number[];
  [other: string]: unknown;
}

/** An access token as the list has it, without its secret. */
export interface Token {
  id: string;
  name: string;
  grants: Grant[];
  /** Client certificates with this common name have its rights. */
  certificate?: string;
  /** With `claims`, the token has no secret, and applies to the identities of this issuer that have them all. */
  issuer?: string;
  claims?: Record<string, string>;
  /** It is a person's sign-in, which has the rights of the tokens with the ids in `matches`. */
  signed_in?: boolean;
  matches?: string[];
  /** The number of its updates. Missing: 0. */
  revision?: number;
  expire?: string;
}

export interface TokenChange {
  grants?: Grant[];
  /** Null: the token no longer expires. */
  ttl?: string | null;
}

/** A token that was just created: the only response with its secret. A token that is bound to claims has none. */
export interface NewToken extends Token {
  token?: string;
}

/** The error message for a failed request. */
export function problemText(error: unknown): string {
  if (error instanceof ArgumentError) return error.message;
  const status = error instanceof CairnError ? error.status : null;
  const is_open = error instanceof CairnError && error.outcome === "unknown";
  if (status === 401) return `You are signed out. Sign in, then ${is_open ? "check whether the change was applied" : "try again"}.`;
  // fetch() throws these two where no answer came; a frame's (reach.ts) has its own TypeError.
  const unanswered = status === 0 || error instanceof DOMException || (error as Error | null)?.name === "TypeError";
  if (unanswered) return "The node did not respond. If this was a change, check whether it was applied.";
  if (is_open) return `${error.message} Check whether the change was applied.`;
  // Other errors can contain names, which must stay as they are.
  if (error instanceof CairnError && (status === 400 || status === 410)) return withLocalTimes(error.message);
  return error instanceof Error ? error.message : String(error);
}

/** The URL of a member that gives this HTTP address. */
export function memberBase(http: string): string {
  return http.includes("://") ? http : `http://${http}`;
}

export function leaderRequest(id: number): Request {
  return jsonRequest("POST", "/v1/cluster/leader", { id });
}

/** The id as its digits: a number of JavaScript would round long ones. */
export function addMemberRequest(id: string, raft: string, learner: boolean): Request {
  const body = `{"id":${id},"raft":${JSON.stringify(raft)}${learner ? ',"learner":true' : ""}}`;
  return { method: "POST", path: "/v1/cluster/members", headers: { "Content-Type": "application/json" }, body };
}

export function removeMemberRequest(id: number): Request {
  return { method: "DELETE", path: `/v1/cluster/members/${id}` };
}

export function snapshotRequest(): Request {
  return { method: "POST", path: "/v1/cluster/snapshot" };
}

/** `age_ms` is the time since the download began. */
export function confirmBackupRequest(founding_id: string, age_ms: number): Request {
  return jsonRequest("POST", "/v1/cluster/backup/confirm", { ages_ms: { [founding_id]: Math.round(age_ms) } });
}

export function tokensRequest(): Request {
  return { method: "GET", path: "/v1/tokens" };
}

/** `ttl` empty: the token doesn't expire. */
export function createTokenRequest(name: string, grants: Grant[], ttl: string, holder: Pick<Token, "certificate" | "issuer" | "claims"> = {}): Request {
  return jsonRequest("POST", "/v1/tokens", { name, grants, ...(ttl ? { ttl } : {}), ...holder });
}

/** The request fails with 412 if the token has changed since it was read. */
export function updateTokenRequest({ id, revision = 0 }: Token, change: TokenChange): Request {
  return jsonRequest("PATCH", `/v1/tokens/${encodeURIComponent(id)}`, { ...change, prev_revision: revision });
}

export function revokeTokenRequest(id: string): Request {
  return { method: "DELETE", path: `/v1/tokens/${encodeURIComponent(id)}` };
}
