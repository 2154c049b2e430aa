// A browser opens only six connections to an address. Streams without a WebSocket take turns on some of them, so that
// calls always find a free one.
import type { Attempt } from "./attempt.js";

const holders_max = 4;
// Just under the shortest heartbeat, so that the first heartbeat ends the turn of a quiet stream.
const turn_ms_min = 200;
// Other tabs share the six connections, and this page can't see whether their calls wait.
const turn_ms_max = 2000;

interface Waiter {
  start(): void;
  fail(reason: unknown): void;
}

export class Turns {
  private holders = 0;
  /** At most one entry for each stream of the page. */
  private readonly queue: Waiter[] = [];

  /** Waits for a turn, which lasts until `attempt` ends. A new stream goes first: it misses changes until it has a cursor. */
  take(attempt: Attempt, is_new: boolean): Promise<void> {
    const { signal } = attempt;
    signal.throwIfAborted();
    return new Promise((start, fail) => {
      const waiter: Waiter = { start, fail };
      signal.addEventListener("abort", () => this.leave(waiter, attempt));
      if (is_new) this.queue.unshift(waiter);
      else this.queue.push(waiter);
      this.startNext();
    });
  }

  /** Whether a stream that has been open for `open_ms` should free its connection. */
  isOver(open_ms: number, is_new: boolean): boolean {
    return this.queue.length > 0 ? is_new || open_ms >= turn_ms_min : open_ms >= turn_ms_max;
  }

  private leave(waiter: Waiter, { signal, was_silent }: Attempt): void {
    const position = this.queue.indexOf(waiter);
    if (position >= 0) this.queue.splice(position, 1);
    else this.holders -= 1;
    waiter.fail(signal.reason);
    // Otherwise, the waiting streams would notice a hanging node only one after the other.
    if (was_silent) for (const other of this.queue) other.fail(signal.reason);
    this.startNext();
  }

  private startNext(): void {
    if (this.holders >= holders_max || this.queue.length === 0) return;
    this.holders += 1;
    this.queue.shift()?.start();
  }
}

const turns_by_origin = new Map<string, Turns>();

/** All clients of a page share these, as they share the connections. */
export function turnsAt(base: string): Turns {
  const { origin } = new URL(base);
  const turns = turns_by_origin.get(origin) ?? new Turns();
  turns_by_origin.set(origin, turns);
  return turns;
}
