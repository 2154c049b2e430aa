// What is wrong, what users notice and what to do: whole in the Cluster view, as a banner in all others.
import { ageMs, serverNow } from "../connection/clock";
import { connection } from "../connection/connection";
import { Command } from "../parts/command";
import type { Step } from "../connection/commands";
import { span } from "../base/format";
import { findIncidents } from "./incidents";
import { formatPlace } from "../base/place";
import { usePresent } from "./present";
import { session, useManagesCluster } from "../connection/session";
import { useNow, useStore } from "../base/store";
import { all_stores } from "../stores/all_stores";
import type { Incident } from "../parts/incident";

function useIncidents(): Incident[] {
  const state = useStore(connection);
  const { nodes } = usePresent();
  const { status } = useStore(session);
  const list = useStore(all_stores);
  const stores = useManagesCluster() ? list.stores : [];
  // All times of incidents go by the cluster's clock.
  const answered_at_ms = serverNow() - ageMs(state.answered_at_ms);
  const found = findIncidents({ ...state, nodes, stores, with_token: status !== "open", answered_at_ms });
  noteSeen(found);
  return found;
}

/** Since when this page has seen each incident, by title. */
const seen_ms = new Map<string, number>();

function noteSeen(found: Incident[]): void {
  const titles = new Set(found.map(({ title }) => title));
  for (const title of seen_ms.keys()) if (!titles.has(title)) seen_ms.delete(title);
  for (const title of titles) if (!seen_ms.has(title)) seen_ms.set(title, serverNow());
}

function Since({ incident: { since_ms, title } }: { incident: Incident }) {
  useNow(1000);
  const now_ms = serverNow();
  if (since_ms === null) return null;
  const seen = seen_ms.get(title) ?? now_ms;
  return <span class="since">{since_ms ? `for ${span(now_ms - since_ms)}` : `for at least ${span(now_ms - seen)}`}</span>;
}

function Steps({ steps }: { steps: Step[] }) {
  return (
    <ol class="steps">
      {steps.map(({ text, command }) => (
        <li key={text}>
          {text}
          {command && <Command text={command} />}
        </li>
      ))}
    </ol>
  );
}

function IncidentCard({ incident, open }: { incident: Incident; open: boolean }) {
  const { severity, title, effect, steps, last_resort } = incident;
  return (
    <details class={`incident ${severity}`} open={open}>
      <summary>
        <span class="incident-title">{title}</span> <Since incident={incident} />
      </summary>
      <p class="effect">{effect}</p>
      {steps.length > 0 && <Steps steps={steps} />}
      {last_resort && (
        <details class="last-resort">
          <summary>If these nodes are lost for good</summary>
          <p>{last_resort.text}</p>
          <Steps steps={last_resort.steps} />
        </details>
      )}
    </details>
  );
}

/** It exists before anything is wrong, so that screen readers tell what comes, without the figures that change. */
function Announcement({ worst }: { worst: Incident | undefined }) {
  return (
    <p class="sr" role="alert">
      {worst?.title}
    </p>
  );
}

export function Incidents() {
  const found = useIncidents();
  return (
    <div class="incidents">
      <Announcement worst={found[0]} />
      {found.map((incident, i) => (
        <IncidentCard key={incident.title} incident={incident} open={i === 0} />
      ))}
    </div>
  );
}

export function IncidentLine() {
  // Incidents that pass without an operator appear only in the Cluster view.
  const [worst, ...others] = useIncidents().filter(({ severity }) => severity !== "waiting");
  return (
    <>
      <Announcement worst={worst} />
      {worst && (
        <a class={`incident ${worst.severity}`} href={formatPlace({ view: "cluster", prefix: "", name: null })}>
          <span class="incident-title">{worst.title}</span> <Since incident={worst} />
          <span class="effect">{worst.effect}</span>
          <span class="more">What to do</span>
          {others.length > 0 && <span class="others">Also: {others.map(({ title }) => title).join(" · ")}</span>}
        </a>
      )}
    </>
  );
}
