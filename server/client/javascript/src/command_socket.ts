// A WebSocket to /v1/stream for one command at a time. It isn't shared, because closing it withdraws a command.
import { onAbort } from "./attempt.js";
import { parseJson, toJson } from "./names.js";
import type { SocketPool } from "./socket_pool.js";

interface CommandReply {
  output?: object;
  error?: { status: number; failed?: { current_index?: number }[] };
}

/** What a request for a single value would have got. */
function responseOf({ output, error }: CommandReply): Response {
  const body = output ?? { ...error, current_index: error?.failed?.[0]?.current_index, failed: undefined };
  return new Response(toJson(body), { status: error?.status });
}

export class CommandSocket {
  private last: { socket: WebSocket; pool: SocketPool; token: string | undefined } | undefined;

  /** A handshake that ends by `withdrawal` says nothing about the node. */
  constructor(private readonly withdrawal: AbortSignal | undefined) {}

  /** Fails as fetch() does, and then sets `is_failing` of the pool if there was no handshake. */
  async send(pool: SocketPool, command: object, token: string | undefined, signal: AbortSignal): Promise<Response> {
    signal.throwIfAborted();
    const { last } = this;
    const is_usable = last?.pool === pool && last.token === token && last.socket.readyState === WebSocket.OPEN;
    if (!is_usable) this.close();
    const socket = is_usable ? last.socket : pool.open(token);
    let is_open = is_usable;
    let stopListening = () => {};
    try {
      if (!socket) throw new Error("A WebSocket can't carry this token.");
      this.last = { socket, pool, token };
      const text = await new Promise<string>((receive, fail) => {
        const start = () => {
          is_open = true;
          socket.send(toJson({ id: 1, ...command }));
        };
        stopListening = onAbort(signal, () => fail(signal.reason));
        socket.onclose = socket.onerror = () => fail(new Error("The WebSocket was closed."));
        socket.onmessage = ({ data }: MessageEvent<string>) => receive(data);
        socket.onopen = start;
        if (is_open) start();
      });
      return responseOf(parseJson(text) as CommandReply);
    } catch (error) {
      this.close();
      pool.is_failing ||= !is_open && !this.withdrawal?.aborted;
      throw error;
    } finally {
      stopListening();
    }
  }

  close(): void {
    this.last?.socket.close();
    this.last = undefined;
  }
}
