// A stream for a view: its status, and when to draw again. It is open only while somebody can see it.
import { useEffect } from "preact/hooks";
import { pause } from "cairn-client/attempt";
import { hasStatus } from "cairn-client/error";
import type { StreamOptions } from "cairn-client/opening";
import type { Change } from "cairn-client/stream";
import { ageMs } from "./clock";
import { problemText, type Cluster } from "./api";
import { cairn, connection, suspectRights } from "./connection";
import { mayRead } from "./rights";
import { session, signedIn } from "./session";
import { Store, useStore } from "../base/store";

/** forbidden: the person's token can't read these names. */
export type FeedStatus = "connecting" | "live" | "broken" | "forbidden";

export interface FeedState {
  status: FeedStatus;
  /** Why a node has refused the stream for good. */
  problem?: string;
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

const poll_age_ms_max = 2000;
/** The members of a message, or the headers of a response, that every one has. */
const message_bytes = 100;
export const response_bytes = 500;

/** About what it took on the wire. */
export function bytesOfChange({ name, value, previous }: Change): number {
  return message_bytes + name.length + (value?.length ?? 0) + (previous?.value?.length ?? 0);
}

/** A moment old, but usually there at once. */
export async function recentIndex(signal: AbortSignal): Promise<number> {
  const { cluster, answered_at_ms } = connection.get();
  return cluster && ageMs(answered_at_ms) < poll_age_ms_max ? cluster.applied_index : newestIndex(signal);
}

/** Asks a node from where on streams have everything that comes. */
export async function newestIndex(signal: AbortSignal): Promise<number> {
  while (true) {
    try {
      const { applied_index } = (await cairn.request({ method: "GET", path: "/v1/cluster" }, { signal })) as Cluster;
      return applied_index;
    } catch {
      signal.throwIfAborted();
      await signedIn();
      await pause(retry_after_ms, signal);
    }
  }
}

export type FeedOptions = StreamOptions & { signal: AbortSignal };

export class Feed<Item> {
  readonly state = new Store<FeedState>({ status: "connecting", version: 0 });
  private timer: ReturnType<typeof setTimeout> | undefined;
  private drawn_at_ms = 0;
  private interval_ms = draw_interval_ms;
  /** That came since then. */
  private items = 0;
  /** Closes the stream; null: it is closed. */
  private running: AbortController | null = null;
  private is_shown = true;
  private failing_since_ms: number | null = null;
  private readonly unsubscribe: () => void;

  /**
   * `open` is a stream of the client for all names that start with the prefix. Its signal aborts when nobody sees the
   * feed. It is called again when somebody does, and has to make up for what it missed. A stream of one name needs
   * another `mayOpen`.
   */
  constructor(
    private readonly prefix: string,
    private readonly open: (options: FeedOptions) => AsyncIterable<Item>,
    private readonly take: (item: Item) => void,
    private readonly mayOpen = mayRead,
  ) {
    this.unsubscribe = session.subscribe(() => {
      if (this.state.get().status === "forbidden") this.reopen();
    });
    document.addEventListener("visibilitychange", this.reopen);
    this.reopen();
  }

  /** Whether a view shows it. */
  setShown(is_shown: boolean): void {
    if (is_shown === this.is_shown) return;
    this.is_shown = is_shown;
    this.reopen();
  }

  private readonly reopen = (): void => {
    this.running?.abort();
    this.running = this.is_shown && document.visibilityState === "visible" ? new AbortController() : null;
    if (this.running) void this.run(this.running);
  };

  stop(): void {
    clearTimeout(this.timer);
    this.unsubscribe();
    document.removeEventListener("visibilitychange", this.reopen);
    this.setShown(false);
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

  /** Ends when it is closed or refused. */
  private async run(running: AbortController): Promise<void> {
    const { signal } = running;
    let end: Partial<FeedState> = { status: "forbidden" };
    if (this.mayOpen(session.get().session?.grants ?? null, this.prefix)) {
      this.show("connecting");
      const options = { prefix: true, signal, onConnection: (failure: unknown) => this.follow(failure) };
      try {
        for await (const item of this.open(options)) {
          if (signal.aborted) return;
          this.take(item);
          this.draw();
        }
      } catch (error) {
        if (hasStatus(error, 403)) suspectRights();
        else end = { status: "broken", problem: problemText(error) };
      }
    }
    if (signal.aborted) return;
    // What a model reads beside the stream would be refused, too.
    running.abort();
    this.state.update(end);
  }

  private follow(failure: unknown): Promise<void> | undefined {
    if (failure === null) {
      this.failing_since_ms = null;
      this.show("live");
      return undefined;
    }
    this.failing_since_ms ??= Date.now();
    this.show(ageMs(this.failing_since_ms) < broken_after_ms ? "connecting" : "broken");
    return signedIn();
  }

  private show(status: FeedStatus): void {
    if (status !== this.state.get().status) this.state.update({ status, problem: undefined });
  }
}

/** The state of a kept model's feed, which is open while this component is there. */
export function useFeed<Item>(feed: Feed<Item>): FeedState {
  useEffect(() => {
    feed.setShown(true);
    return () => feed.setShown(false);
  }, [feed]);
  return useStore(feed.state);
}

/** The model of a list is kept while other views are shown, until another list is asked for. */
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
