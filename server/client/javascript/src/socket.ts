// The WebSocket to /v1/stream that all streams of a client share on one node.
import type { Attempt } from "./attempt.js";
import { errorOf } from "./error.js";
import { toJson } from "./names.js";

/** Waits for something from the node, and ends the attempt if that takes too long. */
export type WithTimeout = <T>(work: Promise<T>) => Promise<T>;

/** Messages in batches of at least one, because each step of an async generator costs more than parsing a message. */
export type Texts = AsyncGenerator<string[]>;

// A node's limit for the subscriptions of one WebSocket.
const subscriptions_max = 1000;
// Limit for a stream's unread messages. The initial values may exceed it, because they can't be resumed in the middle.
export const waiting_max = 10_000;

/** Whether a stream can continue after this message without starting over. */
export function isResumable(text: string): boolean {
  return !text.endsWith('"cursor":"0"}');
}

interface Channel {
  waiting: string[];
  problem?: { status: number };
  wake(): void;
}

/** The socket closes when its last stream ends. */
export class SharedSocket {
  private readonly channels = new Map<number, Channel>();
  /** Messages to send when the socket opens; null once it is open. */
  private unsent: string[] | null = [];
  private last_id = 0;
  private is_closed = false;

  /** `onRetired` is called, perhaps several times, when further streams should get a new socket. */
  constructor(
    private readonly socket: WebSocket,
    private readonly onRetired: () => void,
  ) {
    socket.onopen = () => {
      for (const text of this.unsent ?? []) socket.send(text);
      this.unsent = null;
    };
    socket.onmessage = ({ data }: MessageEvent<string>) => this.receive(data);
    // In Chromium, no `close` follows if the page's Content-Security-Policy forbids the connection.
    socket.onclose = socket.onerror = () => this.close();
  }

  /** The messages of one subscription, until the node or `attempt` ends it. Throws if the node refuses it. */
  subscribe(subscribe: object, attempt: Attempt, inTime: WithTimeout): Texts {
    const id = (this.last_id += 1);
    const channel: Channel = { waiting: [], wake: () => {} };
    this.channels.set(id, channel);
    if (this.channels.size >= subscriptions_max) this.onRetired();
    this.send({ id, subscribe });
    attempt.signal.addEventListener("abort", () => {
      // The connection may be dead. The other streams detect that with their own timeouts.
      if (attempt.was_silent) this.onRetired();
      this.end(id);
    });
    if (attempt.signal.aborted) this.end(id);
    return this.textsOf(id, channel, inTime);
  }

  private async *textsOf(id: number, channel: Channel, inTime: WithTimeout): Texts {
    while (this.channels.has(id) || channel.waiting.length > 0) {
      if (channel.waiting.length === 0) await inTime(new Promise<void>((done) => (channel.wake = done)));
      if (channel.waiting.length > 0) yield channel.waiting.splice(0);
    }
    const { problem } = channel;
    // After a 401, the caller's plain request can try another token.
    if (problem && problem.status !== 401) throw await errorOf(new Response(JSON.stringify(problem), { status: problem.status }));
  }

  private receive(text: string): void {
    const [, digits, error] = /^\{"id":(\d+),(?:"cursor":"[\d.]+",)?("error":)?/.exec(text) ?? [];
    if (digits === undefined) return this.close();
    const channel = this.channels.get(Number(digits));
    if (!channel) return;
    if (error) channel.problem = (JSON.parse(text) as { error: Channel["problem"] }).error;
    else channel.waiting.push(text);
    // A slow reader resumes from its cursor later, so that it delays no other stream.
    if (error || (channel.waiting.length > waiting_max && isResumable(text))) this.end(Number(digits));
    channel.wake();
  }

  private send(message: object): void {
    if (this.unsent) this.unsent.push(toJson(message));
    else this.socket.send(toJson(message));
  }

  private end(id: number): void {
    const channel = this.channels.get(id);
    if (!channel) return;
    this.channels.delete(id);
    channel.wake();
    if (this.channels.size === 0) this.close();
    else if (!channel.problem) this.send({ id, unsubscribe: {} });
  }

  private close(): void {
    if (this.is_closed) return;
    this.is_closed = true;
    this.onRetired();
    for (const channel of this.channels.values()) channel.wake();
    this.channels.clear();
    this.socket.close();
  }
}
