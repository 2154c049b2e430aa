// The page's frame: whether it is connected and to whom, the views, who is signed in, the theme.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Cluster, Problem } from "../connection/api";
import { obstacleOf, problemLabel, problemTooltip } from "../connection/problems";
import { ClusterView } from "../cluster/cluster_view";
import { connection, startPolling } from "../connection/connection";
import { startFigures } from "../cluster/figures";
import { startChangeLog } from "../cluster/history_log";
import { IncidentLine } from "../cluster/incident_view";
import { lazyView } from "../parts/lazy_view";
import { ManualLink } from "./manual_link";
import { Palette } from "./palette";
import { filterBy, formatPlace, isBusy, place, type Place, type View } from "../base/place";
import { listPrefix, mayAdminister } from "../connection/rights";
import { currentStore, session, startSession, useGrants, useManagesCluster } from "../connection/session";
import { Account, RenewalNotice, SignInPage } from "./sign_in";
import { ClosedPage, closing } from "./session_end";
import { RefusedPageNotice } from "./other_nodes";
import { Sign } from "../parts/sign";
import { MissingStore, MissingStoreNotice, StoreName } from "./store_name";
import { useStore } from "../base/store";
import { chooseTheme, currentTheme } from "./theme";
import { Toast } from "../parts/toast";
import { ValuesView } from "../values/values_view";
import { reloadPage } from "../base/reload";
import { startStorePolling } from "../stores/all_stores";
import { SuspendedNotice } from "./suspended_notice";

const LocksView = lazyView(async () => (await import("./lazy_views")).LocksView);
const EventsView = lazyView(async () => (await import("./lazy_views")).EventsView);
const PastView = lazyView(async () => (await import("./lazy_views")).PastView);
const ClientsView = lazyView(async () => (await import("./lazy_views")).ClientsView);
const TokensView = lazyView(async () => (await import("./lazy_views")).TokensView);
const StoresView = lazyView(async () => (await import("./lazy_views")).StoresView);
const UndoOwnChange = lazyView(async () => (await import("./lazy_views")).UndoOwnChange);

/** Loads the rest of the page while the node that served it is still up. A part that fails says so when it is used. */
async function preloadParts(): Promise<void> {
  const loaders = [
    () => import("../cluster/cluster_charts"),
    () => import("../editor/dialogs"),
    () => import("./lazy_views"),
    () => import("../parts/delete_marked"),
    () => import("../cluster/admin_dialogs"),
    () => import("../folders/dialogs"),
    () => import("../editor/yaml_check"),
    () => import("../editor/toml_check"),
  ];
  // Together they would take all of the browser's connections to the node, and delay the first view's requests.
  for (const load of loaders) await Promise.allSettled([load()]);
}

const titles: Record<View, string> = {
  cluster: "Cluster",
  values: "Values",
  locks: "Locks",
  events: "Events",
  clients: "Clients",
  tokens: "Tokens",
  stores: "Stores",
};

function useTheme(): [string, () => void] {
  const [theme, setTheme] = useState(currentTheme);
  const toggle = () => {
    const next = theme === "dark" ? "light" : "dark";
    chooseTheme(next);
    setTheme(next);
  };
  return [theme, toggle];
}

/** A node is ready when it has caught up with a leader that reaches a majority. */
function readyText(cluster: Cluster | null, obstacle: Problem | undefined): string {
  if (cluster?.leader === 0) return "no leader";
  if (obstacle) return problemLabel(obstacle);
  if (cluster?.ready) return cluster.suspended ? "store suspended" : "ready";
  return "not ready";
}

function ConnectionBadge() {
  const state = useStore(connection);
  const node = state.cluster ? `node ${state.cluster.node}` : new URL(state.base).host;
  const obstacle = state.status === "connected" && state.cluster ? obstacleOf(state.cluster) : undefined;
  const text = {
    connected: `Connected to ${node} · ${readyText(state.cluster, obstacle)}`,
    connecting: state.cluster ? `No response from ${node}` : "Connecting…",
    lost: "Disconnected",
    "signed-out": "Signed out",
  }[state.status];
  const dot = {
    connected: state.cluster?.ready && !obstacle ? "live" : "connecting",
    connecting: "connecting",
    lost: "broken",
    "signed-out": "broken",
  }[state.status];
  return (
    <span class="connection" role="status" title={obstacle ? `${state.base}: ${problemTooltip(obstacle)}` : state.base}>
      <span class={`dot ${dot}`} aria-hidden="true" /> <span class="cut">{text}</span>
    </span>
  );
}

/** What only a new page can mend. While nobody is in the middle of something, other data is not left standing. */
function ReloadNotice() {
  const { replaced, barred } = useStore(connection);
  useEffect(() => {
    if (replaced && !isBusy()) void reloadPage();
  }, [replaced]);
  if (!replaced && barred.size === 0) return null;
  return (
    <p class="warn" role="status">
      {replaced
        ? "The data of this cluster was replaced after the page was loaded. Reload to see the current data. "
        : `Reload this page to connect to ${[...barred].join(", ")}, added after the page was loaded. `}
      <button type="button" onClick={() => void reloadPage()}>
        Reload
      </button>
    </p>
  );
}

