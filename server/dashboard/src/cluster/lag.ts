// How far a member is behind its leader. Pure.
import type { Cluster } from "../connection/api";

/** While clients write, a follower is always a few entries behind. */
export const in_sync_max = 1000;

/**
 * Returns log entries, or undefined if they aren't known. Only the leader has both indexes of one moment. A follower
 * compares with an index that is up to a second old, so on a busy cluster its figure is too high.
 */
export function lagOf(id: number, cluster: Cluster, views: ReadonlyMap<number, Cluster>): number | undefined {
  if (cluster.leader === 0) return undefined;
  if (id === cluster.leader) return 0;
  const view = cluster.leader === cluster.node ? cluster : views.get(cluster.leader);
  const is_exact = view?.leader === cluster.leader;
  const member = (is_exact ? view : cluster).members.find((other) => other.id === id);
  // A new leader knows nothing about a voter's log until that voter has responded.
  if (member?.lag === undefined || (member.role === "voter" && member.match_index === 0)) return undefined;
  return is_exact || member.lag <= in_sync_max ? member.lag : undefined;
}
