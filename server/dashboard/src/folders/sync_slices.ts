// Sends a sync whose values exceed one request: each page of its dry run, and each step, gets only the next values.
import { binaryOf } from "cairn-client/names";
import type { Nodes } from "cairn-client/nodes";
import { planPage, type PlanPage, type Position, type SyncRequest } from "cairn-client/plans";
import { isTooLarge } from "../connection/write_limits";

type Values = SyncRequest["values"];

// A larger slice would only be sent again, because the node ends its page or its step earlier.
const page_limits = { values: 1000, bytes: 1 << 20 };
const step_limits = { values: 10_000, bytes: 4 << 20 };

/** In the order of the nodes. Most names are ASCII, and encoding them takes longer. */
function sorted(values: Values): Values {
  const keyed = values.map((value) => ({ key: /[^\0-\x7f]/.test(value[0]) ? binaryOf(value[0]) : value[0], value }));
  return keyed.sort((a, b) => (a.key < b.key ? -1 : 1)).map(({ value }) => value);
}

/** An estimate is enough, because a slice that is refused gets smaller. */
function sizeOf([name, setting]: Values[number]): number {
  return name.length + (typeof setting === "object" && "value" in setting ? setting.value.length : 0);
}

/** Returns the first values that have at most `bytes_max`, but at least one. */
function leading(values: Values, bytes_max: number): Values {
  let bytes = 0;
  return values.filter((value, i) => (bytes += sizeOf(value)) <= bytes_max || i === 0);
}

/** The request must not prune, so that each `after` is one of its names. */
export function syncSender(nodes: Nodes, request: SyncRequest): (position: Position) => Promise<PlanPage> {
  const all = sorted(request.values);
  const ends = new Map(all.map(([name], i) => [request.prefix + name, i + 1]));
  const limits = { ...(request.dryRun ? page_limits : step_limits) };
  // The node must know that another slice brings the lease of a value.
  const withLeases = (values: Values) => {
    const sent = new Set(values);
    for (const [, setting] of values) {
      const end = typeof setting === "object" && "lease" in setting ? ends.get(setting.lease ?? "") : undefined;
      const lease = end === undefined ? undefined : all[end - 1];
      if (lease) sent.add(lease);
    }
    return [...sent];
  };
  return async (position) => {
    const start = position.after === undefined ? 0 : ends.get(position.after);
    if (start === undefined) throw new Error("The node wants to continue after a name that the file doesn't have.");
    while (true) {
      const values = leading(all.slice(start, start + limits.values), limits.bytes);
      const until = start + values.length < all.length ? request.prefix + values.at(-1)?.[0] : undefined;
      try {
        return await planPage(nodes, { ...request, values: withLeases(values) }, { ...position, until });
      } catch (error) {
        if (!isTooLarge(error) || values.length <= 1) throw error;
        limits.bytes = values.reduce((sum, value) => sum + sizeOf(value), 0) / 2;
      }
    }
  };
}
