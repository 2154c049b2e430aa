// Streams that continue on another node, after the last cursor, when theirs fails.
import { parseJson } from "./names.js";
import { attemptTime, type Nodes } from "./nodes.js";
import { endedByNode, openStream, type OpenStream, type StreamOptions } from "./opening.js";
import type { StreamKind, StreamMessage } from "./requests.js";
import type { Texts } from "./socket.js";
import { heartbeat_ms } from "./transport.js";
import { decodeValue, expiryOf, type Bytes, type Expiry } from "./values.js";

const silence_ms_max = 20_000;

/**
 * How long a node may be silent: three heartbeats. On a slow network, one large message can take longer, and a WebSocket
 * shows nothing of it until it is complete. So the limit doubles while one connection after the other gets nowhere.
 */
function silenceLimit(fruitless: number): number {
  return Math.min(3 * heartbeat_ms * 2 ** Math.max(0, fruitless - 1), silence_ms_max);
}

// The cursor until all current values have arrived.
const before_everything = "0";

async function* textsOf({ first, rest }: OpenStream): Texts {
  yield first;
  yield* rest;
}

/** Holds back the messages of a transaction until the last has come, so that no timer or frame runs between them. */
class TransactionBuffer {
  private readonly held: StreamMessage[] = [];
  private held_length = 0;

  /** Returns the messages to pass on now. */
  take(message: StreamMessage, length: number): StreamMessage[] {
    if (message.type === "progress" || message.type === "subscribed") return [message];
    if (message.type === "gap") this.held.length = 0;
    this.held_length += length;
    // Deleting a folder can make millions of messages.
    if (this.held.push(message) < 1000 && this.held_length < 16e6 && message.more) return [];
    this.held_length = 0;
    return this.held.splice(0);
  }
}

interface FollowOptions extends StreamOptions {
  /**
   * Each connection starts with the current values, because a resumed watch doesn't say when it has caught up. The caller
   * gets each message at once, and must discard an incomplete transaction.
   */
  reloads?: boolean;
}

/** All messages after `cursor`. Ends only with an error: that of the signal, or a refusal. */
export async function* follow(
  nodes: Nodes,
  kind: StreamKind,
  name: string,
  options: FollowOptions,
  cursor?: string,
  cluster = "0",
): AsyncGenerator<StreamMessage> {
  const { prefix = false, reloads, signal, timeout, onConnection } = options;
  const timeout_ms = nodes.callTime(timeout);
  const transaction = new TransactionBuffer();
  let lost: string | undefined;
  // Connections that fell silent since the stream last got on.
  let fruitless = 0;
  while (true) {
    // From there, a node would send only changes, and so nothing about a value that a new cluster never had.
    if (kind === "watch" && !prefix && cursor === before_everything) cursor = undefined;
    if (reloads) cursor = undefined;
    const open_ms = attemptTime(timeout_ms, nodes.count);
    const silence_ms = () => silenceLimit(fruitless);
    const request = { stream: () => ({ kind, name, prefix, cursor }), cluster: () => cluster, open_ms, token_ms: timeout_ms, silence_ms };
    const stream = await openStream(nodes, request, options, lost);
    let failure: unknown = endedByNode();
    try {
      void onConnection?.(null);
      let is_first = true;
      for await (const batch of textsOf(stream)) {
        for (const text of batch) {
          const message = parseJson(text) as StreamMessage;
          const has_place = message.cursor !== before_everything;
          if (has_place && !is_first && message.type !== "subscribed") fruitless = 0;
          is_first = false;
          // A first `progress` that only names the cluster must not move a new stream to the beginning of the history.
          if (has_place || message.type !== "progress") cursor = message.cursor;
          cluster = message.cluster ?? cluster;
          if (cluster !== "0") message.cluster = cluster;
          for (const ready of reloads ? [message] : transaction.take(message, text.length)) yield ready;
        }
      }
    } catch (error) {
      failure = error;
      if (stream.attempt.was_silent) fruitless += 1;
    } finally {
      stream.attempt.end();
    }
    signal?.throwIfAborted();
    await onConnection?.(failure);
    lost = stream.base;
    // This counts as a whole round, so that there is always a pause.
    await nodes.leave(lost, nodes.count, signal);
  }
}

