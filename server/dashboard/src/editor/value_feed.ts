// One value, live. Without a quorum it is what the node in use has itself.
import { useEffect, useMemo } from "preact/hooks";
import type { Update } from "cairn-client/stream";
import type { Value } from "cairn-client/values";
import { problemText } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { Feed } from "../connection/feed";
import { useStore } from "../base/store";

export class ValueFeed {
  /** Null: there is none. Undefined: it isn't known yet. */
  value: Value | null | undefined;
  failure = "";
  readonly feed: Feed<Update>;
  private readonly unsubscribe: () => void;

  constructor(readonly name: string) {
    this.feed = new Feed(
      name,
      (options) => cairn.watch(name, { ...options, prefix: false }),
      ({ value, ...rest }) => {
        this.failure = "";
        this.value = value === null ? null : { ...rest, value };
      },
    );
    const read = () => {
      const is_cut_off = connection.get().cluster?.ready === false || this.feed.state.get().status === "broken";
      if (is_cut_off && this.value === undefined) void this.readOwn();
    };
    this.unsubscribe = this.feed.state.subscribe(read);
    read();
  }

  stop(): void {
    this.unsubscribe();
    this.feed.stop();
  }

  private async readOwn(): Promise<void> {
    try {
      const value = await cairn.get(this.name, { consistency: "local" });
      if (this.value === undefined) this.value = value;
    } catch (error) {
      this.failure = problemText(error);
    }
    this.feed.draw();
  }
}

export function useValueFeed(name: string): ValueFeed {
  const feed = useMemo(() => new ValueFeed(name), [name]);
  useEffect(() => () => feed.stop(), [feed]);
  useStore(feed.feed.state);
  return feed;
}
