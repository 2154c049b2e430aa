// Locks and leader election, with the same rules and defaults as `cairn lock` and `cairn elect`.
import { a_text, check } from "./arguments.js";
import { Attempt, onAbort, pause, stopwatch } from "./attempt.js";
import { CairnError, hasStatus, isMissingValue, maySucceedLater } from "./error.js";
import { round_ms, Waiter, type Claim } from "./lock_queue.js";
import type { CallOptions, Nodes } from "./nodes.js";
import { deleteRequest, getRequest, renewRequest, type Request } from "./requests.js";
import { objectWith } from "./responses.js";
import { follow } from "./stream.js";
import { isTlsFault } from "./unreachable.js";
import { decodeValue, parseDuration, type Bytes } from "./values.js";

export interface HeldLock {
  name: string;
  index: number;
  isValid(): boolean;
  /** This client has deleted it while it was valid. */
  is_released: boolean;
  /** Settles when this client's deletions of it have ended. */
  deletions?: Promise<unknown>;
}

interface ClientParts {
  held: Set<HeldLock>;
  nodes: Nodes;
}

export interface Held {
  /** Send it with every request to what the lock protects. That must reject an index lower than the highest it has seen. */
  index: number;
  /** Aborts when a third of the ttl is left without a successful renewal, or at once when the lock is lost. */
  signal: AbortSignal;
  /**
   * Whether the lock is still held, as far as this program can know without asking. It reads the clock, so it is right
   * also after the program was busy, paused or suspended, when `signal` hasn't aborted yet. Once false, it stays false.
   */
  isValid(): boolean;
}

export type Work<T> = (held: Held) => Promise<T> | T;

/** `timeout` is for each request that takes or releases the lock. */
export interface ElectOptions extends CallOptions {
  /** After which a lock is free if its holder doesn't renew it; at least 1s. Default: 15s. */
  ttl?: string | undefined;
}

export interface LockOptions extends ElectOptions {
  /** How long to wait for another holder. Default: 0s. */
  wait?: string | undefined;
  /** The value of the lock, for people who ask who has it. */
  holder?: string | undefined;
}

const full_pause_ms = 1000;
const cleanup_ms = 500;
// Enough for a change of the leader. It can delay the end of the program.
const background_cleanup_ms = 5000;

/** Milliseconds since the last successful request was sent. The lock never expires before the whole ttl is over. */
export function lockTimes(ttl_ms: number) {
  return { check: ttl_ms / 24, renew: ttl_ms / 4, stop: (ttl_ms / 3) * 2 };
}

interface Acquired {
  index: number;
  /** Since the request was sent. */
  age: () => number;
}

interface Campaign extends ClientParts, Claim {
  is_election?: boolean;
  has_reached_cluster?: boolean;
}

function ttlOf(ttl = "15s"): string {
  // Shorter ones would be lost with each change of the leader.
  if (parseDuration(ttl) < 1000) throw new TypeError(`The ttl of a lock must be at least 1s, not ${ttl}`);
  return ttl;
}

function defaultHolder(): string {
  const { process } = globalThis as { process?: { pid?: number } };
  return process?.pid ? `Node.js pid ${process.pid}` : `web page ${globalThis.location?.href ?? ""}`;
}

/** Also ends with the limit, or the caller's abort. */
async function watchUntilFree({ nodes, name, signal }: Campaign, limit_ms: number): Promise<void> {
  const waiting = new Attempt(signal);
  const watch = async () => {
    for await (const message of follow(nodes, "watch", name, { signal: waiting.signal })) {
      if (message.type === "value" && decodeValue(message) === null) return;
    }
  };
  try {
    await waiting.within(limit_ms, watch());
  } catch (error) {
    if (!waiting.signal.aborted) throw error;
  } finally {
    waiting.end();
  }
}

/** Whether the value is gone, or somebody else's. A proxy's 404 says nothing about it. */
function isLost(error: unknown): boolean {
  return error instanceof CairnError && (error.status === 412 || (error.status === 404 && error.code === "NOT_FOUND"));
}

/** Reads or deletes the lock, and returns its holder. Null: the value is missing. */
async function askHolder({ nodes, name }: Campaign, request: Request, options: CallOptions): Promise<Bytes | null> {
  try {
    const repeat = request.method === "GET" ? "harmless" : "keyed";
    const found = await nodes.ask(request, repeat, { ...options, of_lock: true }, objectWith("index", name));
    return decodeValue(found as Parameters<typeof decodeValue>[0]) ?? "";
  } catch (error) {
    if (error instanceof CairnError && isMissingValue(error)) return null;
    throw error;
  }
}