export interface Update extends Expiry {
  name: string;
  /** Null: the value doesn't exist, was deleted or has expired. */
  value: Bytes | null;
  index: number;
  /** The value is a lock. */
  lock?: boolean;
  /** With `prefix`: the folder is incomplete until an update without this, or until `onSynced`. */
  more?: boolean;
}

/** Tells versions apart. The index alone doesn't: a cluster that was set up anew may give it to another value. */
function versionOf({ index, value, value_base64 }: StreamMessage): string {
  const content = value ?? value_base64 ?? "";
  let hash = 0x811c9dc5; // FNV-1a
  for (let i = 0; i < content.length; i += 1) hash = Math.imul(hash ^ content.charCodeAt(i), 0x01000193);
  return `${index} ${hash}`;
}

/** Makes updates from the messages of a watch, also where a gap hides some. */
export class Watched {
  /** Version of each value; empty: it doesn't exist. */
  private readonly known = new Map<string, string>();
  /** After a gap: the names that the node hasn't sent again. */
  private unconfirmed: Set<string> | null = null;
  private is_in_transaction = false;

  constructor(private readonly prefix: boolean) {}

  take(message: StreamMessage): Update[] {
    const { type, name, index = 0 } = message;
    if (type === "gap") this.unconfirmed = new Set(this.known.keys());
    if (type === "synced") {
      const gone = [...(this.unconfirmed ?? [])];
      this.unconfirmed = null;
      for (const lost of gone) this.known.delete(lost);
      return gone.map((lost) => ({ name: lost, value: null, index: parseInt(message.cursor), more: true }));
    }
    if (type !== "value" || name === undefined) return [];
    this.unconfirmed?.delete(name);
    const value = decodeValue(message);
    const now = value === null ? "" : versionOf(message);
    // The loop waits for the end of a transaction, even if it knows that version.
    const ends_transaction = this.is_in_transaction && !message.more && message.cursor !== before_everything;
    if (this.known.get(name) === now && !ends_transaction) return [];
    this.is_in_transaction = message.more === true;
    if (value === null && this.prefix) this.known.delete(name);
    else this.known.set(name, now);
    const more = message.more || (this.prefix && message.cursor === before_everything);
    return [{ name, value, index, ...expiryOf(message), ...(message.lock && { lock: true }), ...(more ? { more } : {}) }];
  }
}

export interface Change extends Expiry {
  /** gap: changes are missing here. The current values follow, each as `value`. */
  type: "created" | "updated" | "deleted" | "gap" | "value";
  /** Empty for a gap. */
  name: string;
  /** Of a deletion: the deleted value. */
  value: Bytes | null;
  /** Of the change. */
  index: number;
  /** The value is a lock. */
  lock?: boolean;
  /** A TTL ended the value. */
  expired?: boolean;
  /** Further changes of the same transaction follow. */
  more?: boolean;
  previous?: { value: Bytes | null; index: number };
  /** Pass it to events() to get everything after this change. */
  cursor: string;
  /** Pass it with `cursor`, to get a gap if the cluster was recreated. */
  cluster?: string;
}

/** Null for messages that only keep the stream alive. */
export function changeOf(message: StreamMessage): Change | null {
  const { type, name = "", index = 0, deleted_index, expired, prev_value, cursor } = message;
  if (type === "subscribed" || type === "progress" || type === "synced") return null;
  const change: Change = { type, name, value: decodeValue(message), index: deleted_index ?? index, cursor };
  Object.assign(change, expiryOf(message));
  if (message.lock) change.lock = true;
  if (message.cluster) change.cluster = message.cluster;
  if (message.more) change.more = true;
  if (expired) change.expired = true;
  if (prev_value) change.previous = { value: decodeValue(prev_value), index: prev_value.index };
  return change;
}
