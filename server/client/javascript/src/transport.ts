// One stream from one node, over a WebSocket or as lines of a response.
import { Attempt, withToken } from "./attempt.js";
import { errorOf } from "./error.js";
import type { Nodes } from "./nodes.js";
import { inStore, streamPath, withQuery, type StreamKind } from "./requests.js";
import { isResumable, waiting_max, type Texts, type WithTimeout } from "./socket.js";
import { socketsTo, type SocketPool } from "./socket_pool.js";
import { Turns, turnsAt } from "./turns.js";
import { limitedSource } from "./token_function.js";

/** The stream to request from a node, and its timeouts. */
export interface StreamRequest {
  /** The cursor is that of the last message that was read. */
  stream(): { kind: StreamKind; name: string; prefix: boolean; cursor?: string };
  /** Id of the cluster that gave out the cursor; "0": unknown. */
  cluster(): string;
  /** Timeout for the first message. */
  open_ms: number;
  /** For a call of the token function. */
  token_ms: number;
  /** Timeout for each later message. */
  silence_ms(): number;
}

export const heartbeat_ms = 1000;
// The shortest that nodes accept. A turn ends with a message, so that even a quiet stream's cursor advances.
const turn_heartbeat_ms = 250;

async function* linesOf(response: Response, inTime: WithTimeout): Texts {
  if (!response.ok || !response.body) throw await inTime(errorOf(response));
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let begun = "";
  while (true) {
    const { done, value } = await inTime(reader.read());
    if (done) return;
    const parts = decoder.decode(value, { stream: true }).split("\n");
    parts[0] = begun + (parts[0] ?? "");
    begun = parts.pop() ?? "";
    const lines = parts.filter((line) => line !== "");
    if (lines.length > 0) yield lines;
  }
}

/**
 * Browsers send only six requests to a node at a time, but allow many WebSockets. Node.js has no such limit, and its
 * WebSocket keeps the process alive until the node confirms the close, which a paused node doesn't.
 */
export function prefersSockets(): boolean {
  const { process } = globalThis as { process?: { versions?: { node?: string } } };
  return typeof WebSocket !== "undefined" && process?.versions?.node === undefined;
}

/** Reads `texts` without waiting for the caller, so that a slow loop doesn't hold a connection. `texts` limits the buffer. */
async function* readAhead(texts: Texts): Texts {
  const waiting: string[][] = [];
  let wake = () => {};
  let has_ended = false;
  const reading = (async () => {
    for await (const batch of texts) {
      waiting.push(batch);
      wake();
    }
  })();
  const end = () => {
    has_ended = true;
    wake();
  };
  reading.then(end, end);
  while (!has_ended || waiting.length > 0) {
    if (waiting.length === 0) await new Promise<void>((done) => (wake = done));
    yield* waiting.splice(0);
  }
  await reading;
}

class NodeStream {
  private has_ended = false;
  private last_token: string | undefined;
  private refused: { token: string | undefined } | undefined;

  constructor(
    private readonly base: string,
    private readonly request: StreamRequest,
    private readonly nodes: Nodes,
    private readonly attempt: Attempt,
  ) {}

  async *texts(): Texts {
    if (!this.nodes.options.openSocket && !prefersSockets()) return yield* this.overRequest(this.attempt, heartbeat_ms);
    const sockets = socketsTo(this.base, this.nodes);
    while (!this.has_ended) {
      // Browsers don't say why a WebSocket failed. A request gets the error, or the stream if a proxy blocks WebSockets.
      yield* sockets.is_failing ? readAhead(this.oneTurn(sockets)) : this.overSocket(sockets);
      this.attempt.signal.throwIfAborted();
    }
  }

  private async *overSocket(sockets: SocketPool): Texts {
    const { attempt } = this;
    let has_message = false;
    const inTime: WithTimeout = (work) => attempt.unlessSilent(this.timeout(has_message), work);
    const subscribe = { ...this.request.stream(), ...this.connectionParameters(heartbeat_ms) };
    for await (const batch of sockets.get(await this.token())?.subscribe(subscribe, attempt, inTime) ?? []) {
      has_message = true;
      yield batch;
    }
    if (has_message) this.has_ended = true;
    else if (attempt.was_silent || !attempt.signal.aborted) sockets.is_failing = true;
  }

  /** Waits for a connection, and reads until others need it or WebSockets work again. */
  private async *oneTurn(sockets: SocketPool): Texts {
    const turns = prefersSockets() ? turnsAt(this.base) : new Turns();
    const is_new = this.request.stream().cursor === undefined;
    const turn = new Attempt(this.attempt.signal);
    let opened_at: number | undefined;
    let count = 0;
    try {
      await turns.take(turn, is_new);
      if (!sockets.is_failing) return;
      for await (const batch of this.overRequest(turn, turn_heartbeat_ms)) {
        opened_at ??= performance.now();
        count += batch.length;
        sockets.probe(this.last_token);
        yield batch;
        const is_over = !sockets.is_failing || count >= waiting_max || turns.isOver(performance.now() - opened_at, is_new);
        if (is_over && isResumable(batch[batch.length - 1] ?? "")) return;
      }
      this.has_ended = true;
    } finally {
      this.attempt.was_silent ||= turn.was_silent;
      turn.end();
    }
  }

  private async *overRequest(attempt: Attempt, interval_ms: number): Texts {
    let has_message = false;
    const inTime: WithTimeout = (work) => attempt.unlessSilent(this.timeout(has_message), work);
    const { kind, name, prefix, cursor } = this.request.stream();
    const path = inStore(streamPath(kind, name, prefix, cursor), this.nodes.options.store);
    const url = withQuery(this.base + path, this.connectionParameters(interval_ms));
    const init = { headers: { Accept: "application/x-ndjson" }, signal: attempt.signal };
    const response = await withToken(
      (refused) => this.token(refused),
      (token) => inTime(this.nodes.fetch(url, init, token)),
    );
    for await (const batch of linesOf(response, inTime)) {
      has_message = true;
      yield batch;
    }
  }

  /** Keeps the replacement of a refused token: some functions return it only after a 401, which a WebSocket doesn't show. */
  private async token(refused?: { token: string | undefined }): Promise<string | undefined> {
    const token = await limitedSource(this.nodes.token, this.attempt.signal, () => this.request.token_ms)(refused);
    if (refused || !this.refused || token !== this.refused.token) this.last_token = token;
    this.refused ??= refused;
    return this.last_token;
  }

  private timeout(has_message: boolean): number {
    return has_message ? this.request.silence_ms() : this.request.open_ms;
  }

  private connectionParameters(interval_ms: number): Record<string, string> {
    const heartbeat = interval_ms < 1000 ? `${interval_ms}ms` : `${interval_ms / 1000}s`;
    return { heartbeat, cluster: this.request.cluster() };
  }
}

/** The messages of the node at `base`, until it ends the stream. The caller ends `attempt`, which ends the stream. */
export function textsFrom(base: string, request: StreamRequest, nodes: Nodes, attempt: Attempt): Texts {
  return new NodeStream(base, request, nodes, attempt).texts();
}
