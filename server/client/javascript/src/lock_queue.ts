// The requests of one acquisition of a lock. They wait in the nodes' queue, where their idempotency key has one position.
import { Attempt, stopwatch } from "./attempt.js";
import { CommandSocket } from "./command_socket.js";
import { judge, newKey, type Exchange, type Nodes, type Reply, type Sender } from "./nodes.js";
import { setRequest, withQuery } from "./requests.js";
import { objectWith } from "./responses.js";
import { socketsTo } from "./socket_pool.js";
import { prefersSockets } from "./transport.js";

// The longest wait of one request, so that a frozen node is noticed.
export const round_ms = 3000;
const grace_ms_min = 1000;

/** Without WebSockets, one of a page's locks at a time waits on a connection. */
let is_connection_lent = false;

export interface Claim {
  nodes: Nodes;
  name: string;
  holder: string;
  ttl: string;
  /** Of the caller. */
  signal: AbortSignal | undefined;
  timeout: string | undefined;
}

export class Waiter {
  /** A request may have taken the lock. */
  is_undecided = false;
  /** The last refusal came at once, because the page had no connection to wait on. */
  needs_watch = false;
  /** Since the key's first request. The write, from which the TTL counts, can have happened at any time since. */
  age = stopwatch();
  private readonly waited = stopwatch();
  private key = newKey();
  /** The creates have no wait. */
  private readonly is_plain: boolean;
  private lacks_sockets = false;
  private was_refused = false;
  /** How late a response may be after the wait. It grows on a slow cluster. */
  private grace_ms = grace_ms_min;
  /** A browser opens only six connections to an address, for all tabs. So a page that finds a lock taken waits here. */
  private socket: CommandSocket | undefined;

  constructor(
    private readonly claim: Claim,
    private readonly wait_ms: number,
  ) {
    this.is_plain = wait_ms === 0;
  }

  leftMs(): number {
    return this.wait_ms - this.waited();
  }

  /** Returns the lock's index. After the caller's abort, it gives up the wait, and finds out whether an earlier request has won. */
  async create(signal: AbortSignal): Promise<number> {
    const { nodes, name, holder, ttl, timeout } = this.claim;
    const call_ms = nodes.callTime(timeout);
    const left_ms = Math.max(this.leftMs(), 0);
    this.grace_ms = Math.min(this.grace_ms, call_ms);
    // Once the lock is known to be taken, retries must not overrun the wait by a whole timeout.
    const limit_ms = Math.min(Math.min(left_ms, round_ms) + call_ms, this.was_refused ? left_ms + 3.5 * this.grace_ms : Infinity);
    const options = { signal, timeout: this.is_plain ? timeout : `${Math.ceil(limit_ms)}ms`, sender: this.attempt, waits: !this.is_plain };
    const request = setRequest(name, holder, { create: true, ttl });
    const created = await nodes.ask(request, "keyed", { ...options, of_lock: true }, objectWith("index", name));
    return (created as { index: number }).index;
  }

  /** The nodes have recorded the outcome of the key, and would only replay it. */
  changeKey(): void {
    this.key = newKey();
    this.age = stopwatch();
    this.is_undecided = this.needs_watch = false;
  }

  end(): void {
    this.socket?.close();
  }

  private readonly attempt: Sender = async (usual, send) => {
    if (!this.is_undecided) this.claim.signal?.throwIfAborted();
    this.lacks_sockets = this.socket !== undefined && socketsTo(usual.base, this.claim.nodes).is_failing;
    if (this.lacks_sockets) {
      this.socket?.close();
      this.socket = undefined;
    }
    const reply = await (this.is_plain ? send(this.withKey(usual)) : this.sendWaiting(usual, send));
    const { error, was_not_sent } = reply;
    this.is_undecided = !error || judge(error.status, was_not_sent ? "not_applied" : error.outcome, "keyed", this.is_undecided, error).unknown;
    if (reply.status === 412) {
      this.was_refused = true;
      if (prefersSockets()) this.socket ??= new CommandSocket(this.claim.signal);
    }
    return reply;
  };

  private async sendWaiting(usual: Exchange, send: (exchange: Exchange) => Promise<Reply>): Promise<Reply> {
    const { signal } = this.claim;
    const is_wanted = !signal?.aborted;
    const round_left_ms = Math.max(Math.ceil(Math.min(this.leftMs(), round_ms, usual.left_ms - this.grace_ms)), 1);
    const borrows = is_wanted && this.lacks_sockets && !is_connection_lent;
    is_connection_lent ||= borrows;
    // The other locks of the page watch their names, and those watches take turns with its other streams.
    this.needs_watch = this.lacks_sockets && !borrows;
    const wait_ms = is_wanted && (this.socket || borrows || !prefersSockets()) ? round_left_ms : 1;
    const response_ms = Math.min(round_left_ms + this.grace_ms, usual.left_ms);
    // A proxy may keep an aborted request waiting, so the next attempt ends the wait with 0s.
    const waiting = new Attempt(usual.signal, is_wanted ? signal : undefined);
    const began = performance.now();
    try {
      const reply = await send({ ...this.withKey(usual, is_wanted ? `${wait_ms}ms` : "0s"), response_ms, signal: waiting.signal });
      const late_ms = performance.now() - began - wait_ms;
      if (reply.status === 412) this.grace_ms = grace_ms_min + Math.max(late_ms, 0);
      else if (late_ms > this.grace_ms / 2) this.grace_ms *= 2;
      return { ...reply, was_withdrawn: is_wanted && signal?.aborted };
    } finally {
      waiting.end();
      if (borrows) is_connection_lent = false;
    }
  }

  private withKey(usual: Exchange, wait?: string): Exchange {
    const { socket, key, claim } = this;
    const { request, base, node_ms } = usual;
    if (!socket) return { ...usual, request: { ...request, path: withQuery(request.path, { wait }), headers: { ...request.headers, "Idempotency-Key": key } } };
    const put = { name: claim.name, value: claim.holder, ttl: claim.ttl, create: true };
    // For the nodes, a command is another request than a PUT, and so needs another key.
    const command = { wait, timeout: `${node_ms}ms`, idempotency_key: `${key}-socket`, operations: [{ put }] };
    return { ...usual, fetch: (token, signal) => socket.send(socketsTo(base, claim.nodes), command, token, signal) };
  }
}
