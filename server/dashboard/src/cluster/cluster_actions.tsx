// What an operator does to the cluster, each after a question that says what will happen.
import { useState } from "preact/hooks";
import {
  addMemberRequest,
  leaderRequest,
  memberBase,
  removeMemberRequest,
  snapshotRequest,
  type Cluster,
  type Member,
} from "../connection/api";
import { home_base } from "../base/home";
import { freeHttpAddress, startLine } from "../connection/commands";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { count, counted } from "../base/format";
import { Command } from "../parts/command";
import { isSilent, neverStarted, quorumOf, type Quorum } from "../connection/members";
import { session } from "../connection/session";
import { useStore } from "../base/store";
import { in_sync_max, lagOf } from "./lag";

export interface Common {
  base: string;
  cluster: Cluster;
  onClose(): void;
}

/** As it was when the dialog was opened: what it tells doesn't change while it is read, nor by what it does. */
export function useFrozen<T>(value: T): T {
  return useState(value)[0];
}

export function LeadDialog({ base, cluster, member, onClose }: Common & { member: Member }) {
  const asked = useFrozen({ base, leader: cluster.leader });
  const request = leaderRequest(member.id);
  return (
    <Confirm
      title={`Transfer leadership${cluster.store ? ` of store ${cluster.store}` : ""} to node ${member.id}?`}
      action="Transfer"
      disabled={cluster.leader === 0}
      onClose={onClose}
      run={async () => {
        await cairn.request(request);
        return `Node ${member.id} is now the leader.`;
      }}
    >
      {asked.leader === 0 ? (
        <p>The cluster has no leader. The voters elect one when a majority of them is up.</p>
      ) : (
        <p>
          Node {asked.leader} stops accepting writes, brings node {member.id} up to date and has it start an election.
          Writes pause for a few milliseconds. If the transfer fails, node {asked.leader} remains the leader.
        </p>
      )}
      <CopyButton text={() => curlLine(asked.base, request)} />
    </Confirm>
  );
}

function quorumWithout(cluster: Cluster, without: number): Quorum {
  const left = cluster.members.filter(({ id }) => id !== without);
  return quorumOf(left, left.filter((other) => other.id !== cluster.node && isSilent(other)));
}

/** How many voters remain without that member, and how many of them may fail. Pure. */
export function votersLeftText(cluster: Cluster, without: number): string {
  const { voters, up, needed } = quorumWithout(cluster, without);
  const remain = `${counted(voters, "voter")} ${up < needed ? "would" : "will"} remain${up < voters ? ` (${voters - up} unreachable)` : ""}`;
  const failures = up === needed ? "no more failures" : counted(up - needed, "more failure");
  const outlook = up < needed ? "you can't remove it now. Start the others first" : `the cluster will tolerate ${failures}`;
  return `${remain}. Writes need ${needed}, so ${outlook}.`;
}

/** Where the page must go if `member` served it: the others allow only the origins of members. */
function successorOf(member: Member, { members }: Cluster): string | undefined {
  if (!member.http || memberBase(member.http) !== home_base) return undefined;
  const http = members.find((other) => other.id !== member.id && other.http && !isSilent(other))?.http;
  return http && memberBase(http);
}

export function RemoveDialog({ base, cluster, member, onClose }: Common & { member: Member }) {
  // What it tells of the others is as new as it can be, up to the moment in which it is done.
  const [done_with, setDoneWith] = useState<Cluster | null>(null);
  const told = done_with ?? cluster;
  const request = removeMemberRequest(member.id);
  const is_voter = member.role === "voter";
  const last = is_voter && !told.members.some((other) => other.role === "voter" && other.id !== member.id);
  const silent = member.id !== told.node && isSilent(told.members.find((other) => other.id === member.id) ?? member);
  const { up, needed } = quorumWithout(told, member.id);
  const successor = successorOf(member, told);
  if (is_voter && up < needed) {
    return (
      <Confirm title={`Remove node ${member.id}?`} action="Remove" scope="cluster" dangerous disabled onClose={onClose} run={async () => ""}>
        <p>{last ? `Node ${member.id} is the last voter and cannot be removed.` : votersLeftText(told, member.id)}</p>
      </Confirm>
    );
  }
  return (
    <Confirm
      title={`Remove node ${member.id}?`}
      action="Remove"
      scope="cluster"
      dangerous
      onClose={onClose}
      run={async () => {
        setDoneWith(cluster);
        await cairn.request(request);
        if (successor) location.replace(`${successor}/${location.hash}`);
        return `Node ${member.id} is no longer a member.`;
      }}
    >
      <p>
        {silent
          ? "The node is unreachable. If it is still running, stop it yourself."
          : "The node shuts down after it is removed. Its data stays on its disk."}{" "}
        You cannot use its id again. {is_voter && votersLeftText(told, member.id)}
        {member.id === told.leader && " It is the leader, so it transfers leadership first."}
      </p>
      {successor && (
        <p class="warn">
          This page comes from node {member.id}, so it then opens {new URL(successor).host}. You may have to sign in there.
        </p>
      )}
      <CopyButton text={() => curlLine(base, request, true)} />
    </Confirm>
  );
}

