// What is wrong with the cluster, what users notice of it, and what to do: from what this page knows. Pure.
import type { Cluster, Member } from "../connection/api";
import { dataDirectory, endpointOf, startStep } from "../connection/commands";
import type { ConnectionState } from "../connection/connection";
import { endpointOption } from "../connection/curl";
import { sizeText } from "../base/bytes";
import { nearly_full_share, percentText, storeUsage } from "../folders/limits";
import type { NodeFigures } from "./figures";
import { counted, rate } from "../base/format";
import { lostWays, type LostWay } from "./links";
import { neverStarted, nodesText, quorumOf, silentMembers, type Quorum } from "../connection/members";
import { findProblems } from "./problem_incidents";
import { findStoreTroubles, kindsNamingStores } from "../stores/troubles";
import type { ListedStore } from "../stores/all_stores";
import type { Incident } from "../parts/incident";

export interface Situation extends Pick<ConnectionState, "status" | "refusal" | "cluster" | "views" | "answered_at_ms"> {
  /** The newest figures of each node that could be asked. */
  nodes: ReadonlyMap<number, NodeFigures>;
  /** Only the cluster's administrators know them. */
  stores?: readonly ListedStore[];
  refusing?: ConnectionState["refusing"];
  /** Requests need an access token. */
  with_token: boolean;
}

/** The same, with a cluster that has answered. */
type Told = Situation & { cluster: Cluster };

const severities: Incident["severity"][] = ["outage", "warning", "waiting"];

const isOrAre = (members: readonly unknown[]) => (members.length === 1 ? "is" : "are");

const reasons: Record<string, string> = {
  no_leader: "no leader",
  dropped: "the leader changed",
  interrupted: "the leader was lost",
  unknown: "timeout",
  draining: "the node is shutting down",
  disk_full: "disk full",
};

/** Such as "49 writes per second fail (no leader)"; empty: none do. Writes that end within a second don't count. */
export function failuresText(nodes: ReadonlyMap<number, NodeFigures>): string {
  const by_reason = new Map<string, number>();
  let reads_per_s = 0;
  for (const node of nodes.values()) {
    reads_per_s += node.failed_reads_per_s;
    for (const [result, per_s] of Object.entries(node.failed_writes_per_s)) {
      const reason = reasons[result] ?? result;
      by_reason.set(reason, (by_reason.get(reason) ?? 0) + per_s);
    }
  }
  const failing = [...by_reason].filter(([, per_s]) => per_s > 0).sort(([, a], [, b]) => b - a);
  const writes = failing.reduce((total, [, per_s]) => total + per_s, 0);
  const parts = [
    ...(writes > 0 ? [`${rate(writes)} writes per second (${failing.map(([reason]) => reason).join(", ")})`] : []),
    ...(reads_per_s > 0 ? [`${rate(reads_per_s)} reads per second`] : []),
  ];
  return parts.length === 0 ? "" : `${parts.join(" and ")} fail.`;
}

function lostAt(member: Member, answered_at_ms: number): number | undefined {
  return member.last_contact_ms === undefined ? undefined : answered_at_ms - member.last_contact_ms;
}

function upText({ voters, up }: Quorum): string {
  return `${up} of ${counted(voters, "voter")} ${up === 1 ? "is" : "are"} up`;
}

/** When so many voters were gone that no majority was left. */
function quorumLostAt(silent: Member[], { voters, needed }: Quorum, answered_at_ms: number): number | undefined {
  // Those that the answering node has never heard of were gone before the others.
  const times = silent.filter(({ role }) => role === "voter").map((member) => lostAt(member, answered_at_ms) ?? 0);
  return times.sort((a, b) => a - b)[voters - needed] || undefined;
}

/** The steps of server/docs/recovery.md, for the case that the others never return. */
function recovery(silent: Member[], cluster: Cluster): Incident["last_resort"] {
  const here = cluster.members.filter(({ id }) => !silent.some((other) => other.id === id));
  const lost = nodesText(silent.filter(({ role }) => role === "voter"));
  const command = `cairn recover --data-dir ${here[0] ? dataDirectory(here[0]) : "DIR"}`;
  const best = here.length > 1 ? "On the node with the highest term and, if several have it, the highest index" : "Then";
  return {
    text: `Only if ${lost} can't return with their data: make a remaining node a new cluster. Writes that only ${lost} had are lost, even if clients got a success response.`,
    steps: [
      { text: `Stop ${nodesText(here)}. This prints the last term and index of the log, and changes nothing:`, command },
      { text: `${best}, unless your latest backup has a higher index:`, command: `${command} --yes` },
      { text: "Start this node, then add new nodes with new ids and empty data directories." },
    ],
  };
}

function findNoQuorum(told: Told, silent: Member[], quorum: Quorum): Incident {
  const { cluster, answered_at_ms, with_token } = told;
  const voters = silent.filter(({ role }) => role === "voter");
  const missing = quorum.needed - quorum.up;
  const enough = missing < voters.length ? ` Start ${missing === 1 ? "one" : missing} of them to end the outage.` : "";
  return {
    severity: "outage",
    title: `Writes fail: ${nodesText(voters)} ${isOrAre(voters)} unreachable`,
    since_ms: quorumLostAt(silent, quorum, answered_at_ms),
    effect: `${upText(quorum)}, ${quorum.needed} are needed.${enough} Reads with consistency=local still work.`,
    steps: voters.map((member) => startStep(member, cluster, with_token)),
    last_resort: recovery(silent, cluster),
  };
}

