// Limits the requests that only keep sizes up to date. A quiet cluster gets them at once, a busy one 1,200 an hour.
import { Allowance } from "../base/allowance";

const refreshes = new Allowance(1 / 3, 60, Infinity);

export function mayRefresh(): boolean {
  return refreshes.left >= 1;
}

/** What goes beyond the allowance delays the next refresh. */
export function spend(requests: number): void {
  refreshes.spend(requests);
}
