// Shows an unfinished upgrade: until when the members can go back, and how to finish it.
import type { JSX } from "preact";
import type { Cluster } from "../connection/api";
import { clientLine } from "../connection/commands";
import { Command } from "../parts/command";

export function UpgradeNotice({ cluster }: { cluster: Cluster }): JSX.Element | null {
  const { upgrade, cluster_version } = cluster;
  if (!upgrade) return null;
  const until = upgrade.finishes_at ? new Date(upgrade.finishes_at).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "long" }) : "the upgrade is finished";
  return (
    <div class="incidents">
      <details class="incident waiting" open>
        <summary>
          <span class="incident-title">
            Upgrade from cluster version {cluster_version} to {upgrade.next_version}
          </span>
        </summary>
        <p class="effect">
          You can go back to the earlier release until {until}.
          {upgrade.older_members.map((id) => ` Node ${id} runs an older release.`)}
          {upgrade.silent_members.map((id) => ` Node ${id} doesn't respond.`)} To finish the upgrade yourself, run:
        </p>
        <Command text={clientLine(cluster, "upgrade finish")} />
      </details>
    </div>
  );
}
