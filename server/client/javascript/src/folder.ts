// Keeps a folder in memory, and calls a function after it changes.
import { an_index, check, checkedOptions, either, oneOf } from "./arguments.js";
import { Attempt, pause, stopwatch } from "./attempt.js";
import { CairnError, hasStatus } from "./error.js";
import { FolderValues } from "./folder_values.js";
import type { CallOptions, Nodes } from "./nodes.js";
import { call_rules } from "./options.js";
import { follow } from "./stream.js";
import { heartbeat_ms } from "./transport.js";
import { moreTelling, unreachable } from "./unreachable.js";
import type { Bytes } from "./values.js";

/** If it returns a promise, the next call waits for that. */
export type OnChange = (values: ReadonlyMap<string, Bytes>) => unknown;

/** The result of follow(). */
export interface Folder {
  /** The values of one moment, whose names lack the prefix. A change replaces the map. */
  readonly values: ReadonlyMap<string, Bytes>;
  /** Why the connection or the last callback failed. */
  readonly error: Error | null;
  /** Whether a node has confirmed the values within the last three heartbeats. */
  isCurrent(): boolean;
  /** Resolves once `values` includes the write with this index, also if that didn't touch the folder, and the callback has finished with it. */
  waitFor(index: number, options?: CallOptions): Promise<void>;
  /** Stops following, and keeps the last values. It doesn't wait for a running callback. */
  close(): void;
}

const current_ms_max = 3 * heartbeat_ms;
const refusal_pause_ms = 2000;
// After callbacks have taken this long, the stream gets time to catch up.
const callbacks_ms_max = 10;
// After its first `await`, a callback looks like any other caller of waitFor(). So it waits at most this long for itself.
const running_callback_ms_max = 1000;

export class FollowedFolder implements Folder {
  private readonly content: FolderValues;
  private readonly following: Attempt;
  private readonly waiters = new Set<() => void>();
  private is_loaded = false;
  private must_reload = false;
  private connection_error: CairnError | null = null;
  private callback_error: Error | null = null;
  /** The values of the latest callback after the first. Null: there is no callback. */
  private reported: Folder["values"] | null = null;
  private calls = { begun: 0, finished: 0 };
  private is_calling = false;
  private isFresh = () => false;
  private wakeReporter = () => {};

  constructor(
    private readonly nodes: Nodes,
    private readonly prefix: string,
    private readonly options: CallOptions,
  ) {
    this.content = new FolderValues(prefix);
    this.following = new Attempt(options.signal);
  }

  /** Throws the errors of the first download and the first callback. */
  async start(onChange?: OnChange): Promise<Folder> {
    const { signal, timeout } = this.options;
    try {
      const timeout_ms = this.nodes.callTime(timeout);
      const refused = this.run();
      await Promise.race([refused, this.until(() => this.is_loaded, timeout_ms)]);
      signal?.throwIfAborted();
      if (!this.is_loaded) throw this.connection_error ?? this.unavailable("wasn't loaded in time");
      const { values } = this;
      await onChange?.(values);
      this.reported = onChange ? values : null;
      if (onChange) void this.report(onChange);
      return this;
    } catch (error) {
      this.close();
      throw error;
    }
  }

  get values(): ReadonlyMap<string, Bytes> {
    return this.content.snapshot();
  }

  get error(): Error | null {
    return this.connection_error ?? this.callback_error;
  }

  isCurrent(): boolean {
    return !this.has_ended && !this.connection_error && this.isFresh();
  }

  async waitFor(index: number, given: CallOptions = {}): Promise<void> {
    check("waitFor()", "the index", index, either(an_index, oneOf(0)));
    const { signal, timeout } = checkedOptions("waitFor()", given, call_rules);
    const waited = stopwatch();
    const [is_in_callback, running] = [this.is_calling, this.calls.begun];
    let is_included = false;
    const isIncluded = () => {
      is_included ||= this.content.includes(index);
      // A busy folder gets no heartbeat, so only a download can prove an index that no update had.
      this.must_reload ||= !is_included && this.content.last_index > index && waited() > heartbeat_ms;
      return is_included;
    };
    await this.until(isIncluded, this.nodes.callTime(timeout), signal);
    signal?.throwIfAborted();
    if (!is_included) throw this.unavailable(this.has_ended ? "is no longer followed" : `didn't reach index ${index} in time`);
    if (!is_in_callback) await this.waitForCallback(running, this.nodes.callTime(timeout) - waited(), signal);
  }

