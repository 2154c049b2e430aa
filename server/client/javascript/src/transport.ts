// One stream from one node, over a WebSocket or as lines of a response.
import { withToken, type Attempt } from "./attempt.js";
import { errorOf, hasStatus } from "./error.js";
import type { Nodes } from "./nodes.js";
import { inStore, withQuery } from "./requests.js";

/** What to ask a node for, and how long to wait. */
export interface Asked {
  /** With the query that nodes of every version know. */
  path: string;
  /** Id of the cluster that gave out the cursor; "0": unknown. */
  cluster: string;
  /** For the first message. */
  open_ms: number;
  /** For each later one, from a node that sends heartbeats. */
  silence_ms(): number;
}

export const heartbeat_ms = 1000;
/** Nodes that don't know `heartbeat` send something every 9 seconds. */
export const silence_ms_max = 20_000;
// More waits only while the current values arrive: they can't be resumed in the middle.
const waiting_max = 10_000;

/** Waits for something from the node, and ends the attempt if that takes too long. */
type Await = <T>(work: Promise<T>) => Promise<T>;

/** The texts that a WebSocket receives, until it is closed. */
async function* socketTexts(socket: WebSocket, attempt: Attempt, inTime: Await): AsyncGenerator<string> {
  let waiting: string[] = [];
  let is_open = true;
  let wake = () => {};
  const close = () => {
    if (!is_open) return;
    is_open = false;
    socket.close();
    wake();
  };
  socket.onmessage = ({ data }: MessageEvent<string>) => {
    if (!is_open) return;
    waiting.push(data);
    if (waiting.length > waiting_max && !data.endsWith('"cursor":"0"}')) close();
    else wake();
  };
  socket.onclose = close;
  // In Node.js 22, no `close` follows a failed handshake.
  socket.onerror = close;
  attempt.signal.addEventListener("abort", close);
  if (attempt.signal.aborted) close();
  while (is_open || waiting.length > 0) {
    const texts = waiting;
    waiting = [];
    yield* texts;
    if (is_open && waiting.length === 0) await inTime(new Promise<void>((done) => (wake = done)));
  }
}

/** The lines of a response. */
async function* lineTexts(url: string, nodes: Nodes, attempt: Attempt, inTime: Await): AsyncGenerator<string> {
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

/** Null: a request has to do. */
async function openSocket(url: string, nodes: Nodes): Promise<WebSocket | null> {
  const { openSocket: open } = nodes.options;
  if (!open && !prefersSockets()) return null;
  const token = await nodes.token();
  // Other characters can't be in the name of a subprotocol.
  if (token !== undefined && !/^[\w!#$%&'*+.^`|~-]*$/.test(token)) return null;
  const protocols = token === undefined ? [] : ["cairn.v1.json", `cairn.bearer.${token}`];
  const address = url.replace(/^http/, "ws");
  return open ? open(address, protocols) : new WebSocket(address, protocols);
}

async function* textsAt(url: string, asked: Asked, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  let has_message = false;
  const inTime: Await = (work) => attempt.unlessSilent(has_message ? asked.silence_ms() : asked.open_ms, work);
  const socket = await openSocket(url, nodes);
  for await (const text of socket ? socketTexts(socket, attempt, inTime) : []) {
    has_message = true;
    yield text;
  }
  attempt.signal.throwIfAborted();
  if (has_message) return;
  // Browsers don't say why a WebSocket failed. A request gets the error, or the stream if a proxy blocks WebSockets.
  for await (const text of lineTexts(url, nodes, attempt, inTime)) {
    has_message = true;
    yield text;
  }
}

/** The messages of the node at `base`, until it ends the stream. The caller ends `attempt`, which closes the connection. */
export async function* textsFrom(base: string, asked: Asked, nodes: Nodes, attempt: Attempt): AsyncGenerator<string> {
  const url = base + inStore(asked.path, nodes.options.store);
  try {
    yield* textsAt(withQuery(url, { heartbeat: `${heartbeat_ms / 1000}s`, cluster: asked.cluster }), asked, nodes, attempt);
  } catch (error) {
    if (!hasStatus(error, 400)) throw error;
    // Older nodes reject both parameters. That isn't remembered, because the node may be upgraded before the next time.
    yield* textsAt(url, { ...asked, silence_ms: () => silence_ms_max }, nodes, attempt);
  }
}