const id_max = 2n ** 63n;

/** What is wrong with a member that is to be added; null: nothing. Pure. */
export function memberProblem(id: string, raft: string): string | null {
  if (!/^[1-9]\d{0,18}$/.test(id) || BigInt(id) > id_max) return "The id must be a whole number, at least 1.";
  return /^\S+:\d{1,5}$/.test(raft) ? null : "Enter the Raft address as HOST:PORT.";
}

/** How far a member is that was just added. */
function Joining({ id, cluster, start }: { id: string; cluster: Cluster; start: string }) {
  const member = cluster.members.find((each) => String(each.id) === id);
  const { views } = useStore(connection);
  if (!member || neverStarted(member)) {
    return (
      <>
        <p role="status">
          <span class="dot connecting" aria-hidden="true" /> Waiting for node {id} to start. Run this on its server:
        </p>
        <Command text={start} />
      </>
    );
  }
  const lag = lagOf(member.id, cluster, views);
  const copying = `It copies the data${lag ? `, ${count(lag)} log entries to go` : ""}.`;
  const progress = member.role === "voter" ? "It has the data, and votes." : lag !== undefined && lag <= in_sync_max ? "It has the data." : copying;
  return (
    <p role="status">
      <span class="dot live" aria-hidden="true" /> Node {id} has started. {progress}
    </p>
  );
}

interface MemberFields {
  id: string;
  raft: string;
  http: string;
  learner: boolean;
}

function MemberForm({ fields, onChange }: { fields: MemberFields; onChange(change: Partial<MemberFields>): void }) {
  const typed = (name: keyof MemberFields) => (event: { currentTarget: HTMLInputElement }) =>
    onChange({ [name]: event.currentTarget.value.trim() });
  return (
    <div class="fields">
      <label>
        Node id <input class="short" inputMode="numeric" value={fields.id} onInput={typed("id")} />
      </label>
      <label>
        Raft address <input placeholder="10.0.0.4:7080" value={fields.raft} autofocus onInput={typed("raft")} />
      </label>
      <label>
        HTTP address <input placeholder="same host" value={fields.http} onInput={typed("http")} />
      </label>
      <label class="check">
        <input type="checkbox" checked={fields.learner} onChange={() => onChange({ learner: !fields.learner })} /> Copy
        without a vote
      </label>
    </div>
  );
}

export function AddDialog({ base, cluster, onClose }: Common) {
  const asked = useFrozen({ base, cluster });
  const highest = Math.max(...asked.cluster.members.map((member) => member.id), ...asked.cluster.removed);
  const [fields, setFields] = useState({ id: String(highest + 1), raft: "", http: "", learner: false });
  const [added, setAdded] = useState(false);
  const { id, raft, http, learner } = fields;
  const wrong = memberProblem(id, raft);
  const request = () => addMemberRequest(id, raft, learner);
  const join = asked.cluster.members.find((member) => member.id === asked.cluster.node)?.http ?? location.host;
  const start = startLine(id, raft, http || freeHttpAddress(raft, join, asked.cluster.members), join, session.get().status !== "open");
  return (
    <Confirm
      title="Add member"
      action="Add"
      scope="cluster"
      stays
      onClose={onClose}
      run={async () => {
        if (wrong) throw new Error(wrong);
        const was_member = cluster.members.some((member) => String(member.id) === id);
        await cairn.request(request());
        setAdded(true);
        return `Node ${id} ${was_member ? "is already a member" : "was added"}.`;
      }}
    >
      {added ? (
        <Joining id={id} cluster={cluster} start={start} />
      ) : (
        <>
          <p>
            The node first copies the data. When it has caught up, it gets a vote. Add it here, then start it with this
            command:
          </p>
          <MemberForm fields={fields} onChange={(change) => setFields({ ...fields, ...change })} />
          <Command text={start} />
          {!wrong && <CopyButton text={() => curlLine(asked.base, request(), true)} />}
        </>
      )}
    </Confirm>
  );
}

export function SnapshotDialog({ base, cluster, onClose }: Common) {
  const asked = useFrozen({ base, node: cluster.node });
  const request = snapshotRequest();
  return (
    <Confirm
      title={`Take a snapshot on node ${asked.node}?`}
      action="Take snapshot"
      leaderless
      onClose={onClose}
      run={async () => {
        const answer = (await cairn.request(request)) as { index?: number; snapshot_index?: number };
        return `Snapshot taken. It contains every change up to index ${answer.index ?? answer.snapshot_index}.`;
      }}
    >
      <p>The node writes its current state to disk and then shortens its log. It keeps serving requests.</p>
      <CopyButton text={() => curlLine(asked.base, request)} />
    </Confirm>
  );
}
