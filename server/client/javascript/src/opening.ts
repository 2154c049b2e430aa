// Opens a stream on whichever node answers first. A node that is paused or cut off accepts the connection and then
// sends nothing, so the next node is asked without giving up the one before.
import { ArgumentError } from "./arguments.js";
import { Attempt, pause } from "./attempt.js";
import { CairnError, hasStatus, maySucceedLater } from "./error.js";
import { spreadPause, type CallOptions, type Nodes } from "./nodes.js";
import type { Texts } from "./socket.js";
import { textsFrom, type StreamRequest } from "./transport.js";
import { isTlsFault, unreachable } from "./unreachable.js";

/** `timeout` limits the wait for one node as it does in a call. The stream itself has no limit. */
export interface StreamOptions extends CallOptions {
  /** Follows all names that start with the given one. That is the default for a name that ends with a slash. */
  prefix?: boolean | undefined;
  /**
   * Called with null when a node sends the stream, and with the reason whenever it has to be opened again. That waits for
   * the promise if one is returned.
   */
  onConnection?(failure: unknown): void | Promise<void>;
}

/** Its owner must end `attempt`. */
export interface OpenStream {
  base: string;
  attempt: Attempt;
  first: string[];
  rest: Texts;
}

interface FailedAttempt {
  base: string;
  failure: unknown;
}

// After this time without a message, the client also tries the next node.
const head_start_ms = 400;

export function endedByNode(): Error {
  return new Error("The node ended the stream.");
}

/** No other node would answer differently. */
function isFinal(error: unknown, nodes: Nodes): boolean {
  // A function may return a better token next time.
  if (hasStatus(error, 401)) return typeof nodes.options.token !== "function";
  return error instanceof ArgumentError || (error instanceof CairnError && !maySucceedLater(error));
}

/** `failures` counts this node's failed attempts since the stream was last open. */
async function tryNode(
  base: string,
  failures: number,
  request: StreamRequest,
  nodes: Nodes,
  attempt: Attempt,
): Promise<OpenStream | FailedAttempt> {
  try {
    if (failures > 0) await pause(spreadPause(failures - 1), attempt.signal);
    attempt.signal.throwIfAborted();
    const rest = textsFrom(base, request, nodes, attempt);
    const { done, value: first } = await rest.next();
    if (done) throw endedByNode();
    return { base, attempt, first, rest };
  } catch (failure) {
    attempt.end();
    return { base, failure };
  }
}

/** Returns null if no attempt ends within `head_start_ms`. */
async function firstResult<Result>(results: Promise<Result>[], signal?: AbortSignal): Promise<Result | null> {
  const waiting = new Attempt(signal);
  try {
    return await Promise.race([...results, pause(head_start_ms, waiting.signal).then(() => null)]);
  } finally {
    waiting.end();
  }
}

/**
 * Tries until a node sends a message; the client then uses that node. `lost`: the node whose stream has just failed,
 * which is asked last. Throws a refusal, or the reason of the signal. Wrong certificates on all nodes end only a stream
 * that was never open: others wait for the repair.
 */
export async function openStream(nodes: Nodes, request: StreamRequest, options: StreamOptions, lost?: string): Promise<OpenStream> {
  const { signal, onConnection } = options;
  const failures = new Map(lost === undefined ? [] : [[lost, 1]]);
  const failuresOf = (base: string) => failures.get(base) ?? 0;
  const untrusted = new Set<string>();
  const pending = new Map<string, { attempt: Attempt; result: Promise<OpenStream | FailedAttempt> }>();
  try {
    while (true) {
      signal?.throwIfAborted();
      const idle = nodes.in_order.filter((base) => !pending.has(base));
      const [next] = idle.sort((one, other) => failuresOf(one) - failuresOf(other));
      if (next !== undefined) {
        const attempt = nodes.begin(signal);
        pending.set(next, { attempt, result: tryNode(next, failuresOf(next), request, nodes, attempt) });
      }
      const results = [...pending.values()].map(({ result }) => result);
      const result = await firstResult(results, signal);
      signal?.throwIfAborted();
      if (!result) continue;
      const { base } = result;
      pending.delete(base);
      if ("first" in result) {
        nodes.moveTo(base);
        return result;
      }
      if (isFinal(result.failure, nodes)) throw result.failure;
      if (lost === undefined && isTlsFault(result.failure)) untrusted.add(base);
      if (nodes.in_order.every((each) => untrusted.has(each))) throw unreachable(base, result.failure);
      failures.set(base, failuresOf(base) + 1);
      await onConnection?.(result.failure);
    }
  } finally {
    for (const { attempt } of pending.values()) attempt.end();
  }
}
