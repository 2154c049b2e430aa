// What changed in the cluster while this page was open: leaders, terms, members that came, went, or fell silent. The nodes
// add the elections and restarts that they saw before.
import type { Cluster, Member } from "../connection/api";
import { connection } from "../connection/connection";
import { isSilent, neverStarted } from "../connection/members";
import { Store } from "../base/store";
import type { Recent } from "./chart_points";

export interface Change {
  at_ms: number;
  text: string;
  bad: boolean;
}

const kept = 200;

export const changes = new Store<Change[]>([]);

const isSilentFor = ({ node }: Cluster, member: Member) => member.id !== node && isSilent(member);

/** The differences between two looks at the cluster, in words. Pure. */
export function differences(before: Cluster, after: Cluster): { text: string; bad: boolean }[] {
  // A failure comes first, because it is the cause of an election in the same look.
  const list = after.members.flatMap((member) => {
    const was = before.members.find(({ id }) => id === member.id);
    const is_silent = isSilentFor(after, member);
    if (!was || is_silent === isSilentFor(before, was) || (neverStarted(was) && was.role === "learner")) return [];
    return [{ text: `Node ${member.id} ${is_silent ? "is unreachable" : "is reachable again"}`, bad: is_silent }];
  });
  if (after.term > before.term) list.push({ text: `Election: term ${after.term}`, bad: false });
  if (after.leader !== before.leader) {
    list.push(
      after.leader === 0
        ? { text: `Node ${before.leader} is no longer the leader`, bad: true }
        : { text: `Node ${after.leader} became leader${before.leader ? `, replacing node ${before.leader}` : ""}`, bad: false },
    );
  }
  const old = new Map(before.members.map((member) => [member.id, member]));
  for (const member of after.members) {
    const was = old.get(member.id);
    old.delete(member.id);
    if (!was) list.push({ text: `Node ${member.id} was added as a ${member.role}`, bad: false });
    else if (was.role !== member.role) list.push({ text: `Node ${member.id} is now a ${member.role}`, bad: false });
  }
  for (const id of old.keys()) list.push({ text: `Node ${id} was removed`, bad: false });
  return list;
}

export function note(text: string, bad: boolean): void {
  changes.set([{ at_ms: Date.now(), text, bad }, ...changes.get()].slice(0, kept));
}

/** Nodes notice one restart at slightly different times, and this page up to a poll later. */
const same_restart_ms = 15_000;

/** Adds the events that aren't listed yet. Pure. */
export function withRecordedEvents(listed: readonly Change[], { received_s, events = [] }: Recent): Change[] {
  const added = events.flatMap((event) => {
    const at_ms = (received_s - event.age_seconds) * 1000;
    const texts = event.type === "election" ? [`Node ${event.node} became leader`, `Election: term ${event.term}`] : [`Node ${event.node} restarted`];
    const is_listed = listed.some((change) => change.text === texts.at(-1) && (event.type === "election" || Math.abs(change.at_ms - at_ms) < same_restart_ms));
    return is_listed ? [] : texts.map((text) => ({ at_ms, text, bad: false }));
  });
  return [...listed, ...added].sort((a, b) => b.at_ms - a.at_ms).slice(0, kept);
}

export function noteRecorded(recent: Recent): void {
  changes.set(withRecordedEvents(changes.get(), recent));
}

/** Who started anew between two looks at what the members say of themselves. Pure. */
export function restarted(before: ReadonlyMap<number, Cluster>, after: ReadonlyMap<number, Cluster>): number[] {
  return [...after].flatMap(([id, view]) => {
    const was = before.get(id)?.started_at;
    return was !== undefined && view.started_at !== undefined && was !== view.started_at ? [id] : [];
  });
}

export function startChangeLog(): () => void {
  let last: Cluster | null = null;
  let base = "";
  let status = "";
  // As each member last told it, also while it is away.
  const views = new Map<number, Cluster>();
  return connection.subscribe(() => {
    const state = connection.get();
    for (const id of restarted(views, state.views)) note(`Node ${id} restarted`, false);
    for (const [id, view] of state.views) views.set(id, view);
    if (state.status === "lost" && status !== "lost") note("No node is responding", true);
    if (state.status === "connected" && status === "lost") note(`Node ${state.cluster?.node} is responding again`, false);
    status = state.status;
    if (!state.cluster || state.cluster === last) return;
    if (base && state.base !== base) note(`This page switched to node ${state.cluster.node}`, false);
    base = state.base;
    if (last) for (const { text, bad } of differences(last, state.cluster)) note(text, bad);
    last = state.cluster;
  });
}
