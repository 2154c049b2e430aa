// The problems that nodes report about themselves, and what they mean for this page's requests. Pure.
import type { Cluster, Problem } from "./api";

/** Such as "audit log failed". Kinds are plain words, so this also works for those of later releases. */
export function problemLabel({ kind }: Problem): string {
  return kind.replaceAll("_", " ");
}

export function problemTooltip({ detail, advice }: Problem): string {
  return advice ? `${detail} ${advice}` : detail;
}

/** Returns the problem for which the node calls itself not ready. */
function reasonOf(cluster: Cluster): Problem | undefined {
  return problemsOf(cluster.node, cluster).find(({ detail }) => detail === cluster.not_ready_reason);
}

/**
 * A node also reports `ready: false` for a suspended store and for a failed audit log, although its data is current.
 * It gives these as the reason only if it has no fault that stops reads.
 */
export function isNodeReady(cluster: Cluster): boolean {
  const { ready, suspended, leader, not_ready_reason } = cluster;
  if (ready || leader === 0) return ready;
  return reasonOf(cluster)?.kind === "audit_log_failed" || (suspended === true && (not_ready_reason?.includes("suspended") ?? true));
}

/** Returns the problem that makes the answering node refuse this page's reads or writes. */
export function obstacleOf(cluster: Cluster): Problem | undefined {
  return cluster.ready ? cluster.problems?.find(({ kind }) => kind === "audit_log_failed") : reasonOf(cluster);
}

/** Whether the node serves writes as well as reads. */
export function isFullyUsable(cluster: Cluster): boolean {
  return cluster.ready && !obstacleOf(cluster);
}

/** Returns the problems of the member `id`. `own` is that member's own response, if this page has one. */
export function problemsOf(id: number, cluster: Cluster, own?: Cluster): Problem[] {
  const member = cluster.members.find((other) => other.id === id);
  if (id === cluster.node) return cluster.problems ?? [];
  if (!member?.problems) return own?.problems ?? [];
  // The list that the node in use passes on is newer, but the member's own has the exact cause.
  return member.problems.map((problem) => own?.problems?.find(({ kind }) => kind === problem.kind) ?? problem);
}
