// The client of this page, and the state of the cluster and of the node in use.
//
// One loop asks the node in use about the cluster once a second. When that fails, it asks the other members, and the
// client moves to one that is ready. Until then, what the page shows is marked as old. While all is well, the others are
// asked about themselves less often, which keeps the page's traffic small.
import { withToken } from "cairn-client/attempt";
import { BaseClient } from "cairn-client/client";
import { CairnError, errorOf, hasReason, hasStatus } from "cairn-client/error";
import { parseJson } from "cairn-client/names";
import { Nodes } from "cairn-client/nodes";
import { inStore } from "cairn-client/requests";
import { memberBase, type Cluster } from "./api";
import { ageMs, noteServerTime } from "./clock";
import { isSilent } from "./members";
import { isFullyUsable, isNodeReady } from "./problems";
import { fetchThere, openSocket, watchPolicy } from "./reach";
import { fetchNode, keepStore, renewOrStrand, session, sessionToken, signIn, updateRights, type Session } from "./session";
import { Store } from "../base/store";
import { home_base, ownKey } from "../base/home";
import { chosen_store, nameStore } from "../base/place";
import { setFallback } from "../base/reload";

export interface ConnectionState {
  /** Address of the node in use, such as http://127.0.0.1:8080. */
  base: string;
  status: "connecting" | "connected" | "lost" | "signed-out";
  /** lost: what a node answered instead; empty: none did. */
  refusal: string;
  /** lost: the members that run, but don't allow this page's origin. */
  refusing: readonly string[];
  /** As the node in use, or the last one that answered, had it. */
  cluster: Cluster | null;
  answered_at_ms: number;
  /** What every member that could be reached said about itself, by id. */
  views: Map<number, Cluster>;
  /** Members that this page may not speak with: they came after it was loaded, and no newer policy could be had. */
  barred: ReadonlySet<string>;
  /** The nodes have other data now than when the page was loaded: nothing that it shows holds any more. */
  replaced: boolean;
  /** The cluster has had stores besides the default one since the page was loaded. */
  has_stores: boolean;
  /** The chosen store doesn't exist, or the token can't use it: `refusal` says which. */
  lacks_store: boolean;
}

const poll_interval_ms = 1000;
const slow_poll_interval_ms = 2000;
const poll_timeout_ms = 1500;
const others_interval_ms = 10_000;
const rights_interval_ms = 10_000;
const known_members_key = ownKey("cairn-members");

export const connection = new Store<ConnectionState>({
  base: home_base,
  status: "connecting",
  refusal: "",
  refusing: [],
  cluster: null,
  answered_at_ms: 0,
  views: new Map(),
  barred: new Set(),
  replaced: false,
  has_stores: chosen_store !== undefined,
  lacks_store: false,
});

/** Ends the pause between two polls. */
let pollNow = () => {};

let slow_count = 0;

/** Polls less often until `work` is done, which leaves it more of the page's traffic. */
export async function withSlowPolling(work: Promise<void>): Promise<void> {
  slow_count += 1;
  await work.finally(() => (slow_count -= 1));
}

/** Of all streams. */
let message_count = 0;

/** A stream that breaks is the first sign of a node that has failed. */
function openWatchedSocket(url: string, protocols: string[]): WebSocket {
  const socket = openSocket(url, protocols);
  socket.addEventListener("close", () => pollNow());
  socket.addEventListener("message", () => (message_count += 1));
  return socket;
}

let rights_read_ms = 0;

/** Call this after a 403: the rights may have changed. The next poll reads them. */
export function suspectRights(): void {
  rights_read_ms = 0;
}

/** No stream reports that a token or a user has gained a right, so the page polls for it. */
async function readRights(base: string): Promise<void> {
  const own = session.get().session;
  if (!own || ageMs(rights_read_ms) < rights_interval_ms) return;
  rights_read_ms = Date.now();
  const response = await fetchWithin(`${base}/v1/whoami`, poll_timeout_ms);
  if (!response.ok) return;
  const { token } = parseJson(await response.text()) as { token?: Session };
  // Without a token, authentication was disabled.
  if (token) updateRights(own.token, token);
  else await signIn();
}

/** Counts the changes that this page has made. Lists show those at once, even while they hold others back. */
export const own_writes = new Store(0);

async function fetchCounted(url: string, init: RequestInit): Promise<Response> {
  const response = await fetchThere(url, init);
  noteServerTime(response);
  if (response.status === 403) suspectRights();
  if (response.ok && (init.method ?? "GET") !== "GET") own_writes.set(own_writes.get() + 1);
  return response;
}

const client_options = { token: sessionToken, store: chosen_store, fetch: fetchCounted, openSocket: openWatchedSocket };

/** For all requests except those that must go to a certain node. */
export const cairn = new BaseClient([home_base], client_options);

watchPolicy((host) => connection.update({ barred: new Set([...connection.get().barred, host]) }));