function extend({ nodes, name, ttl }: Campaign, index: number, options: CallOptions): Promise<unknown> {
  return nodes.ask(renewRequest(name, ttl, index), "harmless", { ...options, of_lock: true });
}

/** After a late response, little of the ttl may be left, or none. A renewal shows which. Null: the lock can't be used. */
async function confirm(campaign: Campaign, { index, age }: Acquired, signal: AbortSignal): Promise<Acquired | null> {
  const { ttl, timeout } = campaign;
  const times = lockTimes(parseDuration(ttl));
  // A renewal can be late too.
  for (let tries = 0; tries < 3 && age() >= (tries === 0 ? times.renew : times.stop); tries += 1) {
    const sent = stopwatch();
    try {
      await extend(campaign, index, { signal, timeout });
      age = sent;
    } catch (error) {
      if (isLost(error)) return null;
      if (age() >= times.stop) throw error;
    }
  }
  return age() < times.stop ? { index, age } : null;
}

/** `sending` ends it at once. After the caller's abort, it still returns a lock that a request has taken. */
async function contend(campaign: Campaign, waiter: Waiter, sending: AbortSignal): Promise<Acquired> {
  const { name, signal } = campaign;
  while (true) {
    const was_aborted = signal?.aborted;
    try {
      const index = await waiter.create(sending);
      campaign.has_reached_cluster = true;
      const acquired = await confirm(campaign, { index, age: waiter.age }, sending);
      if (acquired) return acquired;
      waiter.changeKey();
    } catch (error) {
      if (was_aborted || !waiter.is_undecided) signal?.throwIfAborted();
      if (signal?.aborted) continue; // the next request gives up the wait
      const left_ms = waiter.leftMs();
      const is_taken = hasStatus(error, 412);
      // If all candidates gave up, nobody would lead once there is room again.
      const needs_room = campaign.is_election && error instanceof CairnError && error.code === "QUOTA_EXCEEDED";
      // A call with an unknown outcome keeps its token, but the next call can have a new one.
      const needs_token = hasStatus(error, 401) && error.outcome === "unknown";
      if (!is_taken && !needs_room && !needs_token && !maySucceedLater(error)) throw error;
      // A candidate that has reached the cluster before waits for the repair of its certificates.
      if (isTlsFault(error) && !campaign.has_reached_cluster) throw error;
      campaign.has_reached_cluster ||= is_taken;
      if (needs_room || isTlsFault(error)) await pause(full_pause_ms, signal);
      if (left_ms <= 0) throw is_taken ? new CairnError(`${JSON.stringify(name)} is locked.`, error) : error;
      if (is_taken && waiter.needs_watch) await watchUntilFree(campaign, Math.min(left_ms, round_ms));
    }
  }
}

/**
 * After an abort, the caller waits a moment for the outcome, because only the index can release the lock. A later
 * response releases the lock in the background.
 */
async function acquire(campaign: Campaign, wait_ms: number): Promise<Acquired> {
  const { name, signal, timeout } = campaign;
  signal?.throwIfAborted();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let stopListening = () => {};
  const given_up = new Promise<null>((done) => (stopListening = onAbort(signal, () => (timer = setTimeout(done, cleanup_ms, null)))));
  const sending = new Attempt();
  const waiter = new Waiter(campaign, wait_ms);
  const acquiring = contend(campaign, waiter, sending.signal).finally(() => waiter.end());
  try {
    const acquired = await Promise.race([acquiring, given_up]);
    if (acquired) return acquired;
  } catch (error) {
    throw signal?.aborted ? signal.reason : error;
  } finally {
    stopListening();
    clearTimeout(timer);
  }
  const released = acquiring.then(({ index }) => askHolder(campaign, deleteRequest(name, index), { signal: sending.signal, timeout }));
  sending.within(background_cleanup_ms, released).catch(() => {});
  throw signal?.reason;
}

interface Outcome<T> {
  result: PromiseSettledResult<T>;
  /** Why the lock was lost; null: it was released. */
  lost: CairnError | null;
  /** This client has deleted the value, or the loss showed only at the end and nobody else has it. */
  may_have_resigned?: boolean;
}

async function release(campaign: Campaign, index: number): Promise<"released" | "missing" | "taken" | "failed"> {
  const { name, holder, timeout } = campaign;
  try {
    // A cluster that was set up anew can give the same index to somebody else.
    const found = await askHolder(campaign, getRequest(name), { timeout });
    if (found !== holder) return found === null ? "missing" : "taken";
    return (await askHolder(campaign, deleteRequest(name, index), { timeout })) === null ? "missing" : "released";
  } catch (error) {
    if (hasStatus(error, 412) && !error.currentIndex) return "missing";
    return isLost(error) ? "taken" : "failed";
  }
}