  /** Waits for the call that has the present values. The call with the number `running` may be the one that waits. */
  private async waitForCallback(running: number, timeout_ms: number, signal?: AbortSignal): Promise<void> {
    if (!this.reported) return;
    const { calls } = this;
    const [needed, waited] = [calls.begun + Number(this.reported !== this.values), stopwatch()];
    await this.until(() => calls.finished >= running, Math.min(timeout_ms, running_callback_ms_max), signal);
    const may_be_caller = calls.finished < running;
    if (!may_be_caller) await this.until(() => calls.finished >= needed, timeout_ms - waited(), signal);
    signal?.throwIfAborted();
    if (!may_be_caller && calls.finished < needed && !this.has_ended) console.warn(`cairn-client: The callback for ${JSON.stringify(this.prefix)} didn't finish in time.`);
  }

  close(): void {
    this.following.end();
  }

  private get has_ended(): boolean {
    return this.following.signal.aborted;
  }

  private get label(): string {
    return `The folder ${JSON.stringify(this.prefix)}`;
  }

  private unavailable(problem: string): CairnError {
    return new CairnError(`${this.label} ${problem}.`, { code: "UNAVAILABLE", cause: this.connection_error ?? undefined });
  }

  /** Also returns after the timeout, and when the folder or the signal ends. */
  private async until(condition: () => boolean, timeout_ms: number, signal?: AbortSignal): Promise<void> {
    if (condition()) return;
    const waiting = new Attempt(signal, this.following.signal);
    const waiter = () => condition() && waiting.end();
    this.waiters.add(waiter);
    await pause(timeout_ms, waiting.signal);
    this.waiters.delete(waiter);
    waiting.end();
  }

  /** Rejects only before the folder is loaded. */
  private async run(): Promise<void> {
    while (!this.has_ended) {
      try {
        await this.read();
      } catch (failure) {
        if (this.has_ended) break;
        if (!this.is_loaded) throw failure;
        this.recordFailure(failure);
        // Nodes block an address that keeps sending a wrong token.
        if (hasStatus(failure, 401) && typeof this.nodes.options.token !== "function") {
          console.error(`cairn-client: ${this.label} is no longer followed, because its token was rejected.`);
          this.close();
        }
        await pause(refusal_pause_ms, this.following.signal);
      }
    }
    this.wakeReporter();
  }

  /** Throws a refusal. Returns if the folder has to be downloaded again. */
  private async read(): Promise<void> {
    const onConnection = (failure: unknown) => {
      if (hasStatus(failure, 401)) throw failure;
      if (failure !== null) return this.recordFailure(failure);
      this.must_reload = false;
      this.content.restart();
    };
    const options = { ...this.options, signal: this.following.signal, prefix: true, reloads: true, onConnection };
    let idle = stopwatch();
    // After the program was blocked or suspended, the waiting messages may be old.
    let was_blocked = false;
    const tick = () => {
      was_blocked = this.content.is_synced && (was_blocked || idle() > current_ms_max);
      idle = stopwatch();
    };
    const timer = setInterval(tick, heartbeat_ms / 2);
    try {
      for await (const message of follow(this.nodes, "watch", this.prefix, options)) {
        tick();
        if (was_blocked || this.has_ended) return;
        if (message.type === "gap") this.isFresh = () => false;
        if (this.content.take(message)) this.confirm();
        if (this.must_reload) return;
      }
    } finally {
      clearInterval(timer);
    }
  }

  private confirm(): void {
    const age = stopwatch();
    this.isFresh = () => age() < current_ms_max;
    this.is_loaded = true;
    this.connection_error = null;
    this.wakeReporter();
    for (const waiter of this.waiters) waiter();
  }

  private recordFailure(failure: unknown): void {
    if (this.content.is_synced) this.content.restart();
    const error = failure instanceof CairnError ? failure : unreachable(this.nodes.current, failure);
    if (this.is_loaded && !this.connection_error) console.warn(`cairn-client: ${this.label} keeps its last values: ${error.message}`);
    this.connection_error = moreTelling(this.connection_error ?? undefined, error);
  }

  private call(onChange: OnChange, values: Folder["values"]): unknown {
    this.calls.begun += 1;
    this.is_calling = true;
    try {
      return onChange(values);
    } finally {
      this.is_calling = false;
    }
  }

  private async report(onChange: OnChange): Promise<void> {
    let busy_ms = 0;
    while (!this.has_ended) {
      const elapsed = stopwatch();
      if (this.reported === this.values) {
        await new Promise<void>((done) => (this.wakeReporter = done));
        continue;
      }
      this.reported = this.values;
      try {
        await this.call(onChange, this.reported);
        this.callback_error = null;
      } catch (error) {
        console.error(`cairn-client: The callback for ${JSON.stringify(this.prefix)} failed:`, error);
        this.callback_error = error instanceof Error ? error : new Error("The callback failed.", { cause: error });
      }
      this.calls.finished += 1;
      for (const waiter of this.waiters) waiter();
      busy_ms += elapsed();
      if (busy_ms < callbacks_ms_max) continue;
      busy_ms = 0;
      await pause(callbacks_ms_max, this.following.signal);
    }
  }
}
