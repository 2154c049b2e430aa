// Turns the problems that the nodes report into incidents, one for each kind. Pure.
import type { Cluster, Member, Problem } from "../connection/api";
import { nodesText, quorumOf } from "../connection/members";
import { obstacleOf, problemLabel, problemsOf } from "../connection/problems";
import { capitalized } from "../base/format";
import type { Incident } from "../parts/incident";

interface Report extends Problem {
  id: number;
}

function distinct<Item>(items: Item[]): Item[] {
  return [...new Set(items)];
}

/** Names the nodes only if their details differ. */
function detailsText(reports: Report[]): string {
  const details = distinct(reports.map(({ detail }) => detail));
  const withNodes = (detail: string) => `${capitalized(nodesText(reports.filter((report) => report.detail === detail)))}: ${detail}`;
  return (details.length === 1 ? details : details.map(withNodes)).join(" ");
}

/** Writes need a leader, a majority with disk space, and one node that can audit them. */
function failsWrites(kind: string, reports: Report[], { members, leader }: Cluster, silent: Member[]): boolean {
  const unable = members.filter((member) => silent.includes(member) || reports.some(({ id }) => id === member.id));
  const { up, needed } = quorumOf(members, unable);
  if (kind === "disk_full") return up < needed;
  if (kind === "audit_log_failed") return unable.length === members.length;
  return kind === "no_leader" && leader === 0;
}

/** `covered` has the kinds that another incident already explains. */
export function findProblems(cluster: Cluster, views: ReadonlyMap<number, Cluster>, silent: Member[], covered: string[]): Incident[] {
  const { members, node } = cluster;
  const ids = distinct([...members.filter((member) => !silent.includes(member)).map(({ id }) => id), node]);
  const all = ids.flatMap((id) => problemsOf(id, cluster, views.get(id)).map((problem): Report => ({ ...problem, id })));
  const firsts = all.filter(({ kind }, position) => !covered.includes(kind) && all.findIndex((other) => other.kind === kind) === position);
  return firsts.map((first): Incident => {
    const reports = all.filter(({ kind }) => kind === first.kind);
    const advice = distinct(reports.flatMap((report) => report.advice ?? []));
    const is_on_all = reports.length > 1 && reports.length === members.length;
    const fails_writes = failsWrites(first.kind, reports, cluster, silent);
    // A problem without advice ends without help, so it is a warning only if this page suffers from it.
    const usual = advice.length > 0 || obstacleOf(cluster)?.kind === first.kind ? "warning" : "waiting";
    return {
      severity: fails_writes || first.kind === "certificate_expired" ? "outage" : usual,
      title: `${is_on_all ? "All nodes" : capitalized(nodesText(reports))}: ${problemLabel(first)}`,
      effect: `${fails_writes ? "Writes fail. " : ""}${detailsText(reports)}`,
      steps: advice.map((text) => ({ text })),
    };
  });
}