function Views(place: Place) {
  const { view } = place;
  const here = { ...place, prefix: listPrefix(useGrants(), place.prefix) };
  // The address names the folder that is shown, so that a link shows the same one to a token with more rights.
  useLayoutEffect(() => {
    if (here.prefix !== place.prefix && ["values", "locks", "events"].includes(view)) filterBy({ prefix: here.prefix });
  });
  return (
    <>
      {view === "cluster" && <ClusterView />}
      {view === "values" && (place.at ? <PastView place={here} /> : <ValuesView place={here} />)}
      {view === "locks" && <LocksView place={here} />}
      {view === "events" && <EventsView place={here} />}
      {view === "clients" && <ClientsView />}
      {view === "tokens" && <TokensView />}
      {view === "stores" && <StoresView />}
    </>
  );
}

/** The views that this person can use. */
function useViews(has_stores: boolean): View[] {
  const managed = mayAdminister(useGrants());
  const allowed: Partial<Record<View, boolean>> = { clients: managed, tokens: managed, stores: useManagesCluster() && has_stores };
  return (Object.keys(titles) as View[]).filter((view) => allowed[view] ?? true);
}

function Content({ here }: { here: Place }) {
  const { cluster, status, lacks_store } = useStore(connection);
  // A view outlives its store for as long as it has unsaved text or an open dialog.
  const is_shown = useRef(false);
  const is_suspended = cluster?.suspended && here.view !== "cluster" && here.view !== "clients";
  is_shown.current = !(lacks_store || is_suspended) || here.view === "stores" || (is_shown.current && isBusy());
  if (!is_shown.current) return lacks_store ? <MissingStore /> : <p class="empty">This view returns when the store is resumed.</p>;
  // Before a node has answered nobody knows whether it wants a token.
  return !cluster && status !== "lost" ? <p class="empty">Loading…</p> : <Views {...here} />;
}

function SkipLink() {
  const skip = (event: Event) => {
    event.preventDefault();
    document.getElementById("main")?.focus();
  };
  return <a class="skip" href="#main" onClick={skip}>Skip to content</a>;
}

function App() {
  const here = useStore(place);
  const state = useStore(connection);
  const { status: session_status } = useStore(session);
  const views = useViews(state.has_stores);
  const store = currentStore();
  const cluster_name = state.cluster?.cluster_name;
  const [theme, toggleTheme] = useTheme();
  // Before the first picture is drawn: the answers take longer.
  useLayoutEffect(() => {
    const stops = [startSession(), startChangeLog(), startPolling(), startFigures(), startStorePolling()];
    return () => stops.forEach((stop) => stop());
  }, []);
  useEffect(() => {
    document.title = [titles[here.view], store, cluster_name, "Cairn"].filter(Boolean).join(" – ");
  }, [here.view, store, cluster_name]);
  const has_cluster = state.cluster !== null;
  useEffect(() => void (has_cluster && preloadParts()), [has_cluster]);
  const must_sign_in = !state.cluster && (session_status === "ended" || session_status === "stranded");
  return (
    <>
      <SkipLink />
      <header class="top">
        <img src="dashboard/icon.svg" alt="" width="22" height="22" />
        <h1>Cairn</h1>
        {cluster_name && <strong class="cluster-name cut" title={`Cluster ${cluster_name}`}><Sign name="node" />{cluster_name}</strong>}
        {!must_sign_in && <StoreName may_choose={views.includes("stores")} />}
        {!must_sign_in && (
          <nav aria-label="Views">
            {views.map((view) => (
              <a
                key={view}
                href={formatPlace({ view, prefix: here.prefix })}
                aria-current={here.view === view ? "page" : undefined}
              >
                {titles[view]}
              </a>
            ))}
          </nav>
        )}
        <span class="spacer" />
        {!must_sign_in && (
          <Palette views={views.map((view) => ({ view, title: titles[view] }))} onTheme={toggleTheme} />
        )}
        {!must_sign_in && !state.lacks_store && <ConnectionBadge />}
        <Account />
        <ManualLink />
        <button
          type="button"
          class="quiet icon"
          onClick={toggleTheme}
          aria-label={`Switch to ${theme === "dark" ? "light" : "dark"} theme`}
        >
          <Sign name={theme === "dark" ? "light" : "dark"} />
        </button>
      </header>
      {(here.view !== "cluster" || must_sign_in) && !state.lacks_store && <IncidentLine />}
      <SuspendedNotice />
      <RenewalNotice />
      <RefusedPageNotice />
      <MissingStoreNotice />
      <ReloadNotice />
      <main id="main" tabIndex={-1}>
        {must_sign_in ? <SignInPage /> : <Content here={here} />}
      </main>
      <Toast UndoDialog={UndoOwnChange} />
    </>
  );
}

export function Page() {
  const closed = useStore(closing);
  return closed ? <ClosedPage {...closed} /> : <App />;
}