export function isBarred(base: string): boolean {
  return connection.get().barred.has(new URL(base).host);
}

function loadMembers(): string[] {
  try {
    const list: unknown = JSON.parse(sessionStorage.getItem(known_members_key) ?? "[]");
    return Array.isArray(list) ? list.filter((item): item is string => typeof item === "string") : [];
  } catch {
    return [];
  }
}

/** Addresses to try: the one in use, the page's own, then every member that was ever heard of. */
let known: string[] = [home_base, ...loadMembers()];

/** The addresses of the members, except the one that served this page. */
export function otherBases(): string[] {
  return known.filter((base) => base !== home_base);
}

/** To a script, a node that refuses its origin looks like a node that is down, except in a request without CORS. */
async function findRefusing(): Promise<void> {
  const probe = (base: string) =>
    fetchThere(`${base}/livez`, { mode: "no-cors", signal: AbortSignal.timeout(poll_timeout_ms) }).then(() => [base], () => []);
  connection.update({ refusing: (await Promise.all(otherBases().filter((base) => !isBarred(base)).map(probe))).flat() });
}

function learnMembers(cluster: Cluster): void {
  const addresses = cluster.members.flatMap((member) => (member.http ? [memberBase(member.http)] : []));
  known = [...new Set([home_base, ...addresses])].slice(0, 32);
  try {
    sessionStorage.setItem(known_members_key, JSON.stringify(addresses));
  } catch {
    // Without storage a reload starts from the page's own node.
  }
}

/**
 * The time counts until the body is read: an answer can stall anywhere. Nothing says how long answers are fresh, so no
 * browser reuses them. With `no-store`, browsers would ask other members for permission before each request.
 */
export function fetchWithin(url: string, timeout_ms: number, init: RequestInit = {}): Promise<Response> {
  const late = AbortSignal.timeout(timeout_ms);
  const signal = init.signal ? AbortSignal.any([init.signal, late]) : late;
  return fetchNode(url, { ...init, signal });
}

function fetchCluster(base: string): Promise<Response> {
  return fetchWithin(base + inStore("/v1/cluster", chosen_store), poll_timeout_ms);
}

async function readCluster(answer: Promise<Response>): Promise<Cluster> {
  const response = await answer;
  noteServerTime(response);
  // This saves a request for the list. Browsers show the header only for the page's own node, which is asked first.
  if (!connection.get().has_stores && /cairn-store/i.test(response.headers.get("Vary") ?? "")) connection.update({ has_stores: true });
  if (!response.ok) throw await errorOf(response);
  const cluster = (await response.json()) as Cluster;
  return { ...cluster, ready: isNodeReady(cluster) };
}

interface Answer {
  base: string;
  cluster: Cluster;
}

/**
 * Goes over to the first of the known nodes that serves writes, or else reads, or that answers at least. `own`: what the
 * present one said; `failure`: why it didn't. `is_final`: if none answers, the page says that none is responding.
 */
async function findNode(own: Answer | null, failure?: unknown, is_final = true): Promise<void> {
  const { base: present } = connection.get();
  const asked = known
    .filter((base) => base !== present && !isBarred(base))
    .map(async (base): Promise<Answer> => ({ base, cluster: await readCluster(fetchCluster(base)) }));
  const ready = asked.map(async (answer) => {
    if (!isFullyUsable((await answer).cluster)) throw new Error("not ready");
    return answer;
  });
  let found: Answer | null;
  const failures = [failure];
  try {
    found = await Promise.any(ready);
  } catch {
    const settled = await Promise.allSettled(asked);
    const answers = [...(own ? [own] : []), ...settled.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []))];
    found = answers.find(({ cluster }) => cluster.ready) ?? answers[0] ?? null;
    failures.push(...settled.map((answer) => (answer.status === "rejected" ? answer.reason : null)));
  }
  const refused = failures.filter((error) => error instanceof CairnError);
  const of_store = chosen_store !== undefined && refused.find((error) => hasReason(error, "no_such_store", "not_permitted"));
  // A node that can't audit a denial responds with 503 in place of 401.
  const is_denied = refused.some((error) => hasStatus(error, 401) || hasReason(error, "audit_log_failed"));
  if (found) accept(found);
  else if (of_store) connection.update({ status: "lost", refusal: of_store.message, lacks_store: true });
  else if (is_denied) await renewOrStrand();
  else if (is_final) connection.update({ status: "lost", refusal: refused[0]?.message ?? "" });
  // A refused origin fails at once, and not with a timeout.
  const may_be_refused = !found && is_final && failures.every((error) => (error as Error | null)?.name === "TypeError");
  if (may_be_refused) await findRefusing();
  else if (connection.get().refusing.length > 0) connection.update({ refusing: [] });
}

let disks: string[] = [];

