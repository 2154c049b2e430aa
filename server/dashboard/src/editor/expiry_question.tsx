// Asks how long a deleted value should last when it is created again, if its old expiry has passed or is unknown.
import { useState } from "preact/hooks";
import type { SetOptions } from "cairn-client/requests";
import type { Expiry } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { Dialog } from "../parts/dialog";

export interface AskedExpiry {
  /** What the value had; null: unknown. */
  had: Expiry | null;
  /** Its lease, if that still exists. */
  lease: string | undefined;
  /** As typed in the editor. */
  ttl: string;
  /** Null: nothing is written. */
  answer(options: SetOptions | null): void;
}

function reasonText({ had, lease }: AskedExpiry): string {
  if (!had) return "This value may have had a TTL or a lease before it was deleted.";
  if (!had.lease) return "This value had a TTL, which has run out.";
  const tied = `This value ${had.expire ? "had a TTL and " : ""}was tied to the lease ${visibleName(had.lease)}`;
  return lease ? `${tied}.` : `${tied}, which no longer exists.`;
}

export function ExpiryQuestion(asked: AskedExpiry) {
  const { lease, answer } = asked;
  const [ttl, setTtl] = useState(asked.ttl);
  const [is_tied, setTied] = useState(lease !== undefined);
  const ends = ttl !== "" || is_tied;
  return (
    <Dialog title="When should this value expire?" onClose={() => answer(null)}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (ends) answer({ ttl: ttl || undefined, lease: is_tied ? lease : undefined });
        }}
      >
        <p>{reasonText(asked)}</p>
        <div class="bar expiry">
          <label>
            TTL{" "}
            <input class="short" placeholder="e.g. 30s" value={ttl} onInput={(event) => setTtl(event.currentTarget.value)} />
          </label>
          {lease !== undefined && (
            <label class="check">
              <input type="checkbox" checked={is_tied} onChange={() => setTied(!is_tied)} /> Tie it to {visibleName(lease)}
            </label>
          )}
        </div>
        <footer class="dialog-foot">
          <button type="button" class="danger" onClick={() => answer({})}>
            Make permanent
          </button>
          <button type="button" onClick={() => answer(null)}>
            Cancel
          </button>
          <button type="submit" class="primary" disabled={!ends}>
            Restore
          </button>
        </footer>
      </form>
    </Dialog>
  );
}
