// Locks and leader election, with the same rules and defaults as `cairn lock` and `cairn elect`.
import { pause, stopwatch } from "./attempt.js";
import { CairnError, hasStatus, maySucceedLater } from "./error.js";
import type { CallOptions } from "./nodes.js";
import type { DeleteOptions } from "./options.js";
import type { SetOptions } from "./requests.js";
import type { Update } from "./stream.js";
import { isTlsFault } from "./unreachable.js";
import { parseDuration, type Bytes, type Value } from "./values.js";

/** The methods of the client that locks use. */
interface Client {
  get(name: string, options: CallOptions): Promise<Value | null>;
  set(name: string, value: Bytes, options: SetOptions & CallOptions): Promise<{ index: number }>;
  renew(name: string, ttl: string, index: number, options: CallOptions): Promise<void>;
  delete(name: string, options: DeleteOptions): Promise<Value | null>;
  watch(name: string, options: CallOptions): AsyncIterable<Update>;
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
  ttl?: string;
}

export interface LockOptions extends ElectOptions {
  /** How long to wait for another holder. Default: 0s. */
  wait?: string;
  /** The value of the lock, for people who ask who has it. */
  holder?: string;
}

const full_pause_ms = 1000;

/** Milliseconds since the last successful request was sent. The lock never expires before the whole ttl is over. */
export function lockTimes(ttl_ms: number) {
  return { check: ttl_ms / 24, renew: ttl_ms / 4, stop: (ttl_ms / 3) * 2 };
}

interface Acquired {
  index: number;
  /** Since the request was sent. */
  age: () => number;
}

