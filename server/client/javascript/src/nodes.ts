// Sends requests to one node after the other until one can answer or time is up.
import { a_string, an_array, ArgumentError, check } from "./arguments.js";
import { Attempt, pause, stopwatch, withToken, type TokenSource } from "./attempt.js";
import { Barrier } from "./barrier.js";
import { CairnError, errorOf, isMissingValue, isTemporary } from "./error.js";
import { fetchOverHttp1 } from "./http1.js";
import { fetchKeepingMethod } from "./redirects.js";
import { inStore, withQuery, type Request } from "./requests.js";
import { readJson, type Reader } from "./responses.js";
import { Slots } from "./slots.js";
import { limitedSource } from "./token_function.js";
import { isTlsFault, moreTelling, unreachable, wasNotSent, withOriginHint } from "./unreachable.js";
import { parseDuration } from "./values.js";

/** Nodes remember an idempotency key for 10 minutes. */
const retry_ms_max = 540_000;
const sleep_check_ms = 50;
const first_attempt_ms_max = 5000;
/** The longest `timeout` that nodes accept. */
const node_ms_max = 60_000;

export interface ConnectOptions {
  /** An access token, or a function that returns the current one. */
  token?: string | TokenSource | undefined;
  /** Name of the store. Default: that of the token, or "default". */
  store?: string | undefined;
  /** For a whole call with all its retries. Default: 10s. */
  timeout?: string | undefined;
  /** Replaces the global function. */
  fetch?(url: string, init: RequestInit): Promise<Response>;
  /** Opens WebSockets for streams. Default: the global class in browsers; Node.js uses plain requests. */
  openSocket?(url: string, protocols: string[]): WebSocket;
}

export interface CallOptions {
  signal?: AbortSignal | undefined;
  /** Replaces that of connect(). */
  timeout?: string | undefined;
}

interface AskOptions extends CallOptions {
  sender?: Sender;
  /** The sender lets the request wait on the node. */
  waits?: boolean;
  /** The request takes, renews or releases a lock. */
  of_lock?: boolean;
}

interface Call {
  signal: AbortSignal | undefined;
  sender: Sender | undefined;
  timeout_ms: number;
  give_up_at: number;
  recordAttempt(): void;
}

/** One attempt of a call. */
export interface Exchange extends Patience {
  base: string;
  request: Request;
  /** Of the whole call. */
  left_ms: number;
  signal: AbortSignal | undefined;
  /** Gets the response in another way than by `request`. */
  fetch?(token: string | undefined, signal: AbortSignal): Promise<Response>;
}

/** Makes each attempt of a call, and may change it. */
export type Sender = (usual: Exchange, send: (exchange: Exchange) => Promise<Reply>) => Promise<Reply>;

/** Whether a request may be sent more than once. keyed: it writes, with an Idempotency-Key. unsafe: without one. */
export type Repeat = "harmless" | "keyed" | "unsafe";

export interface Verdict {
  /** Another node, or this one later, may answer differently. */
  again: boolean;
  /** This attempt or an earlier one may have been applied. */
  unknown: boolean;
}

/** What a response means for a call. Status 0: none came. */
export function judge(
  status: number,
  outcome: string | undefined,
  repeat: Repeat,
  unknown_before: boolean,
  { code, reason }: { code?: string; reason?: string } = {},
): Verdict {
  const may_succeed = isTemporary(status, code);
  // A server error that doesn't say whether a write was applied leaves that open.
  const is_open = (may_succeed || status > 507) && status !== 429 && outcome !== "not_applied";
  // These come from the state machine, so they hold for earlier attempts with the same key too.
  const is_decided = isMissingValue({ status, code, reason }) || status === 412;
  const unknown = repeat !== "harmless" && (is_open || outcome === "unknown" || (unknown_before && !is_decided));
  return { unknown, again: may_succeed && (repeat !== "unsafe" || !unknown) };
}

