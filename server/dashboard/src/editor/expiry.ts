// What an edit does with the expiry and the lease of a value. A TTL is only ever sent as somebody typed it: the
// deadline that this page knows may have been renewed since.
import type { SetOptions } from "cairn-client/requests";
import type { Expiry } from "cairn-client/values";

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

/** Without this, a value that is created with a TTL or a lease would be a lock. */
export function asSetting(options: SetOptions): SetOptions {
  return options.create && (options.ttl || options.lease) ? { ...options, lock: false } : options;
}
