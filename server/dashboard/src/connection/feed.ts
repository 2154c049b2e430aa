// A stream for a view: its status, and when to draw again.
import { pause } from "cairn-client/attempt";
import { hasStatus } from "cairn-client/error";
import type { StreamOptions } from "cairn-client/stream";
import type { Cluster } from "./api";
import { cairn } from "./connection";
import { mayRead } from "./rights";
import { session, signedIn } from "./session";
import { Store } from "../base/store";

/** forbidden: the person's token can't read these names. */
export type FeedStatus = "connecting" | "live" | "broken" | "forbidden";

export interface FeedState {
  status: FeedStatus;
  /** Grows when something came, so that views know when to draw. */
  version: number;
}

// Moving to another node takes less.
const broken_after_ms = 1500;
// Nobody reads faster; and where much happens, nobody reads each line.
const draw_interval_ms = 200;
const busy_interval_ms = 500;
const busy_items_min = 20;

const retry_after_ms = 1000;

/** Asks a node from where on streams have everything that comes. */
export async function newestCursor(signal?: AbortSignal): Promise<string> {
  while (true) {
    try {
      const { applied_index } = (await cairn.request({ method: "GET", path: "/v1/cluster" }, { signal })) as Cluster;
      return String(applied_index);
    } catch {
      signal?.throwIfAborted();
      await pause(retry_after_ms, signal);
    }
  }
}

export class Feed<Item> {
  readonly state = new Store<FeedState>({ status: "connecting", version: 0 });
  private timer: ReturnType<typeof setTimeout> | undefined;
  private drawn_at_ms = 0;
  private interval_ms = draw_interval_ms;
  /** That came since then. */
  private items = 0;
  private readonly stopped = new AbortController();
  private failing_since_ms: number | null = null;
  private readonly unsubscribe: () => void;

  /** `open` is a stream of the client for all names that start with the prefix. */
  constructor(
    private readonly prefix: string,
    private readonly open: (options: StreamOptions) => AsyncIterable<Item>,
    private readonly take: (item: Item) => void,
  ) {
    this.unsubscribe = session.subscribe(() => {
      if (this.state.get().status === "forbidden") void this.run();
    });
    void this.run();
  }

  stop(): void {
    clearTimeout(this.timer);
    this.unsubscribe();
    this.stopped.abort();
  }

  draw(): void {
    this.items += 1;
    this.timer ??= setTimeout(
      () => {
        this.timer = undefined;
        this.interval_ms = this.items < busy_items_min ? draw_interval_ms : busy_interval_ms;
        this.items = 0;
        this.drawn_at_ms = performance.now();
        this.state.update({ version: this.state.get().version + 1 });
      },
      Math.max(0, this.drawn_at_ms + this.interval_ms - performance.now()),
    );
  }

  /** Ends when it is stopped or refused. */
  private async run(): Promise<void> {
    let status: FeedStatus = "forbidden";
    if (mayRead(session.get().session?.grants ?? null, this.prefix)) {
      this.show("connecting");
      const options = {
        prefix: true,
        signal: this.stopped.signal,
        onConnection: (failure: unknown) => this.follow(failure),
      };
      try {
        for await (const item of this.open(options)) {
          this.take(item);
          this.draw();
        }
      } catch (error) {
        if (this.stopped.signal.aborted) return;
        if (!hasStatus(error, 403)) status = "broken";
      }
    }
    this.show(status);
  }

  private follow(failure: unknown): Promise<void> | undefined {
    if (failure === null) {
      this.failing_since_ms = null;
      this.show("live");
      return undefined;
    }
    this.failing_since_ms ??= Date.now();
    this.show(Date.now() - this.failing_since_ms < broken_after_ms ? "connecting" : "broken");
    return signedIn();
  }

  private show(status: FeedStatus): void {
    if (status !== this.state.get().status) this.state.update({ status });
  }
}

/** The model of a list goes on while other views are shown, until another list is asked for. */
export function keptModel<Model extends { stop(): void }>(make: (prefix: string, search: string) => Model) {
  let kept: { model: Model; prefix: string; search: string } | null = null;
  return (prefix: string, search = ""): Model => {
    if (kept?.prefix !== prefix || kept.search !== search) {
      kept?.model.stop();
      kept = { model: make(prefix, search), prefix, search };
    }
    return kept.model;
  };
}
