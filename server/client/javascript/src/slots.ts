// Limits the calls in progress. Node.js opens a connection for each, until the program has no descriptor left.
import { Attempt } from "./attempt.js";
import { CairnError } from "./error.js";

const calls_max = 100;

export class Slots {
  private used = 0;
  /** In the order of arrival. Each entry leaves at the timeout of its call. */
  private readonly queue = new Set<() => void>();

  /** Returns nothing if a slot is free, so that the call begins at once. After a success, call release(). */
  take(limit_ms: number, signal: AbortSignal | undefined, outcome: "not_applied" | undefined): Promise<void> | undefined {
    signal?.throwIfAborted();
    if (this.used < calls_max) return void (this.used += 1);
    const waiting = new Attempt(signal);
    const turn = new Promise<void>((start, fail) => {
      this.queue.add(start);
      waiting.signal.onabort = () => {
        if (!this.queue.delete(start)) return;
        const message = `The call timed out behind ${calls_max} others. Make fewer calls at once, or raise the timeout.`;
        fail(signal?.aborted ? signal.reason : new CairnError(message, { code: "UNAVAILABLE", outcome }));
      };
    });
    return waiting.within(limit_ms, turn).finally(() => waiting.end());
  }

  release(): void {
    const [next] = this.queue;
    if (!next) return void (this.used -= 1);
    this.queue.delete(next);
    next();
  }
}
