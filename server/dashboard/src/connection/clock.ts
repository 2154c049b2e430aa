// The cluster's clock. Countdowns and ages go by it, because the browser's own may be far off.

/** A response is taken to have been under way for at most this long. */
const delay_max_ms = 1500;
/** `Date` is rounded down to a second. */
const date_step_ms = 1000;

/** The cluster's time minus the browser's. */
let offset_ms = 0;
/** browserEpoch() at the last `Cairn-Now`. */
let exact_epoch_ms = NaN;
/** browserEpoch() at the leader's last response. */
let leader_epoch_ms = NaN;

/** Changes when the browser's clock is set, or its computer sleeps. */
function browserEpoch(): number {
  return Date.now() - performance.now();
}

/** Like Date.now(). */
export function serverNow(): number {
  return Date.now() + offset_ms;
}

/** The age of a result of Date.now(). Setting the clock back counts too, or what is due would wait for that long. */
export function ageMs(then_ms: number): number {
  return Math.abs(Date.now() - then_ms);
}

/** Takes any fresh response of a node. `Cairn-Now` is the clock that values expire by; `Date` is only that node's. */
export function noteServerTime({ headers }: Response): void {
  const exact = headers.get("Cairn-Now");
  const was_exact = Math.abs(browserEpoch() - exact_epoch_ms) < delay_max_ms;
  const least_ms = Date.parse(exact ?? headers.get("Date") ?? "") - Date.now();
  if (Number.isNaN(least_ms) || (was_exact && !exact)) return;
  if (headers.get("Cairn-Node") === headers.get("Cairn-Leader")) leader_epoch_ms = browserEpoch();
  else if (!exact && Math.abs(browserEpoch() - leader_epoch_ms) < delay_max_ms) return;
  const most_ms = least_ms + (!exact ? date_step_ms + delay_max_ms : was_exact ? delay_max_ms : 0);
  if (offset_ms < least_ms || offset_ms > most_ms) offset_ms = least_ms;
  if (exact) exact_epoch_ms = browserEpoch();
}