function lossOf(name: string, cause: unknown): CairnError {
  return new CairnError(`The lock ${JSON.stringify(name)} was lost.`, { code: "LOCK_LOST", cause });
}

/** Calls `work` and renews the lock until it has ended. */
async function hold<T>(campaign: Campaign, { index, age }: Acquired, work: Work<T>): Promise<Outcome<T>> {
  const { name, holder, ttl, signal } = campaign;
  const times = lockTimes(parseDuration(ttl));
  const ended = new AbortController();
  const held = new AbortController();
  let lost: CairnError | null = null;
  let since_success = age;
  let since_attempt = age;
  let is_renewing = false;
  const lose = (cause?: unknown) => {
    clearInterval(timer);
    // Work goes on after releasing its lock, but a leader only stops by its signal.
    if (own.is_released && !campaign.is_election) return;
    lost ??= lossOf(name, cause);
    held.abort(lost);
  };
  const loseUnlessDeleting = (cause?: unknown) => own.deletions?.then(() => lose(cause)) ?? lose(cause);
  const renew = async () => {
    is_renewing = true;
    since_attempt = stopwatch();
    const sent = since_attempt;
    try {
      const options = { signal: ended.signal, timeout: `${times.renew}ms` };
      await extend(campaign, index, options);
      since_success = sent;
      // A cluster that was set up anew can give the same index to somebody else.
      if ((await askHolder(campaign, getRequest(name), options)) !== holder) await loseUnlessDeleting();
    } catch (error) {
      if (isLost(error)) await loseUnlessDeleting(error);
    }
    is_renewing = false;
  };
  const isValid = () => {
    if (ended.signal.aborted) return false;
    if (own.is_released || since_success() >= times.stop) lose();
    return !lost && !own.is_released;
  };
  const own: HeldLock = { name, index, isValid, is_released: false };
  // Often, because a timer stands still while the machine sleeps.
  const timer = setInterval(() => {
    if (isValid() && !is_renewing && since_attempt() >= times.renew) void renew();
  }, times.check);
  const stopListening = onAbort(signal, () => held.abort(signal?.reason));
  const begin = async () => {
    signal?.throwIfAborted();
    return work({ index, signal: held.signal, isValid });
  };
  campaign.held.add(own);
  const [result] = await Promise.allSettled([begin()]);
  await own.deletions;
  campaign.held.delete(own);
  clearInterval(timer);
  ended.abort();
  stopListening();
  if (lost || own.is_released) return { result, lost, may_have_resigned: own.is_released && result.status === "fulfilled" };
  // The work has kept the timer from running. Only a lock that is still there was held all the time.
  const is_in_doubt = since_success() >= times.stop;
  // Others needn't wait for the ttl. If this fails, they have to.
  const ending = await release(campaign, index);
  if (ending === "failed" ? is_in_doubt : ending !== "released") lose();
  return { result, lost, may_have_resigned: ending === "missing" && !is_in_doubt };
}

function settled<T>(result: PromiseSettledResult<T>): T {
  if (result.status === "rejected") throw result.reason;
  return result.value;
}

export async function lock<T>(parts: ClientParts, name: string, work: Work<T>, options: LockOptions): Promise<T> {
  const { signal, timeout, wait = "0s", holder = defaultHolder() } = options;
  check("lock()", "the holder", holder, a_text);
  const campaign = { ...parts, name, holder, ttl: ttlOf(options.ttl), signal, timeout };
  const { result, lost } = await hold(campaign, await acquire(campaign, parseDuration(wait)), work);
  if (lost) throw result.status === "rejected" && result.reason !== lost ? lossOf(name, result.reason) : lost;
  return settled(result);
}

export async function elect<T>(
  parts: ClientParts,
  name: string,
  candidate: string,
  work: Work<T>,
  options: ElectOptions,
): Promise<T> {
  const { signal, timeout } = options;
  check("elect()", "the candidate", candidate, a_text);
  const campaign = { ...parts, name, holder: candidate, ttl: ttlOf(options.ttl), signal, timeout, is_election: true };
  while (true) {
    const { result, lost, may_have_resigned } = await hold(campaign, await acquire(campaign, Infinity), work);
    if (!lost || may_have_resigned) return settled(result);
  }
}
