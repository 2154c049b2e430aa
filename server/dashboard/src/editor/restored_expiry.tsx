// Says what restoring a version does to the value's TTL and lease, which a difference of the texts doesn't show.
import { expiryOf, type Expiry, type Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { Countdown } from "../parts/countdown";
import type { ReadState } from "../parts/use_read";
import { expired_text } from "./revival";

interface Props {
  /** What readPast() returns for the version. */
  past: ReadState<Expiry | "expired" | null>;
  live: Value | null;
}

/** With `name` and `index`, the countdown follows renewals. */
function Ending({ expire, lease, name, index }: Expiry & { name?: string; index?: number }) {
  const tied = lease && `is tied to the lease ${visibleName(lease)}`;
  if (!expire) return <>{tied || "never expires"}</>;
  return (
    <>
      expires in <Countdown expire={expire} name={name} index={index} />
      {tied && ` and ${tied}`}
    </>
  );
}

const ends = (value: Expiry | null) => Boolean(value?.expire || value?.lease);

export function RestoredExpiry({ past: { result, error, again }, live }: Props) {
  if (error !== undefined) {
    return (
      <p class="bad">
        The expiry of this version could not be read. {problemText(error)}{" "}
        <button type="button" onClick={again}>
          Retry
        </button>
      </p>
    );
  }
  if (result === undefined) return null;
  if (result === "expired" || (result?.expire && Date.parse(result.expire) <= serverNow())) {
    return <p class="note">{expired_text}</p>;
  }
  if (!ends(result) && !ends(live)) return null;
  return (
    <p class="warn">
      {live && <>The current value <Ending {...live} />. </>}
      If you restore this version, it {result ? <Ending {...expiryOf(result)} /> : "keeps that expiry"}.
    </p>
  );
}
