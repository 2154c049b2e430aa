// Makes a client's calls wait for its new event streams, so that no change falls between a read and a subscription.
import { Attempt, pause } from "./attempt.js";

export interface PendingSubscription {
  /** Resolves when calls should no longer wait. */
  settled: Promise<void>;
  /** A request was sent before a node confirmed the subscription. */
  is_overtaken: boolean;
}

export class Barrier {
  readonly pending = new Set<PendingSubscription>();

  async wait(limit_ms: number, signal?: AbortSignal): Promise<void> {
    const waiting = new Attempt(signal);
    await Promise.race([Promise.all(Array.from(this.pending, ({ settled }) => settled)), pause(limit_ms, waiting.signal)]);
    waiting.end();
  }

  /** Returns the function to call before each attempt of a call that begins now. Later streams don't concern that call. */
  recorder(): () => void {
    const earlier = [...this.pending];
    return () => earlier.forEach((subscription) => (subscription.is_overtaken ||= this.pending.has(subscription)));
  }
}
