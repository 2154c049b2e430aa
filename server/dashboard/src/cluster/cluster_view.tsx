// The cluster at a glance: its members, figures over time, their links, and what has changed.
import { useState } from "preact/hooks";
import type { Cluster, Member } from "../connection/api";
import { serverNow } from "../connection/clock";
import { AddDialog, BackupDialog, LeadDialog, RemoveDialog, SnapshotDialog } from "./dialogs";
import { connection } from "../connection/connection";
import { FirstValue } from "./first_value";
import { clock, counted } from "../base/format";
import { percentText, storeUsage } from "../folders/limits";
import { changes } from "./history_log";
import { Incidents } from "./incident_view";
import { lagOf } from "./lag";
import { LinksView } from "./links_view";
import { MemberCard } from "./member_card";
import { quorumOf, silentMembers } from "../connection/members";
import { lazyView } from "../parts/lazy_view";
import { Menu } from "../parts/menu";
import { usePresent } from "./present";
import { mayAdminister, mayBackUp } from "../connection/rights";
import { useGrants, useManagesCluster } from "../connection/session";
import { StoragePanel } from "./storage_panel";
import { UpgradeNotice } from "./upgrade_notice";
import { useStore } from "../base/store";

// The members and the incidents are drawn first, without waiting for the library of the charts.
const ClusterCharts = lazyView(async () => (await import("./cluster_charts")).ClusterCharts);

type Asked = { what: "add" | "snapshot" | "backup" } | { what: "lead" | "remove"; member: Member };

function Changes() {
  const list = useStore(changes);
  return (
    <div class="panel">
      <h2>Recent changes</h2>
      <ol class="changes" aria-live="polite" aria-relevant="additions" tabIndex={0} aria-label="Recent changes">
        {list.length === 0 && <li class="note">No recent changes.</li>}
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
  /** When a node last responded; null: just now. */
  old_since_ms: number | null;
  managed: boolean;
  onAsk(asked: Asked): void;
}

function Headline({ cluster, silent, old_since_ms, managed, onAsk }: HeadlineProps) {
  const is_old = old_since_ms !== null;
  const manages_cluster = useManagesCluster();
  const may_back_up = mayBackUp(useGrants());
  const { bytes = 0, maxBytes } = storeUsage(cluster) ?? {};
  const { voters, up, needed } = quorumOf(cluster.members, silent);
  return (
    <div class="bar">
      <p class="headline">
        {is_old ? `Last known state, from ${clock(old_since_ms)}` : `${up} of ${counted(voters, "voter")} up`}
        <span class="note">
          {up >= needed && !is_old && `tolerates ${up === needed ? "no failure" : counted(up - needed, "failure")} · `}
          {maxBytes && !is_old && `store ${connection.get().has_stores ? `${cluster.store ?? "default"} ` : ""}${percentText(bytes / maxBytes)} full · `}
          term {cluster.term} · cluster {cluster.cluster_id} · cluster version {cluster.cluster_version}
        </span>
      </p>
      <span class="spacer" />
      {manages_cluster && (
        <button type="button" class="quiet" onClick={() => onAsk({ what: "add" })}>
          Add member…
        </button>
      )}
      {may_back_up && (
        <button type="button" class="quiet" onClick={() => onAsk({ what: "backup" })}>
          Download backup…
        </button>
      )}
      {managed && <Menu label="More actions" items={[{ label: "Take snapshot…", onSelect: () => onAsk({ what: "snapshot" }) }]} />}
    </div>
  );
}

export function ClusterView() {
  const { cluster, views, base, answered_at_ms } = useStore(connection);
  const present = usePresent();
  const managed = mayAdminister(useGrants());
  const manages_cluster = useManagesCluster();
  const [asked, setAsked] = useState<Asked | null>(null);
  if (!cluster) return <Incidents />;
  const { is_old } = present;
  const silent = silentMembers(cluster, views);
  const common = { base, cluster, onClose: () => setAsked(null) };
  return (
    <section aria-label="Cluster" class={is_old ? "old" : ""}>
      <Incidents />
      {manages_cluster && !is_old && <UpgradeNotice cluster={cluster} />}
      <Headline cluster={cluster} silent={silent} old_since_ms={is_old ? answered_at_ms : null} managed={managed} onAsk={setAsked} />
      <div class="cards">
        {cluster.members.map((member) => (
          <MemberCard
            key={member.id}
            member={member}
            cluster={cluster}
            own={present.views.get(member.id)}
            silent={silent.includes(member)}
            is_old={is_old}
            lag={present.leader === 0 ? undefined : lagOf(member.id, cluster, present.views)}
            figures={present.nodes.get(member.id)}
            now_ms={serverNow()}
            managed={manages_cluster}
            onLead={() => setAsked({ what: "lead", member })}
            onRemove={() => setAsked({ what: "remove", member })}
          />
        ))}
      </div>
      {!is_old && <FirstValue cluster={cluster} />}
      <ClusterCharts cluster={cluster} present={present} />
      <StoragePanel cluster={cluster} is_old={is_old} />
      <div class="columns">
        {cluster.members.length > 1 && <LinksView cluster={cluster} views={present.views} silent={silent} />}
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
