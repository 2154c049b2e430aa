// What a write does with the expiry and the lease of a value. A TTL is only ever sent as somebody typed it: the
// deadline that this page knows may have been renewed since.
import { hasStatus } from "cairn-client/error";
import { withQuery, type SetOptions } from "cairn-client/requests";
import { expiryOf, type Expiry } from "cairn-client/values";
import { cairn } from "../connection/connection";

/** What somebody has entered in the editor. */
export interface ExpiryInput {
  /** The new TTL; empty if none was entered. */
  ttl: string;
  /** The value loses the TTL and the lease that it has. */
  drops_expiry: boolean;
}

export const no_input: ExpiryInput = { ttl: "", drops_expiry: false };

/** Returns the options for a write that replaces `before`, or that creates the value if `before` is null. Pure. */
export function expiryOptions(before: Expiry | null, { ttl, drops_expiry }: ExpiryInput): SetOptions {
  // Keep the expiry even if the value seems permanent: a program can add a TTL without changing the index.
  if (before && !ttl && !drops_expiry) return { keepExpiry: true };
  return { ttl: ttl || undefined, lease: drops_expiry ? undefined : before?.lease };
}

export function isPermanent({ expire, lease }: Expiry): boolean {
  return expire === undefined && lease === undefined;
}

/** Returns the last expiry of a deleted value, or null if unknown. Versions have no TTLs, so it reads an earlier list. */
export async function lastExpiry(name: string): Promise<Expiry | null> {
  try {
    const [deletion, last] = (await cairn.history(name)).versions;
    if (deletion?.value !== null || !last) return null;
    // Right before it expires, a value is in no list any more.
    const at_index = deletion.expired || last.lease ? last.index : deletion.index - 1;
    const path = withQuery("/v1/values", { prefix: name, limit: 1, at_index });
    const { values } = (await cairn.request({ method: "GET", path })) as { values: (Expiry & { name: string })[] };
    const found = values[0]?.name === name ? expiryOf(values[0]) : null;
    return found && deletion.expired && isPermanent(found) ? null : found;
  } catch {
    // The caller asks the person instead.
    return null;
  }
}

/** Whether the value was permanent at the first of these indexes that the history still has. */
export async function wasPermanent(name: string, indexes: readonly number[]): Promise<boolean> {
  for (const at of indexes) {
    try {
      const past = await cairn.get(name, { at });
      return past !== null && isPermanent(past);
    } catch (error) {
      if (!hasStatus(error, 410)) throw error;
    }
  }
  return false;
}
