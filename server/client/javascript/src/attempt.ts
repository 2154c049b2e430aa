// One exchange with one node, and when to give it up.

const step_ms = 1000;
// A longer timer would fire at once.
const timer_ms_max = 2 ** 31 - 1;

/** Node.js prints a warning for a negative delay. */
const timerDelay = (delay_ms: number) => Math.max(0, Math.min(delay_ms, timer_ms_max));

/** Ends when its time is over, or when one of the given signals aborts. */
export class Attempt {
  private readonly controller = new AbortController();
  readonly signal: AbortSignal;
  /** unlessSilent() has ended it. */
  was_silent = false;

  constructor(...others: (AbortSignal | undefined)[]) {
    this.signal = AbortSignal.any([this.controller.signal, ...others.filter((other) => !!other)]);
  }

  /** Aborts `signal` if `work` takes longer. `work` must end when `signal` aborts. */
  async within<T>(limit_ms: number, work: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.controller.abort(new Error("The node did not respond in time.")), timerDelay(limit_ms));
    try {
      return await work;
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * As within(), but only time in which this program could listen counts. After it was busy, suspended or throttled, a
   * single timer would fire before the data that has arrived meanwhile is read. So it waits in steps.
   */
  async unlessSilent<T>(limit_ms: number, work: Promise<T>): Promise<T> {
    const steps = Math.max(2, Math.round(limit_ms / step_ms));
    let timer: ReturnType<typeof setTimeout> | undefined;
    const wait = (left: number) => {
      if (left > 0) {
        timer = setTimeout(() => wait(left - 1), limit_ms / steps);
        return;
      }
      this.was_silent = true;
      this.controller.abort(new Error("The node did not respond in time."));
    };
    wait(steps);
    try {
      return await work;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Closes the connection if the response isn't complete. */
  end(): void {
    this.controller.abort();
  }
}

/** Starts a stopwatch. performance.now() stands still while the machine sleeps; Date.now() can be set back. */
export function stopwatch(): () => number {
  const [steady, wall] = [performance.now(), Date.now()];
  return () => Math.max(performance.now() - steady, Date.now() - wall);
}

/** Calls `callback` when the signal aborts, unless it has already. Returns a function that cancels this. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  signal?.addEventListener("abort", callback);
  return () => signal?.removeEventListener("abort", callback);
}

/** Ends early when the signal aborts. */
export function pause(duration_ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((done) => {
    const end = () => {
      clearTimeout(timer);
      forget();
      done();
    };
    const timer = setTimeout(end, timerDelay(duration_ms));
    const forget = onAbort(signal, end);
    if (signal?.aborted) end();
  });
}

/** Returns the token for the next request. After a 401 it gets the refused one; undefined: there is no better one. */
export type TokenSource = (refused?: { token: string | undefined }) => string | undefined | Promise<string | undefined>;

const tokens_max = 4;

/** Repeats a request as long as there are new tokens for it. */
export async function withToken<Reply extends { status: number }>(
  source: TokenSource,
  ask: (token: string | undefined) => Promise<Reply>,
): Promise<Reply> {
  let token = await source();
  for (let tries = 1; ; tries += 1) {
    const reply = await ask(token);
    if (reply.status !== 401 || tries === tokens_max) return reply;
    const next = await source({ token });
    if (next === undefined) return reply;
    token = next;
  }
}
