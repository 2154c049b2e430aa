// Who is there, as far as this page was told, and what that means for writes. Pure.
import type { Cluster, Member } from "./api";

type Views = ReadonlyMap<number, Cluster>;

/** The answering node has no contact to this member. */
export function isSilent(member: Member): boolean {
  // A closed connection shows at once, silence on an open one after three seconds.
  return member.state === "unreachable" || member.hears === false;
}

/** Of whom neither the answering node hears anything nor this page: `views` are the members' own answers. */
export function silentMembers(cluster: Cluster, views: Views): Member[] {
  return cluster.members.filter((member) => member.id !== cluster.node && !views.has(member.id) && isSilent(member));
}

/** The cluster knows the data directory of each member that ever ran. */
export function neverStarted(member: Member): boolean {
  return member.disk_id === undefined && !member.match_index;
}

export interface Quorum {
  voters: number;
  up: number;
  needed: number;
}

/** Of a cluster with these members; `silent` are those that don't count as up. */
export function quorumOf(members: readonly Member[], silent: readonly Member[]): Quorum {
  const voters = members.filter(({ role }) => role === "voter");
  const up = voters.filter(({ id }) => !silent.some((other) => other.id === id)).length;
  return { voters: voters.length, up, needed: Math.floor(voters.length / 2) + 1 };
}

/** Such as "node 1", "nodes 1 and 2", "nodes 1, 2 or 3". */
export function nodesText(members: readonly { id: number }[], joint = "and"): string {
  const ids = members.map(({ id }) => id);
  const last = ids.pop();
  return ids.length === 0 ? `node ${last}` : `nodes ${ids.join(", ")} ${joint} ${last}`;
}
