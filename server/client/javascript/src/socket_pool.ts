// The WebSockets from one client to one node, and whether they work.
import type { ConnectOptions, Nodes } from "./nodes.js";
import { inStore } from "./requests.js";
import { SharedSocket } from "./socket.js";

const probe_pause_ms = 2000;
// Generous, because browsers delay a handshake after many failed ones.
const probe_ms_max = 20_000;

export class SocketPool {
  /** Streams use plain requests until probe() succeeds. */
  is_failing = false;
  /** The sockets that take further streams, by token. */
  private readonly shared = new Map<string | undefined, SharedSocket>();
  private next_probe_at = 0;

  constructor(
    private readonly base: string,
    private readonly options: ConnectOptions,
  ) {}

  /** Returns null if a WebSocket can't carry the token. */
  get(token: string | undefined): SharedSocket | null {
    const found = this.shared.get(token);
    if (found) return found;
    const opened = this.open(token);
    if (!opened) return null;
    const socket = new SharedSocket(opened, () => {
      if (this.shared.get(token) === socket) this.shared.delete(token);
    });
    this.shared.set(token, socket);
    return socket;
  }

  /** Tries a handshake if one is due, with a token that the node has accepted. No stream waits for it. */
  probe(token: string | undefined): void {
    if (!this.is_failing || performance.now() < this.next_probe_at) return;
    const socket = this.open(token);
    if (!socket) return;
    this.next_probe_at = Infinity;
    const end = () => {
      clearTimeout(timer);
      this.next_probe_at = performance.now() + probe_pause_ms;
      socket.onclose = socket.onerror = () => {};
      socket.close();
    };
    const timer = setTimeout(end, probe_ms_max);
    socket.onclose = socket.onerror = end;
    socket.onopen = () => {
      this.is_failing = false;
      end();
    };
  }

  /** A socket that no stream uses. Returns null if a WebSocket can't carry the token. */
  open(token: string | undefined): WebSocket | null {
    // Other characters can't be in the name of a subprotocol.
    if (token !== undefined && !/^[\w!#$%&'*+.^`|~-]*$/.test(token)) return null;
    const { openSocket, store } = this.options;
    const protocols = !token ? [] : ["cairn.v1.json", `cairn.bearer.${token}`];
    const address = this.base.replace(/^http/, "ws") + inStore("/v1/stream", store);
    return openSocket ? openSocket(address, protocols) : new WebSocket(address, protocols);
  }
}

const pools = new WeakMap<Nodes, Map<string, SocketPool>>();

export function socketsTo(base: string, nodes: Nodes): SocketPool {
  const by_base = pools.get(nodes) ?? new Map<string, SocketPool>();
  const pool = by_base.get(base) ?? new SocketPool(base, nodes.options);
  pools.set(nodes, by_base.set(base, pool));
  return pool;
}
