// The connections between members, each as its two ends see it. Pure.
import type { Cluster } from "../connection/api";
import { milliseconds } from "../base/format";

type Views = ReadonlyMap<number, Cluster>;

export interface LinkCell {
  kind: "good" | "one-way" | "cut" | "unknown" | "self";
  text: string;
}

/** What `row` says of its link with `column`; `views` are the members' own answers. `is_gone`: `column` has fallen silent. */
export function linkCell(views: Views, row: number, column: number, is_gone = false): LinkCell {
  if (row === column) return { kind: "self", text: "" };
  const heard = views.get(row)?.members.find((member) => member.id === column);
  if (!heard || heard.hears === undefined) return { kind: "unknown", text: "?" };
  if (!heard.hears) {
    return heard.reaches ? { kind: "one-way", text: "send only" } : { kind: "cut", text: "disconnected" };
  }
  // The answer is from before that.
  if (is_gone) return { kind: "unknown", text: "?" };
  if (heard.reaches === false) return { kind: "one-way", text: "receive only" };
  return { kind: "good", text: heard.rtt_ms === undefined ? "connected" : milliseconds(heard.rtt_ms) };
}

/** Messages from one member that don't arrive at another, though both run. */
export interface LostWay {
  from: number;
  to: number;
  /** Nor do those in the other direction. */
  both: boolean;
}

export function lostWays(views: Views): LostWay[] {
  const ids = [...views.keys()].sort((a, b) => a - b);
  const isHeard = (by: number, other: number) => views.get(by)?.members.find(({ id }) => id === other)?.hears !== false;
  return ids.flatMap((a) =>
    ids.filter((b) => b > a).flatMap((b): LostWay[] => {
      const [there, back] = [isHeard(b, a), isHeard(a, b)];
      if (there && back) return [];
      return [there ? { from: b, to: a, both: false } : { from: a, to: b, both: !back }];
    }),
  );
}