/** The longest time for one attempt, which leaves time for others. */
export function attemptTime(timeout_ms: number, endpoints: number): number {
  return Math.min(timeout_ms, first_attempt_ms_max, Math.max(timeout_ms / Math.min(endpoints, 3), 500));
}

/** The limits of one attempt: for the node's work, and for the arrival of its response. */
interface Patience {
  node_ms: number;
  response_ms: number;
}

function patienceFor({ path }: Request, repeat: Repeat, attempt_ms: number, left_ms: number): Patience {
  // An unsafe write can't be repeated after a timeout. Half of the time remains for other nodes if this one refuses it.
  const work_ms = Math.min(repeat === "unsafe" ? Math.max(attempt_ms, left_ms / 2) : attempt_ms, left_ms, node_ms_max);
  const own_limits = Array.from(path.matchAll(/[?&](?:wait|timeout)=((?:\d+(?:\.\d+)?(?:ms|[smhd]))+)/g), ([, text = ""]) => parseDuration(text));
  return {
    // Earlier than ours, so that the node can still respond.
    node_ms: Math.ceil(Math.max(work_ms - 250, work_ms / 2)),
    response_ms: repeat === "unsafe" ? left_ms : Math.min(work_ms + Math.max(0, ...own_limits), left_ms),
  };
}

/** Only writes of values support a key. */
export function hasIdempotencyKey({ path, headers = {} }: Request): boolean {
  return /^\/v1\/(values|raw|txn|undo|revert|copy|rename|sync)\b/.test(path) && Object.keys(headers).some((name) => name.toLowerCase() === "idempotency-key");
}

/** The pause after a round, counted from 0, in which no node could answer. */
export function roundPause(round: number): number {
  return Math.min(50 * 2 ** round, 1000);
}

/** The same, but spread, because all clients of a node lose it at the same time. */
export function spreadPause(round: number): number {
  return roundPause(round) * (0.5 + Math.random() / 2);
}

/** Pages that are served over plain HTTP have no crypto.randomUUID(). */
export function newKey(): string {
  return Array.from(crypto.getRandomValues(new BigUint64Array(2)), (half) => half.toString(36)).join("-");
}

