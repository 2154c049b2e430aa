// Streams that continue on another node, after the last cursor, when theirs fails.
import { ArgumentError } from "./arguments.js";
import { withToken, type Attempt } from "./attempt.js";
import { CairnError, errorOf, hasStatus, maySucceedLater } from "./error.js";
import type { CallOptions, Nodes } from "./nodes.js";
import { streamPath, type StreamKind, type StreamMessage } from "./requests.js";
import { decodeValue, type Bytes } from "./values.js";

export interface StreamOptions extends CallOptions {
  /** Follows all names that start with the given one. */
  prefix?: boolean;
  /**
   * Called with null when a node sends the stream, and with the reason whenever it has to be opened again. That waits for
   * the promise if one is returned.
   */
  onConnection?(failure: unknown): void | Promise<void>;
}

// Nodes send something every 9 seconds.
const silence_ms = 20_000;
// More waits only while the current values arrive: they can't be resumed in the middle.
const waiting_max = 10_000;

/** The texts that a WebSocket receives, until it is closed. */
async function* socketTexts(socket: WebSocket, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  let waiting: string[] = [];
  let is_open = true;
  let wake = () => {};
  const close = () => {
    is_open = false;
    socket.close();
    wake();
  };
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    waiting.push(data);
    if (waiting.length > waiting_max && !data.endsWith('"cursor":"0"}')) close();
    else wake();
  };
  socket.onclose = close;
  attempt.signal.addEventListener("abort", close);
  if (attempt.signal.aborted) close();
  let limit_ms = nodes.attempt_ms;
  while (is_open || waiting.length > 0) {
    const texts = waiting;
    waiting = [];
    yield* texts;
    if (is_open && waiting.length === 0) await attempt.within(limit_ms, new Promise<void>((done) => (wake = done)));
    limit_ms = silence_ms;
  }
}

/** The lines of a response. */
async function* lineTexts(url: string, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  const init = { headers: { Accept: "application/x-ndjson" }, signal: attempt.signal };
  const response = await withToken(nodes.token, (token) =>
    attempt.within(nodes.attempt_ms, nodes.fetch(url, init, token)),
  );
  if (!response.ok || !response.body) throw await attempt.within(nodes.attempt_ms, errorOf(response));
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let line = "";
  while (true) {
    const { done, value } = await attempt.within(silence_ms, reader.read());
    if (done) return;
    const [end = "", ...next] = decoder.decode(value, { stream: true }).split("\n");
    line += end;
    for (const begun of next) {
      if (line) yield line;
      line = begun;
    }
  }
}

/** The messages of one connection. */
async function* messagesFrom(base: string, path: string, nodes: Nodes, signal?: AbortSignal): AsyncGenerator<string> {
  const attempt = nodes.begin(signal);
  try {
    // Browsers send only six requests to a node at a time, but allow many WebSockets.
    const open = nodes.options.openSocket ?? (typeof WebSocket === "undefined" ? null : openSocket);
    if (open) {
      const token = await nodes.token();
      const protocols = token === undefined ? [] : ["cairn.v1.json", `cairn.bearer.${token}`];
      let has_message = false;
      for await (const text of socketTexts(open(base.replace(/^http/, "ws") + path, protocols), nodes, attempt)) {
        has_message = true;
        yield text;
      }
      if (has_message || attempt.signal.aborted) return;
    }
    // Browsers don't say why a WebSocket failed. A request gets the error, or the stream if a proxy blocks WebSockets.
    yield* lineTexts(base + path, nodes, attempt);
  } finally {
    attempt.end();
  }
}

function openSocket(url: string, protocols: string[]): WebSocket {
  return new WebSocket(url, protocols);
}

/** All messages after `cursor`. Ends only with an error: that of the signal, or a refusal. */
export async function* follow(
  nodes: Nodes,
  kind: StreamKind,
  name: string,
  { prefix = false, signal, onConnection }: StreamOptions,
  cursor?: string,
): AsyncGenerator<StreamMessage> {
  let tried = 0;
  while (true) {
    signal?.throwIfAborted();
    const base = nodes.current;
    let is_live = false;
    let failure: unknown = new Error("The node ended the stream.");
    try {
      for await (const text of messagesFrom(base, streamPath(kind, name, prefix, cursor), nodes, signal)) {
        const message = JSON.parse(text) as StreamMessage;
        if (!is_live) void onConnection?.(null);
        is_live = true;
        cursor = message.cursor;
        yield message;
      }
    } catch (error) {
      // A function may return a better token next time.
      const is_over = hasStatus(error, 401) ? typeof nodes.options.token !== "function" : !maySucceedLater(error);
      if (error instanceof ArgumentError || (error instanceof CairnError && is_over)) throw error;
      failure = error;
    }
    signal?.throwIfAborted();
    await onConnection?.(failure);
    // A stream that was live counts as a whole round, so that there is always a pause.
    tried = is_live ? nodes.count : tried + 1;
    await nodes.leave(base, tried, signal);
  }
}

export interface Update {
  name: string;
  /** Null: the value doesn't exist, was deleted or has expired. */
  value: Bytes | null;
  index: number;
  /** ISO 8601 */
  expire?: string;
}

/** Makes updates from the messages of a watch, also where a gap hides some. */
export class Watched {
  /** Index of each value; 0: it doesn't exist. */
  private readonly known = new Map<string, number>();
  /** After a gap: the names that the node hasn't sent again. */
  private unconfirmed: Set<string> | null = null;

  constructor(private readonly prefix: boolean) {}

  take(message: StreamMessage): Update[] {
    const { type, name, index = 0, expire } = message;
    if (type === "gap") this.unconfirmed = new Set(this.known.keys());
    if (type === "synced") {
      const gone = [...(this.unconfirmed ?? [])];
      this.unconfirmed = null;
      for (const lost of gone) this.known.delete(lost);
      return gone.map((lost) => ({ name: lost, value: null, index: parseInt(message.cursor) }));
    }
    if (type !== "value" || name === undefined) return [];
    this.unconfirmed?.delete(name);
    const value = decodeValue(message);
    const now = value === null ? 0 : index;
    if (this.known.get(name) === now) return [];
    if (value === null && this.prefix) this.known.delete(name);
    else this.known.set(name, now);
    return [{ name, value, index, ...(expire === undefined ? {} : { expire }) }];
  }
}

export interface Change {
  /** gap: changes are missing here. The current values follow, each as `value`. */
  type: "created" | "updated" | "deleted" | "gap" | "value";
  /** Empty for a gap. */
  name: string;
  /** Of a deletion: the deleted value. */
  value: Bytes | null;
  /** Of the change. */
  index: number;
  expire?: string;
  /** A TTL ended the value. */
  expired?: boolean;
  previous?: { value: Bytes | null; index: number };
  /** Pass it to events() to get everything after this change. */
  cursor: string;
}

/** Null for messages that only keep the stream alive. */
export function changeOf(message: StreamMessage): Change | null {
  const { type, name = "", index = 0, deleted_index, expire, expired, prev_value, cursor } = message;
  if (type === "subscribed" || type === "progress" || type === "synced") return null;
  const change: Change = { type, name, value: decodeValue(message), index: deleted_index ?? index, cursor };
  if (expire !== undefined) change.expire = expire;
  if (expired) change.expired = true;
  if (prev_value) change.previous = { value: decodeValue(prev_value), index: prev_value.index };
  return change;
}
