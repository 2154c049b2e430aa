// One member: whether it is well, what it does, how far it is behind. Everything else is small.
import { memberBase, type Cluster, type Member, type Problem } from "../connection/api";
import type { NodeFigures } from "./figures";
import { capitalized, count, milliseconds, span } from "../base/format";
import { in_sync_max } from "./lag";
import { neverStarted } from "../connection/members";
import { problemLabel, problemsOf, problemTooltip } from "../connection/problems";
import { Menu } from "../parts/menu";

interface Props {
  member: Member;
  /** The answer of the node in use. */
  cluster: Cluster;
  /** What the member said of itself, when it could be asked. */
  own: Cluster | undefined;
  /** Nobody whom this page could ask hears of it. */
  silent: boolean;
  /** No node has responded lately. */
  is_old: boolean;
  /** Log entries behind the leader. */
  lag: number | undefined;
  figures: NodeFigures | undefined;
  now_ms: number;
  /** The person may change the membership. */
  managed: boolean;
  onLead(): void;
  onRemove(): void;
}

export interface MemberState {
  dot: "live" | "connecting" | "broken" | "unknown";
  text: string;
  /** The problem that `text` names. */
  problem?: Problem;
}

/** These kinds replace "Leads" and "In sync". The card lists the others below its figures. */
const out_of_service = ["cluster_mismatch", "disk_full", "disk_stalled", "admin_token_revoked", "no_leader", "audit_log_failed", "not_ready"];

/** Pure. */
export function memberState({ member, cluster, own, silent, is_old, lag, now_ms }: Omit<Props, "figures" | "managed" | "onLead" | "onRemove">): MemberState {
  if (is_old) return { dot: "unknown", text: "Unknown" };
  if (silent && neverStarted(member)) return { dot: "connecting", text: "Waiting for its first start" };
  if (silent) {
    const gone = member.last_contact_ms === undefined ? "" : ` for ${span(member.last_contact_ms)}`;
    return { dot: "broken", text: `Unreachable${gone}` };
  }
  const problems = problemsOf(member.id, cluster, own);
  const is_far_behind = lag !== undefined && lag > in_sync_max;
  // For a node that is catching up, the number of entries says more than the problem does.
  const problem =
    problems.find(({ kind }) => out_of_service.includes(kind)) ??
    problems.find(({ kind }) => !is_far_behind && (kind === "catching_up" || kind === "behind"));
  if (problem) return { dot: "connecting", text: capitalized(problemLabel(problem)), problem };
  if (member.id === cluster.leader) {
    const since = cluster.leader_since ? ` for ${span(now_ms - Date.parse(cluster.leader_since))}` : "";
    return { dot: "live", text: `Leads${since}` };
  }
  if (lag === undefined) return { dot: "connecting", text: "Reachable" };
  if (!is_far_behind) return { dot: "live", text: "In sync" };
  return { dot: "connecting", text: `${member.role === "learner" ? "Copies data: " : ""}${count(lag)} entries behind` };
}

/** Of one that is silent only whether it has a vote is known. */
function roleOf(member: Member, cluster: Cluster, silent: boolean): string {
  if (silent || member.role === "learner") return member.role;
  return member.id === cluster.leader ? "leader" : "follower";
}

function Fact({ name, value, title }: { name: string; value: string; title: string }) {
  return (
    <div title={title}>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}

function Facts({ member, cluster, own, silent, is_old, lag, figures, now_ms }: Props) {
  const disk_ms = Number.isFinite(figures?.disk_ms) ? figures?.disk_ms : own?.disk_ms;
  return (
    <dl>
      <Fact name="Lag" value={count(silent ? undefined : lag)} title="Log entries behind the leader" />
      <Fact name="Disk" value={milliseconds(disk_ms)} title="Median time to write and sync to disk" />
      <Fact
        name="Round trip"
        value={member.id === cluster.node ? "self" : milliseconds(silent || is_old ? undefined : member.rtt_ms)}
        title={`Time for a message from node ${cluster.node} and back`}
      />
      <Fact
        name="Uptime"
        value={own?.started_at ? span(now_ms - Date.parse(own.started_at)) : "–"}
        title="Time since the node had loaded its data"
      />
    </dl>
  );
}

export function MemberCard(props: Props) {
  const { member, cluster, silent, managed, onLead, onRemove } = props;
  const { id, http, raft } = member;
  const role = roleOf(member, cluster, silent || props.is_old);
  const state = memberState(props);
  const problems = silent || props.is_old ? [] : problemsOf(id, cluster, props.own);
  // A member that is down has its own card, although all others report it.
  const others = problems.filter(({ kind, advice }) => advice && kind !== state.problem?.kind && kind !== "member_unreachable");
  return (
    <article
      class={`card ${role === "leader" ? "leads" : ""} ${state.dot === "broken" ? "silent" : ""}`}
      aria-label={`Node ${id}`}
    >
      <header>
        <span class={`dot ${state.dot}`} aria-hidden="true" />
        <h2>Node {id}</h2>
        <span class={`badge ${role}`}>{role}</span>
        <span class="spacer" />
        {managed && (
          <Menu
            label={`Actions for node ${id}`}
            items={[
              { label: "Make leader…", disabled: role !== "follower", onSelect: onLead },
              { label: "Remove…", danger: true, onSelect: onRemove },
            ]}
          />
        )}
      </header>
      <p class="member-state" title={state.problem && problemTooltip(state.problem)}>
        {state.text}
      </p>
      <Facts {...props} />
      {others.map((problem) => (
        <p key={problem.kind} class="member-problem" title={problemTooltip(problem)}>
          {capitalized(problemLabel(problem))}
        </p>
      ))}
      <p class="addresses" title={`Raft address: ${raft}`}>
        {http ? <a href={`${memberBase(http)}/`}>{http}</a> : raft}
        {id === cluster.node && " · you are connected here"}
      </p>
    </article>
  );
}
