// One stream from one node, over a WebSocket or as lines of a response.
import { withToken, type Attempt } from "./attempt.js";
import { errorOf, hasStatus } from "./error.js";
import type { Nodes } from "./nodes.js";
import { inStore, streamPath, withQuery, type StreamKind } from "./requests.js";
import { SharedSocket, type WithTimeout } from "./socket.js";

/** The stream to request from a node, and its timeouts. */
export interface StreamRequest {
  /** The parameters that nodes of every version know. */
  stream: { kind: StreamKind; name: string; prefix: boolean; cursor?: string };
  /** Id of the cluster that gave out the cursor; "0": unknown. */
  cluster: string;
  /** Timeout for the first message. */
  open_ms: number;
  /** Timeout for each later message, from a node that sends heartbeats. */
  silence_ms(): number;
}

export const heartbeat_ms = 1000;
/** Nodes that don't know `heartbeat` send something every 9 seconds. */
export const silence_ms_max = 20_000;

/** For each client, the sockets that take further streams, by address and token. */
const shared_sockets = new WeakMap<Nodes, Map<string, SharedSocket>>();

/** The lines of a response. */
async function* lineTexts(url: string, nodes: Nodes, attempt: Attempt, inTime: WithTimeout): AsyncGenerator<string> {
  const init = { headers: { Accept: "application/x-ndjson" }, signal: attempt.signal };
  const response = await withToken(nodes.token, (token) => inTime(nodes.fetch(url, init, token)));
  if (!response.ok || !response.body) throw await inTime(errorOf(response));
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let line = "";
  while (true) {
    const { done, value } = await inTime(reader.read());
    if (done) return;
    const [end = "", ...next] = decoder.decode(value, { stream: true }).split("\n");
    line += end;
    for (const begun of next) {
      if (line) yield line;
      line = begun;
    }
  }
}

/**
 * Browsers send only six requests to a node at a time, but allow many WebSockets. Node.js has no such limit, and its
 * WebSocket keeps the process alive until the node confirms the close, which a paused node doesn't.
 */
function prefersSockets(): boolean {
  const { process } = globalThis as { process?: { versions?: { node?: string } } };
  return typeof WebSocket !== "undefined" && process?.versions?.node === undefined;
}

/** Returns null if a WebSocket can't carry the token; the caller then uses a plain request. */
function socketFor(base: string, token: string | undefined, nodes: Nodes): SharedSocket | null {
  // Other characters can't be in the name of a subprotocol.
  if (token !== undefined && !/^[\w!#$%&'*+.^`|~-]*$/.test(token)) return null;
  const sockets = shared_sockets.get(nodes) ?? new Map<string, SharedSocket>();
  const key = `${base} ${token ?? ""}`;
  const found = sockets.get(key);
  if (found) return found;
  const { openSocket: open, store } = nodes.options;
  const protocols = token === undefined ? [] : ["cairn.v1.json", `cairn.bearer.${token}`];
  const address = base.replace(/^http/, "ws") + inStore("/v1/stream", store);
  const socket = new SharedSocket(open ? open(address, protocols) : new WebSocket(address, protocols), () => {
    if (sockets.get(key) === socket) sockets.delete(key);
  });
  shared_sockets.set(nodes, sockets.set(key, socket));
  return socket;
}

/** `newer` has the parameters that older nodes reject. */
async function* textsAt(base: string, request: StreamRequest, newer: Record<string, string>, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  let has_message = false;
  const inTime: WithTimeout = (work) => attempt.unlessSilent(has_message ? request.silence_ms() : request.open_ms, work);
  const socket = nodes.options.openSocket || prefersSockets() ? socketFor(base, await nodes.token(), nodes) : null;
  for await (const text of socket?.subscribe({ ...request.stream, ...newer }, attempt, inTime) ?? []) {
    has_message = true;
    yield text;
  }
  attempt.signal.throwIfAborted();
  if (has_message) return;
  // Browsers don't say why a WebSocket failed. A request gets the error, or the stream if a proxy blocks WebSockets.
  const { kind, name, prefix, cursor } = request.stream;
  const url = withQuery(base + inStore(streamPath(kind, name, prefix, cursor), nodes.options.store), newer);
  for await (const text of lineTexts(url, nodes, attempt, inTime)) {
    has_message = true;
    yield text;
  }
}

/** The messages of the node at `base`, until it ends the stream. The caller ends `attempt`, which ends the stream. */
export async function* textsFrom(base: string, request: StreamRequest, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  try {
    yield* textsAt(base, request, { heartbeat: `${heartbeat_ms / 1000}s`, cluster: request.cluster }, nodes, attempt);
  } catch (error) {
    if (!hasStatus(error, 400)) throw error;
    // Older nodes reject both parameters. That isn't remembered, because the node may be upgraded before the next time.
    yield* textsAt(base, { ...request, silence_ms: () => silence_ms_max }, {}, nodes, attempt);
  }
}