function baseOf(endpoint: string): string {
  check("connect()", "each address", endpoint, a_string);
  // Without it, a token could be sent unencrypted by mistake. Text other than HOST:PORT may be a secret.
  if (!/^https?:\/\//.test(endpoint.trim()))
    throw new TypeError(`Write http:// or https:// before ${/^[\w.[\]:-]*:\d+$/.test(endpoint) ? JSON.stringify(endpoint) : "each address"}`);
  return endpoint.trim().replace(/\/+$/, "");
}

/** Without the byte order mark and line end that a file may have. */
function cleanToken(token: string | undefined): string | undefined {
  const trimmed = token?.trim();
  if (/[^\t -\xff]/.test(trimmed ?? "")) throw new ArgumentError("The token has characters that no token can have.");
  return trimmed;
}

function tokenSource(given: ConnectOptions["token"]): TokenSource {
  if (typeof given !== "function") return (refused) => (refused ? undefined : cleanToken(given));
  return async (refused) => {
    const token = await given(refused);
    if (token !== undefined) check("connect()", "the result of the token function", token, a_string);
    return cleanToken(token);
  };
}

export interface Reply {
  /** 0: no complete response. */
  status: number;
  json?: unknown;
  error?: CairnError;
  was_not_sent?: boolean;
  /** The caller has ended the attempt, so the node is not to blame. */
  was_withdrawn?: boolean;
}

export class Nodes {
  private endpoints: string[] = [];
  private at = 0;
  private left = new AbortController();
  private readonly timeout_ms: number;
  private readonly call_slots = new Slots();
  private readonly lock_slots = new Slots();
  readonly token: TokenSource;
  readonly barrier = new Barrier();

  constructor(
    endpoints: readonly string[],
    readonly options: ConnectOptions,
  ) {
    this.token = tokenSource(options.token);
    this.timeout_ms = parseDuration(options.timeout ?? "10s");
    this.use(endpoints);
  }

  /** Requests and streams that are under way move to the first of these, unless it is the one in use. */
  use(endpoints: readonly string[]): void {
    check("connect()", "the addresses", endpoints, an_array);
    if (endpoints.length === 0) throw new TypeError("connect() needs the address of at least one node");
    const before = this.endpoints[this.at];
    this.endpoints = Array.from(endpoints, baseOf);
    this.at = 0;
    if (before !== undefined && before !== this.current) {
      const { left } = this;
      this.left = new AbortController();
      left.abort(new Error("The client has moved to another node."));
    }
  }

  get current(): string {
    return this.endpoints[this.at] as string;
  }

  get count(): number {
    return this.endpoints.length;
  }

  /** The time for a whole call, in milliseconds. */
  callTime(timeout: string | undefined): number {
    return timeout === undefined ? this.timeout_ms : parseDuration(timeout);
  }

  /** All addresses, starting with the one in use. */
  get in_order(): string[] {
    return [...this.endpoints.slice(this.at), ...this.endpoints.slice(0, this.at)];
  }

  /** Later requests start with this node. Those that are under way stay where they are. */
  moveTo(base: string): void {
    if (this.endpoints.includes(base)) this.at = this.endpoints.indexOf(base);
  }

  begin(signal?: AbortSignal): Attempt {
    return new Attempt(signal, this.left.signal);
  }

  async fetch(url: string, init: RequestInit, token: string | undefined): Promise<Response> {
    const headers = { ...(init.headers as Record<string, string>), ...(token ? { Authorization: `Bearer ${token}` } : {}) };
    try {
      return await fetchKeepingMethod(this.options.fetch ?? fetchOverHttp1, url, { ...init, headers, cache: "no-store" });
    } catch (failure) {
      throw withOriginHint(url, failure);
    }
  }

  /** Goes to the next node, after a pause if `tried` attempts were a whole round. */
  async leave(base: string, tried: number, signal?: AbortSignal, limit_ms = Infinity): Promise<void> {
    // Another call may have left it already.
    if (this.current === base) this.at = (this.at + 1) % this.count;
    if (tried % this.count !== 0) return;
    await pause(Math.min(spreadPause(tried / this.count - 1), limit_ms), signal);
  }

  /** The JSON of a successful response; otherwise throws a CairnError, or the reason of the signal. */
  async ask(request: Request, repeat: Repeat, options: AskOptions = {}, read: Reader = readJson): Promise<unknown> {
    const { signal, timeout, sender, waits, of_lock } = options;
    const timeout_ms = this.callTime(timeout);
    const give_up_at = performance.now() + timeout_ms;
    const recordAttempt = this.barrier.recorder();
    if (this.barrier.pending.size > 0) await this.barrier.wait(timeout_ms / 2, signal);
    // A long poll blocks no call, and a burst of calls delays no lock.
    const slots = waits || /[?&]wait=/.test(request.path) ? undefined : of_lock ? this.lock_slots : this.call_slots;
    // A write that starts without time for its response would end as "unknown", although nothing was changed.
    const start_by = give_up_at - (repeat === "harmless" ? 0 : Math.min(1000, timeout_ms / 2));
    const turn = slots?.take(start_by, signal, repeat === "harmless" ? undefined : "not_applied");
    if (turn) await turn;
    try {
      return await this.retry(request, repeat, read, { signal, sender, timeout_ms, give_up_at, recordAttempt });
    } finally {
      slots?.release();
    }
  }

  private async retry(request: Request, repeat: Repeat, read: Reader, call: Call): Promise<unknown> {
    const { signal, sender, timeout_ms, give_up_at, recordAttempt } = call;
    const headers = repeat === "keyed" && !hasIdempotencyKey(request) ? { ...request.headers, "Idempotency-Key": newKey() } : request.headers;
    // A write without time for its response would end as "unknown", although nothing was changed.
    const least_left_ms = repeat === "harmless" ? 0 : Math.min(400, timeout_ms / 4);
    const untrusted = new Set<string>();
    let attempt_ms = attemptTime(timeout_ms, this.count);
    let unknown = false;
    let token: string | undefined;
    // Each token has its own idempotency keys, so another token could apply the write a second time.
    const tokens: TokenSource = async (refused) => {
      if (unknown) return refused ? undefined : token;
      return (token = await this.token(refused));
    };
    let cause: CairnError | undefined;
    // Since the first attempt that may have been applied.
    let age = stopwatch();
    const isTooLate = () => unknown && age() > Math.min(timeout_ms, retry_ms_max);
    for (let tried = 1; ; tried += 1) {
      if (!unknown) age = stopwatch();
      signal?.throwIfAborted();
      const base = this.current;
      const began = performance.now();
      const left_ms = Math.max(1, give_up_at - began);
      const patience = patienceFor(request, repeat, attempt_ms, left_ms);
      recordAttempt();
      const usual = { base, request: { ...request, headers }, left_ms, signal, ...patience };
      const send = (exchange: Exchange) => this.exchange(exchange, read, tokens, unknown ? isTooLate : undefined);
      const reply = await (sender ? sender(usual, send) : send(usual));
      const { error } = reply;
      if (!error) return reply.json;
      signal?.throwIfAborted();
      // A large value on a slow network needs longer.
      if (error.status === 0 && attempt_ms >= first_attempt_ms_max && performance.now() - began > patience.node_ms) attempt_ms *= 1.5;
      if (isTlsFault(error)) untrusted.add(base);
      const verdict = judge(error.status, reply.was_not_sent ? "not_applied" : error.outcome, repeat, unknown, error);
      unknown = verdict.unknown;
      cause = verdict.again ? moreTelling(cause, error) : error;
      const again = verdict.again && this.endpoints.some((endpoint) => !untrusted.has(endpoint));
      if (again && !reply.was_withdrawn) await this.leave(base, tried, signal, give_up_at - performance.now());
      if (!again || isTooLate() || performance.now() + least_left_ms >= give_up_at) {
        const outcome = unknown ? "unknown" : "not_applied";
        throw repeat === "harmless" ? cause : new CairnError(cause.message, { ...cause, cause: cause.cause, outcome });
      }
    }
  }

  private async exchange(exchange: Exchange, read: Reader, source: TokenSource, isTooLate?: () => boolean): Promise<Reply> {
    const { base, request, node_ms, response_ms, signal } = exchange;
    const { method, path, headers, body } = request;
    const timeout = /^\/(v1|ofrep)\//.test(path) && !/[?&]timeout=/.test(path) ? `${node_ms}ms` : undefined;
    const url = base + withQuery(inStore(path, this.options.store), { timeout });
    const give_up_at = performance.now() + Math.max(exchange.left_ms, response_ms);
    const left_ms = () => Math.max(1, give_up_at - performance.now());
    let has_begun = false;
    const attempt = this.begin(signal);
    // The machine can also sleep while fetch() connects, and no callback comes between that and sending.
    const timer = isTooLate && setInterval(() => isTooLate() && attempt.end(), sleep_check_ms);
    const send = async (token: string | undefined): Promise<Reply> => {
      if (isTooLate?.()) throw new Error("It is too late for a safe retry.");
      has_begun = true;
      const response = await (exchange.fetch?.(token, attempt.signal) ?? this.fetch(url, { method, headers, body, signal: attempt.signal }, token));
      const { status } = response;
      has_begun = status !== 401;
      if (!response.ok) return { status, error: await errorOf(response) };
      return { status, json: await read(response) };
    };
    try {
      const tokens = limitedSource(source, attempt.signal, left_ms);
      return await withToken(tokens, (token) => attempt.within(Math.min(response_ms, Math.ceil(left_ms())), send(token)));
    } catch (cause) {
      if (cause instanceof ArgumentError) throw cause;
      return { status: 0, error: unreachable(base, cause), was_not_sent: !has_begun || wasNotSent(cause) };
    } finally {
      clearInterval(timer);
      attempt.end();
    }
  }
}