/** Members that have fallen silent while the others go on. */
function findMissing({ cluster, answered_at_ms, with_token }: Told, silent: Member[], quorum: Quorum): Incident[] {
  const spare = quorum.up - quorum.needed;
  const outlook = spare > 0 ? `The cluster tolerates ${counted(spare, "more failure")}.` : "If one more fails, writes stop.";
  return silent
    .filter((member) => !neverStarted(member))
    .map((member) => ({
      severity: "warning",
      title: `Node ${member.id} is unreachable`,
      since_ms: lostAt(member, answered_at_ms),
      effect: `${upText(quorum)}. ${
        member.id === cluster.leader ? "It was the leader: the others elect a new one." : outlook
      }`,
      steps: [startStep(member, cluster, with_token)],
    }));
}

function findExpected({ cluster, with_token }: Told, silent: Member[]): Incident[] {
  return silent.filter(neverStarted).map((member) => ({
    severity: "waiting",
    title: `Waiting for node ${member.id} to start`,
    since_ms: null,
    effect:
      member.role === "learner"
        ? "It copies the data when it starts. Until then, nothing changes."
        : "It has a vote, but has never been started.",
    steps: [startStep(member, cluster, with_token)],
  }));
}

function findCutLinks({ cluster, views }: Told): Incident[] {
  const raftOf = (id: number) => cluster.members.find((member) => member.id === id)?.raft ?? "";
  return lostWays(views).map(({ from, to, both }: LostWay) => {
    const port = /:(\d+)$/.exec(raftOf(to))?.[1] ?? "";
    const host = raftOf(to).slice(0, -port.length - 1);
    return {
      severity: "warning",
      title: both ? `Nodes ${from} and ${to} can't reach each other` : `Messages from node ${from} don't reach node ${to}`,
      effect: "Both nodes run, so the network or a firewall between them drops their messages. One more failure can stop writes.",
      steps: [{ text: `On the server of node ${from}, check the way to node ${to}:`, command: `nc -vz ${host} ${port}` }],
    };
  });
}

/** With less room, hardly any new value fits. */
const full_within_bytes = 1024;

function findFullStore({ cluster }: Told): Incident[] {
  const { bytes = 0, maxBytes } = storeUsage(cluster) ?? {};
  if (cluster.suspended || !maxBytes || bytes < nearly_full_share * maxBytes) return [];
  const is_full = maxBytes - bytes < full_within_bytes;
  return [
    {
      severity: is_full ? "outage" : "warning",
      title: is_full ? "The store is full" : `The store is ${percentText(bytes / maxBytes)} full`,
      since_ms: null,
      effect: `Values take ${sizeText(bytes)} of ${sizeText(maxBytes)}. ${is_full ? "Writes" : "At the limit, writes"} that add data fail. Reads and deletes still work.`,
      steps: [
        { text: "Delete what you don't need. Storage, below, links to the largest folders." },
        cluster.store
          ? { text: "Or have an administrator of the cluster raise the quota:", command: `cairn store update ${cluster.store} --max-bytes SIZE${endpointOption(endpointOf(cluster))}` }
          : { text: "Or give every voter more memory and restart it. If you have set --max-data-bytes, raise it too." },
      ],
    },
  ];
}

/** While no node answers this page, what it knew before isn't news. */
function findUnanswered({ status, refusal, refusing = [], cluster, answered_at_ms, with_token }: Situation): Incident | null {
  const old = cluster ? "This page shows the last known state." : "";
  const since_ms = cluster ? answered_at_ms : undefined;
  if (status === "connecting" && cluster) {
    const title = `Node ${cluster.node} does not respond`;
    return { severity: "warning", title, since_ms, effect: "Trying the others…", steps: [] };
  }
  if (status !== "lost") return null;
  if (refusing.length > 0) {
    const effect = `${old} Its own node is gone, and its address belongs to no member and isn't in --allowed-origin.`.trim();
    return { severity: "warning", title: "The other nodes don't accept this page", since_ms, effect, steps: [] };
  }
  const voters = cluster?.members.filter(({ role }) => role === "voter") ?? [];
  return {
    severity: "outage",
    title: refusal || "No node is responding",
    since_ms,
    effect: `${old} Either the nodes are down, or this computer can't reach them.`.trim(),
    steps: refusal || !cluster ? [] : voters.map((member) => startStep(member, cluster, with_token)),
  };
}

/** The worst first. */
export function findIncidents(situation: Situation): Incident[] {
  const unanswered = findUnanswered(situation);
  if (unanswered) return [unanswered];
  const { cluster, views, nodes } = situation;
  if (!cluster) return [];
  const told = { ...situation, cluster };
  const silent = silentMembers(cluster, views);
  const quorum = quorumOf(cluster.members, silent);
  const has_quorum = quorum.up >= quorum.needed;
  const stores = has_quorum ? (situation.stores ?? []) : [];
  const cut_links = findCutLinks(told);
  // Other incidents name the member or the store, or the cause. A suspended store has a notice of its own.
  const covered = [
    "store_suspended",
    ...(silent.length > 0 || cut_links.length > 0 ? ["member_unreachable"] : []),
    ...(has_quorum ? kindsNamingStores(stores) : ["no_leader", "store_no_leader"]),
  ];
  const found = has_quorum ? [...findMissing(told, silent, quorum), ...findExpected(told, silent)] : [findNoQuorum(told, silent, quorum)];
  found.push(...findProblems(cluster, views, silent, covered), ...findFullStore(told), ...cut_links, ...findStoreTroubles(stores, cluster));
  const failures = failuresText(nodes);
  const [worst] = found.sort((a, b) => severities.indexOf(a.severity) - severities.indexOf(b.severity));
  if (failures && worst && worst.severity !== "waiting") worst.effect = `${failures} ${worst.effect}`;
  else if (failures) {
    found.unshift({ severity: "warning", title: "Some requests fail", effect: failures, steps: [] });
  }
  return found;
}
