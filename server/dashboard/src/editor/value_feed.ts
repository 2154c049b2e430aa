// One value, live. Without a quorum it is what the node in use has itself.
import { useEffect, useMemo } from "preact/hooks";
import { maySucceedLater } from "cairn-client/error";
import type { Update } from "cairn-client/stream";
import type { Value } from "cairn-client/values";
import { problemText } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { Feed } from "../connection/feed";
import { mayReadName } from "../connection/rights";
import { credentialWord } from "../connection/session";
import { useStore } from "../base/store";

export class ValueFeed {
  /** Null: there is none. Undefined: it isn't known yet. */
  value: Value | null | undefined;
  readonly feed: Feed<Update>;
  /** Why the node's own copy couldn't be read. */
  private read_error: unknown = null;
  private is_reading = false;
  private readonly unsubscribes: (() => void)[];

  constructor(readonly name: string) {
    this.feed = new Feed(
      name,
      (options) => cairn.watch(name, { ...options, prefix: false }),
      ({ value, ...rest }) => {
        this.read_error = null;
        this.value = value === null ? null : { ...rest, value };
      },
      mayReadName,
    );
    const read = () => {
      const is_cut_off = connection.get().cluster?.ready === false || this.feed.state.get().status === "broken";
      if (is_cut_off && this.value === undefined && !this.is_reading) void this.readOwn();
    };
    this.unsubscribes = [
      this.feed.state.subscribe(() => this.read_error === null && read()),
      // Each poll is another chance, unless the node has refused.
      connection.subscribe(() => (this.read_error === null || maySucceedLater(this.read_error)) && read()),
    ];
    read();
  }

  /** Why the value isn't known, or no longer followed; empty: nothing is wrong. */
  get failure(): string {
    if (this.feed.state.get().status === "forbidden") return `Your ${credentialWord()} can't read this value.`;
    if (this.value !== undefined) return "";
    if (connection.get().status === "signed-out") return "You are signed out. Sign in to see this value.";
    return this.read_error === null ? "" : problemText(this.read_error);
  }

  stop(): void {
    for (const unsubscribe of this.unsubscribes) unsubscribe();
    this.feed.stop();
  }

  private async readOwn(): Promise<void> {
    this.is_reading = true;
    try {
      const value = await cairn.get(this.name, { consistency: "local", timeout: "3s" });
      if (this.value === undefined) this.value = value;
    } catch (error) {
      this.read_error = error;
    }
    this.is_reading = false;
    this.feed.draw();
  }
}

export function useValueFeed(name: string): ValueFeed {
  const feed = useMemo(() => new ValueFeed(name), [name]);
  useEffect(() => () => feed.stop(), [feed]);
  useStore(feed.feed.state);
  useStore(connection);
  return feed;
}
