// What a write does with the expiry and the lease of a value. A TTL is only ever sent as somebody typed it: the
// deadline that this page knows may have been renewed since.
import { hasStatus } from "cairn-client/error";
import { withQuery, type SetOptions } from "cairn-client/requests";
import { expiryOf, type Expiry } from "cairn-client/values";
import { cairn } from "../connection/connection";

/** What somebody has entered in the editor. */
export interface ExpiryInput {
  /** Empty: no new one. */
  ttl: string;
  /** The value loses the TTL and the lease that it has. */
  drops_expiry: boolean;
}

export const no_input: ExpiryInput = { ttl: "", drops_expiry: false };

/** For a write that replaces `before`; null: it creates the value. Pure. */
export function expiryOptions(before: Expiry | null, { ttl, drops_expiry }: ExpiryInput): SetOptions {
  // Also if it seems permanent: a program can add a TTL without changing the index.
  if (before && !ttl && !drops_expiry) return { keepExpiry: true };
  return { ttl: ttl || undefined, lease: drops_expiry ? undefined : before?.lease };
}

export function isPermanent({ expire, lease }: Expiry): boolean {
  return expire === undefined && lease === undefined;
}

/** What a deleted value had last; null: the nodes don't know any more. The history has no TTLs, but earlier lists do. */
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
      // Older nodes can't read the past.
      if (!hasStatus(error, 400, 410)) throw error;
    }
  }
  return false;
}
