// Limits the requests that only keep sizes up to date. A quiet cluster gets them at once, a busy one 1,200 an hour.
const saved_max = 60;
const earned_every_ms = 3000;

let saved = saved_max;
let counted_at_ms = performance.now();

export function mayRefresh(): boolean {
  const now_ms = performance.now();
  saved = Math.min(saved_max, saved + (now_ms - counted_at_ms) / earned_every_ms);
  counted_at_ms = now_ms;
  return saved >= 1;
}

/** What goes beyond the allowance delays the next refresh. */
export function spend(requests: number): void {
  saved -= requests;
}
