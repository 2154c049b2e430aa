// How full the store is, and the limits of tokens for a folder. Pure.
import type { Usage } from "cairn-client/client";
import type { Cluster } from "../connection/api";
import type { Grant } from "../connection/rights";

/** The same as for the alert CairnStoreAlmostFull. */
export const nearly_full_share = 0.8;

/** Null: the node hasn't reported it. */
export function storeUsage(cluster: Cluster | null): Usage | null {
  const usage = cluster?.usage as { values: number; bytes: number; max_bytes?: number } | undefined;
  return usage ? { values: usage.values, bytes: usage.bytes, maxBytes: usage.max_bytes } : null;
}

/** Rounded down, so that only what is full says 100%. */
export function percentText(share: number): string {
  return share > 0 && share < 0.01 ? "<1%" : `${Math.floor(share * 100)}%`;
}

export interface Limit {
  /** All names that start with it count. */
  prefix: string;
  max_bytes: number;
  /** Name of the token that it stops. */
  token: string;
}

export function limitsOf(tokens: readonly { name: string; grants: readonly Grant[] }[]): Limit[] {
  return tokens.flatMap(({ name, grants }) =>
    grants.flatMap(({ prefix = "", max_bytes }) => (max_bytes ? [{ prefix, max_bytes, token: name }] : [])),
  );
}

/** Of the limits that include the folder, the one with the longest prefix, and of those the smallest. */
export function closestLimit(limits: readonly Limit[], folder: string): Limit | undefined {
  return limits
    .filter(({ prefix }) => folder.startsWith(prefix))
    .sort((a, b) => b.prefix.length - a.prefix.length || a.max_bytes - b.max_bytes)[0];
}
