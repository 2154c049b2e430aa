// What this page knows of the cluster now. A figure goes when its node falls silent, or hasn't been asked for a while.
import { useNow, useStore } from "../base/store";
import type { Cluster } from "../connection/api";
import { connection, type ConnectionState } from "../connection/connection";
import { silentMembers } from "../connection/members";
import { figure_age_max_ms, newest_figures, type Point } from "./figures";

// The node in use is asked every second, and the others every 10. Each may take 1.5 s.
const answer_age_max_ms = 6000;
const view_age_max_ms = 20_000;

export interface Present extends Point {
  /** No node has responded lately: there are no figures and no views. */
  is_old: boolean;
  /** What the members have said of themselves lately. */
  views: ReadonlyMap<number, Cluster>;
}

/** `leader` is 0 if there is none that responds. `arrivedAt` gives the time of a member's answer. Pure. */
export function presentOf(
  { cluster, views, status, answered_at_ms }: Pick<ConnectionState, "cluster" | "views" | "status" | "answered_at_ms">,
  newest: Point | undefined,
  arrivedAt: (view: Cluster) => number,
  now_ms: number,
): Present {
  const at_s = now_ms / 1000;
  if (!cluster || status !== "connected" || now_ms - answered_at_ms > answer_age_max_ms) {
    return { at_s, is_old: true, leader: 0, nodes: new Map(), views: new Map() };
  }
  const silent = silentMembers(cluster, views);
  const isUp = (id: number) => cluster.members.some((member) => member.id === id && !silent.includes(member));
  const nodes = newest && now_ms - newest.at_s * 1000 <= figure_age_max_ms ? [...newest.nodes] : [];
  return {
    at_s,
    is_old: false,
    leader: isUp(cluster.leader) ? cluster.leader : 0,
    nodes: new Map(nodes.filter(([id]) => isUp(id))),
    views: new Map([...views].filter(([, view]) => now_ms - arrivedAt(view) <= view_age_max_ms)),
  };
}

const arrivals_ms = new WeakMap<Cluster, number>();

connection.subscribe(() => {
  for (const view of connection.get().views.values()) if (!arrivals_ms.has(view)) arrivals_ms.set(view, Date.now());
});

export function usePresent(): Present {
  const newest = useStore(newest_figures);
  // Figures age without any news.
  useNow(1000);
  return presentOf(useStore(connection), newest, (view) => arrivals_ms.get(view) ?? 0, Date.now());
}
