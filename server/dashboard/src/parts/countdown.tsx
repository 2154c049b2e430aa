// How long something still has, with a timer of its own: nothing else has to be drawn again for it.
import { countdown } from "../base/format";
import { useNow } from "../base/store";

export function Countdown({ expire }: { expire: string }) {
  const now = useNow(500);
  return <span title={`Expires at ${expire}`}>{countdown(expire, now)}</span>;
}