/** Data directories have ids of their own: with none of those that were here, these are other nodes at the same place. */
function isReplaced(cluster: Cluster): boolean {
  const now = cluster.members.flatMap(({ disk_id }) => (disk_id ? [disk_id] : []));
  if (now.length === 0) return false;
  const before = disks;
  disks = now;
  return before.length > 0 && !now.some((id) => before.includes(id));
}

let others_asked_ms = 0;
let last_seen = "";

/** Who is there, who leads and who has problems, as the answering node sees it, isn't what it was. */
function isNews({ node, leader, term, ready, members }: Cluster): boolean {
  const each = members.map((member) => [member.id, member.http, isSilent(member), member.problems?.map(({ kind }) => kind)]);
  const seen = JSON.stringify([node, leader, term, ready, each]);
  const is_news = seen !== last_seen;
  last_seen = seen;
  return is_news;
}

function accept({ base, cluster }: Answer): void {
  const before = connection.get();
  learnMembers(cluster);
  keepStore();
  setFallback(base);
  const home = session.get().session?.store;
  if (home || before.has_stores) nameStore(home ?? "default");
  // A store that has returned is another one with the same name.
  const replaced = isReplaced(cluster) || before.replaced || (before.lacks_store && before.cluster !== null);
  const views = new Map(before.views);
  if (isNews(cluster)) {
    others_asked_ms = 0;
    // Who has fallen silent is up only if it answers this page again.
    for (const member of cluster.members) if (isSilent(member)) views.delete(member.id);
  }
  views.set(cluster.node, cluster);
  connection.update({ base, cluster, views, replaced, lacks_store: false, status: "connected", answered_at_ms: Date.now() });
  chooseNodes();
}

let chosen = "";

/** The client uses the same node as this page, and if that fails, those that have answered lately. */
function chooseNodes(): void {
  const { base, cluster, views } = connection.get();
  const others = (cluster?.members ?? []).flatMap(({ id, http }) => (http && views.has(id) ? [memberBase(http)] : []));
  const bases = [...new Set([base, ...others])];
  if (bases.join() !== chosen) cairn.use(bases);
  chosen = bases.join();
}

/** For requests that the client has no method for. */
export function currentNodes(): Nodes {
  return new Nodes((chosen || home_base).split(","), client_options);
}

/** What the other members say of themselves. Those that don't answer are left out. */
async function askOthers(cluster: Cluster): Promise<void> {
  others_asked_ms = Date.now();
  const views = new Map([[cluster.node, cluster]]);
  await Promise.all(
    cluster.members.map(async (member) => {
      const base = member.http ? memberBase(member.http) : null;
      if (member.id === cluster.node || base === null || isBarred(base)) return;
      try {
        views.set(member.id, await readCluster(fetchCluster(base)));
      } catch {
        // It is shown as the node in use sees it.
      }
    }),
  );
  connection.update({ views });
  chooseNodes();
}

async function poll(): Promise<void> {
  const { base } = connection.get();
  const messages_before = message_count;
  try {
    const cluster = await readCluster(withToken(sessionToken, () => fetchCluster(base)));
    // A node that isn't ready can't say whether anybody else is.
    if (isFullyUsable(cluster)) accept({ base, cluster });
    else await findNode({ base, cluster });
  } catch (error) {
    if (isSignedOut()) return;
    const was_connected = connection.get().status === "connected";
    if (was_connected) connection.update({ status: "connecting" });
    // This computer may have been too busy to read the answer: once, or for as long as a stream delivers.
    const may_be_busy = (error as Error | null)?.name === "TimeoutError" && (was_connected || message_count > messages_before);
    await findNode(null, error, !may_be_busy);
  }
  // It may have ended while a node still answered.
  if (isSignedOut()) connection.update({ status: "signed-out" });
  const { status, cluster } = connection.get();
  // A failed reading is repeated later.
  if (status === "connected") await readRights(connection.get().base).catch(() => {});
  if (status === "connected" && cluster && ageMs(others_asked_ms) >= others_interval_ms) await askOthers(cluster);
}

/** No node would answer. */
function isSignedOut(): boolean {
  const { status } = session.get();
  return status === "ended" || status === "stranded";
}

export function startPolling(): () => void {
  let stopped = false;
  const loop = async () => {
    while (!stopped) {
      const began = Date.now();
      if (document.visibilityState === "visible" && !isSignedOut()) await poll();
      const interval_ms = slow_count > 0 && connection.get().status === "connected" ? slow_poll_interval_ms : poll_interval_ms;
      await new Promise<void>((done) => {
        pollNow = done;
        setTimeout(done, Math.max(100, interval_ms - ageMs(began)));
      });
    }
  };
  void loop();
  const unsubscribe = session.subscribe(() => {
    if (isSignedOut()) connection.update({ status: "signed-out" });
    else pollNow();
  });
  return () => {
    stopped = true;
    unsubscribe();
  };
}