interface Campaign {
  client: Client;
  name: string;
  holder: string;
  ttl: string;
  /** Of the caller. */
  signal: AbortSignal | undefined;
  timeout: string | undefined;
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

/** Waits until the value doesn't exist, or the limit is over. */
async function waitUntilFree({ client, name, signal }: Campaign, limit_ms: number): Promise<void> {
  const waiting = new AbortController();
  const end = () => waiting.abort();
  signal?.addEventListener("abort", end);
  // Timers can't be longer.
  const timer = setTimeout(end, Math.min(limit_ms, 2 ** 31 - 1));
  try {
    for await (const { value } of client.watch(name, { signal: waiting.signal })) if (value === null) return;
  } catch (error) {
    if (!waiting.signal.aborted) throw error;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", end);
  }
}

/**
 * Waits until a write has a chance. Each refused write costs a log entry, so a waiter that has lost `races` pauses for a
 * random time and reads first. After some seconds it joins a race again, or it could starve.
 */
async function waitForChance(campaign: Campaign, races: number, limit_ms: number): Promise<void> {
  const { client, name, signal, timeout } = campaign;
  const waited = stopwatch();
  // The next write reports a failure.
  const exists = () => client.get(name, { signal, timeout }).catch(() => null);
  do {
    await waitUntilFree(campaign, limit_ms - waited());
    if (waited() >= Math.min(races * 1000, 10_000, limit_ms)) return;
    await pause(Math.min(Math.random() * Math.min(1000, 16 * 4 ** races), limit_ms - waited()), signal);
  } while ((await exists()) && waited() < limit_ms);
}

/** After a late response, little of the ttl may be left, or none. A renewal shows which. Null: the lock can't be used. */
async function confirm({ client, name, ttl, signal, timeout }: Campaign, { index, age }: Acquired): Promise<Acquired | null> {
  const times = lockTimes(parseDuration(ttl));
  // A renewal can be late too.
  for (let tries = 0; tries < 3 && age() >= (tries === 0 ? times.renew : times.stop); tries += 1) {
    const sent = stopwatch();
    try {
      await client.renew(name, ttl, index, { signal, timeout });
      age = sent;
    } catch (error) {
      if (hasStatus(error, 404, 412)) return null;
      if (age() >= times.stop) throw error;
    }
  }
  return age() < times.stop ? { index, age } : null;
}

async function acquire(campaign: Campaign, wait_ms: number): Promise<Acquired> {
  const { client, name, holder, ttl, signal, timeout } = campaign;
  const waited = stopwatch();
  let races = 0;
  while (true) {
    const age = stopwatch();
    try {
      const { index } = await client.set(name, holder, { create: true, ttl, signal, timeout });
      campaign.has_reached_cluster = true;
      const acquired = await confirm(campaign, { index, age });
      if (acquired) return acquired;
    } catch (error) {
      const left_ms = wait_ms - waited();
      const is_taken = hasStatus(error, 412);
      // If all candidates gave up, nobody would lead once there is room again.
      const needs_room = wait_ms === Infinity && error instanceof CairnError && error.code === "QUOTA_EXCEEDED";
      if (!is_taken && !needs_room && !maySucceedLater(error)) throw error;
      // A candidate that has reached the cluster before waits for the repair of its certificates.
      if (isTlsFault(error) && !campaign.has_reached_cluster) throw error;
      campaign.has_reached_cluster ||= is_taken;
      if (needs_room || isTlsFault(error)) await pause(full_pause_ms, signal);
      if (left_ms <= 0) throw is_taken ? new CairnError(`${JSON.stringify(name)} is locked.`, error) : error;
      if (is_taken) await waitForChance(campaign, races++, left_ms);
    }
    signal?.throwIfAborted();
  }
}

interface Outcome<T> {
  result: PromiseSettledResult<T>;
  /** Why the lock was lost; null: it was released. */
  lost: CairnError | null;
}

/** Calls `work` and renews the lock until it has ended. */
async function hold<T>(campaign: Campaign, { index, age }: Acquired, work: Work<T>): Promise<Outcome<T>> {
  const { client, name, holder, ttl, signal, timeout } = campaign;
  const times = lockTimes(parseDuration(ttl));
  const ended = new AbortController();
  const held = new AbortController();
  let lost: CairnError | null = null;
  let since_success = age;
  let since_attempt = age;
  let is_renewing = false;
  const lose = (cause?: unknown) => {
    clearInterval(timer);
    lost ??= new CairnError(`The lock ${JSON.stringify(name)} was lost.`, { code: "LOCK_LOST", cause });
    held.abort(lost);
  };
  const renew = async () => {
    is_renewing = true;
    since_attempt = stopwatch();
    const sent = since_attempt;
    try {
      const options = { signal: ended.signal, timeout: `${times.renew}ms` };
      await client.renew(name, ttl, index, options);
      since_success = sent;
      // A cluster that was set up anew can give the same index to somebody else.
      if ((await client.get(name, options))?.value !== holder) lose();
    } catch (error) {
      if (hasStatus(error, 404, 412)) lose(error);
    }
    is_renewing = false;
  };
  const isValid = () => {
    if (ended.signal.aborted) return false;
    if (since_success() >= times.stop) lose();
    return !lost;
  };
  // Often, because a timer stands still while the machine sleeps.
  const timer = setInterval(() => {
    if (isValid() && !is_renewing && since_attempt() >= times.renew) void renew();
  }, times.check);
  const stop = () => held.abort(signal?.reason);
  signal?.addEventListener("abort", stop);
  const begin = async () => {
    signal?.throwIfAborted();
    return work({ index, signal: held.signal, isValid });
  };
  const [result] = await Promise.allSettled([begin()]);
  clearInterval(timer);
  ended.abort();
  signal?.removeEventListener("abort", stop);
  if (lost) return { result, lost };
  // The work has kept the timer from running. Only a lock that is still there was held all the time.
  const is_in_doubt = since_success() >= times.stop;
  // Others needn't wait for the ttl. If this fails, they have to.
  const released = await client.delete(name, { index, timeout }).catch(() => null);
  if (is_in_doubt && !released) lose();
  return { result, lost };
}

function settled<T>(result: PromiseSettledResult<T>): T {
  if (result.status === "rejected") throw result.reason;
  return result.value;
}

export async function lock<T>(client: Client, name: string, work: Work<T>, options: LockOptions): Promise<T> {
  const { signal, timeout, wait = "0s", holder = defaultHolder() } = options;
  const campaign = { client, name, holder, ttl: ttlOf(options.ttl), signal, timeout };
  const { result, lost } = await hold(campaign, await acquire(campaign, parseDuration(wait)), work);
  if (lost) throw lost;
  return settled(result);
}

export async function elect<T>(
  client: Client,
  name: string,
  candidate: string,
  work: Work<T>,
  options: ElectOptions,
): Promise<T> {
  const { signal, timeout } = options;
  const campaign = { client, name, holder: candidate, ttl: ttlOf(options.ttl), signal, timeout };
  while (true) {
    const { result, lost } = await hold(campaign, await acquire(campaign, Infinity), work);
    if (!lost) return settled(result);
  }
}
