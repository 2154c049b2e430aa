// Limits the calls in progress. Node.js opens a connection for each, until the program has no descriptor left.
import { Attempt } from "./attempt.js";
import { CairnError } from "./error.js";

const calls_max = 100;

export class Slots {
  private used = 0;
  /** In the order of arrival. Each entry leaves at the timeout of its call. */
  private readonly queue = new Set<{ start(): void; start_by: number }>();

  /** Returns nothing if a slot is free, so that the call begins at once. After a success, call release(). */
  take(start_by: number, signal: AbortSignal | undefined, outcome: "not_applied" | undefined): Promise<void> | undefined {
    signal?.throwIfAborted();
    if (this.used < calls_max) return void (this.used += 1);
    const waiting = new Attempt(signal);
    const message = `The call timed out behind ${calls_max} others. Make fewer calls at once, or raise the timeout.`;
    const turn = new Promise<void>((start, fail) => {
      const entry = { start, start_by };
      this.queue.add(entry);
      waiting.signal.onabort = () => {
        if (!this.queue.delete(entry)) return;
        fail(signal?.aborted ? signal.reason : new CairnError(message, { code: "UNAVAILABLE", outcome }));
      };
    });
    return waiting.within(start_by - performance.now(), turn).finally(() => waiting.end());
  }

  release(): void {
    for (const next of this.queue) {
      if (performance.now() >= next.start_by) continue; // a busy program runs its timers late
      this.queue.delete(next);
      return next.start();
    }
    this.used -= 1;
  }
}
