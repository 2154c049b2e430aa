// The cluster at a glance: its members, figures over time, their links, and what has changed.
import { useState } from "preact/hooks";
import type { Cluster, Member } from "../connection/api";
import { BackupDialog } from "./backup_dialog";
import { AddDialog, LeadDialog, RemoveDialog, SnapshotDialog } from "./cluster_actions";
import { ClusterCharts } from "./cluster_charts";
import { connection } from "../connection/connection";
import { figures, lagOf } from "./figures";
import { clock, counted } from "../base/format";
import { changes } from "./history_log";
import { Incidents } from "./incident_view";
import { LinksView } from "./links_view";
import { MemberCard } from "./member_card";
import { quorumOf, silentMembers } from "../connection/members";
import { Menu } from "../parts/menu";
import { mayAdminister } from "../connection/rights";
import { useGrants } from "../connection/session";
import { useNow, useStore } from "../base/store";

type Asked = { what: "add" | "snapshot" | "backup" } | { what: "lead" | "remove"; member: Member };

function Changes() {
  const list = useStore(changes);
  return (
    <div class="panel">
      <h2>Recent changes</h2>
      <ol class="changes" aria-live="polite" aria-relevant="additions" tabIndex={0} aria-label="Recent changes">
        {list.length === 0 && <li class="note">No changes since you opened this page.</li>}
        {list.map((change) => (
          <li key={change.at_ms + change.text} class={change.bad ? "bad" : ""}>
            <time>{clock(change.at_ms)}</time> {change.text}
          </li>
        ))}
      </ol>
    </div>
  );
}

interface HeadlineProps {
  cluster: Cluster;
  silent: Member[];
  /** Nobody answers any more. */
  is_old: boolean;
  managed: boolean;
  onAsk(asked: Asked): void;
}

function Headline({ cluster, silent, is_old, managed, onAsk }: HeadlineProps) {
  const { voters, up, needed } = quorumOf(cluster.members, silent);
  return (
    <div class="bar">
      <p class="headline">
        {is_old ? "Last known state" : `${up} of ${counted(voters, "voter")} up`}
        <span class="note">
          {up >= needed && !is_old && `tolerates ${up === needed ? "no failure" : counted(up - needed, "failure")} · `}term {cluster.term} · cluster{" "}
          {cluster.cluster_id}
        </span>
      </p>
      <span class="spacer" />
      {managed && (
        <>
          <button type="button" class="quiet" onClick={() => onAsk({ what: "add" })}>
            Add member…
          </button>
          <button type="button" class="quiet" onClick={() => onAsk({ what: "backup" })}>
            Download backup…
          </button>
          <Menu label="More actions" items={[{ label: "Take snapshot…", onSelect: () => onAsk({ what: "snapshot" }) }]} />
        </>
      )}
    </div>
  );
}

export function ClusterView() {
  const { cluster, views, base, status, answered_at_ms } = useStore(connection);
  const points = useStore(figures);
  const now_ms = useNow(1000);
  const managed = mayAdminister(useGrants());
  const [asked, setAsked] = useState<Asked | null>(null);
  if (!cluster) return <Incidents />;
  const newest = points[points.length - 1]?.nodes ?? new Map();
  // What is old doesn't go on.
  const is_old = status !== "connected";
  const then_ms = is_old ? answered_at_ms : now_ms;
  const silent = silentMembers(cluster, views);
  const common = { base, cluster, onClose: () => setAsked(null) };
  return (
    <section aria-label="Cluster" class={is_old ? "old" : ""}>
      <Incidents />
      <Headline cluster={cluster} silent={silent} is_old={is_old} managed={managed} onAsk={setAsked} />
      <div class="cards">
        {cluster.members.map((member) => (
          <MemberCard
            key={member.id}
            member={member}
            cluster={cluster}
            own={views.get(member.id)}
            silent={silent.includes(member)}
            // What a follower knows of the others is a second old.
            lag={member.id === cluster.leader ? 0 : (lagOf(newest, member.id) ?? member.lag)}
            figures={newest.get(member.id)}
            now_ms={then_ms}
            managed={managed}
            onLead={() => setAsked({ what: "lead", member })}
            onRemove={() => setAsked({ what: "remove", member })}
          />
        ))}
      </div>
      <ClusterCharts cluster={cluster} />
      <div class="columns">
        {cluster.members.length > 1 && <LinksView cluster={cluster} views={views} />}
        <Changes />
      </div>
      {asked?.what === "add" && <AddDialog {...common} />}
      {asked?.what === "snapshot" && <SnapshotDialog {...common} />}
      {asked?.what === "backup" && <BackupDialog {...common} />}
      {asked?.what === "lead" && <LeadDialog {...common} member={asked.member} />}
      {asked?.what === "remove" && <RemoveDialog {...common} member={asked.member} />}
    </section>
  );
}
