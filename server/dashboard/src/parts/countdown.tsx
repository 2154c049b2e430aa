// How long something still has, by the cluster's clock. It has a timer of its own: nothing else is drawn again for it.
import { countdown } from "../base/format";
import { useNow } from "../base/store";
import { serverNow } from "../connection/clock";
import { useDeadline, type Deadline } from "../connection/renewals";

interface Props {
  expire: string;
  /** Of the value that expires. With it, the countdown follows renewals. */
  name?: string;
  index?: number;
}

/** `is_final`: nothing can have renewed it. */
export function TimeLeft({ expire, is_final }: Deadline & { is_final?: boolean }) {
  useNow(500);
  if (!expire) return <span title="It has ended, or no longer expires">–</span>;
  // Without a leader nothing expires, so a node can still have it.
  if (!is_final && Date.parse(expire) <= serverNow()) return <span title="Its time is over, unless it was renewed">…</span>;
  return <span title={`Expires at ${expire}`}>{countdown(expire, serverNow())}</span>;
}

export function Countdown({ expire, name, index }: Props) {
  return <TimeLeft {...useDeadline(name, expire, index)} is_final={name === undefined} />;
}
