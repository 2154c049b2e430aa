// Who uses this page: a session token, which every request to a node carries.
//
// It is only in memory. A cookie that scripts can't read gets a new one from the node that this page is from. All tabs of
// that node share the token.
import { stopwatch } from "cairn-client/attempt";
import { errorOf, hasReason, hasStatus } from "cairn-client/error";
import { parseJson } from "cairn-client/names";
import { inStore, jsonRequest } from "cairn-client/requests";
import { ageMs } from "./clock";
import { revokeTokenRequest, type NewToken } from "./api";
import { home_base, home_path, ownKey } from "../base/home";
import { chosen_store, landOn } from "../base/place";
import { fetchThere } from "./reach";
import { grantsText, mayAdminister, readablePrefixes, type Grant, type Grants } from "./rights";
import { clearSignOutMark, isSignOutPending, markSignOut } from "./sign_out_mark";
import { Store, useStore } from "../base/store";

export interface Session {
  token: string;
  name: string;
  /** They can change during the session. */
  grants: Grant[];
  /** Only a user has roles. */
  roles?: string[];
  /** Only a person from an identity provider has an issuer. `id` is then that of the sign-in. */
  issuer?: string;
  id?: string;
  /** The only store that the token can use. Missing: it is a token of the default store. */
  store?: string;
  since_ms: number;
  /** It is the access token itself: without a majority of the voters nobody gets a session. */
  provisional?: boolean;
}

export interface SessionState {
  /**
   * open: no token is needed, as far as this page knows. active: signed in. ended: the person has to sign in.
   * stranded: no member takes the token any more, and the page's own node, which renews it, doesn't respond.
   */
  status: "open" | "active" | "ended" | "stranded";
  /** The last one, also after it has ended. */
  session: Session | null;
  /** Why the page's own node couldn't give a new token; null: it did, or wasn't asked. */
  failure: unknown;
  /** The person has ended the session, in this tab or another. */
  is_signed_out?: boolean;
  /** The page shows the only copy of the cluster's only token, so it must outlast a failed sign-in. */
  shows_first_token?: boolean;
}

export const session_ms = 15 * 60_000;
// Which tab renews the token is left to chance.
const renew_after_ms = 10 * 60_000;
const renew_spread_ms = 2 * 60_000;
const retry_after_ms = 20_000;
const check_interval_ms = 5000;
const answer_max_ms = 5000;
// The node has to wait for the identity provider.
const redeem_max_ms = 20_000;
const revoke_max_ms = 2000;
// A member may hear of a new token a little later than the node that made it.
const new_for_ms = 5000;
const new_wait_ms = 300;
const first_tries_max = 15;

export const session = new Store<SessionState>({ status: "open", session: null, failure: null });

let isRenewalDue = () => true;

function renewIn(wait_ms: number): void {
  const waited = stopwatch();
  isRenewalDue = () => waited() >= wait_ms;
}

let renewing: Promise<boolean> | null = null;
let channel: BroadcastChannel | null = null;

/** What the token of this session allows. */
export function useGrants(): Grants {
  return useStore(session).session?.grants ?? null;
}

/** The word for what gives this person their rights, as in "Your token can't…". */
export function credentialWord(): string {
  const own = session.get().session;
  return own?.roles || own?.issuer ? "account" : "token";
}

type Rights = Pick<Session, "grants" | "roles">;

function rightsOf({ grants, roles }: Rights): Rights {
  return { grants: roles ? grants.map((grant) => ({ ...grant, of_user: true })) : grants, roles };
}

/** Takes the rights that a node reported for the session's token `used`. */
export function updateRights(used: string, reported: Rights): void {
  const current = session.get().session;
  if (current?.token !== used) return;
  const next = { ...current, ...rightsOf(reported) };
  if (JSON.stringify(next) !== JSON.stringify(current)) session.update({ session: next });
}

/** Members and stores are managed by administrators of the default store. */
export function useManagesCluster(): boolean {
  const { grants = null, store } = useStore(session).session ?? {};
  return mayAdminister(grants) && !store;
}

/** The store that this page shows; undefined: the default store. */
export function currentStore(): string | undefined {
  const store = storeName();
  return store === "default" ? undefined : store;
}

export function storeName(): string {
  return chosen_store ?? session.get().session?.store ?? "default";
}

let has_data = false;

/** From now on, the page stays with its store. */
export function keepStore(): void {
  has_data = true;
}

export function hasData(): boolean {
  return has_data;
}

/** A token that replaces another under the same name has the same identity. Empty: nobody is signed in. */
export function identityOf(own: Session | null): string {
  return own ? JSON.stringify([own.store ?? "default", own.roles ? "user" : "token", own.name]) : "";
}

/** Whether `next` may see all that this page has read. */
function mayTakeOver(next: Session): boolean {
  const { session: last, is_signed_out } = session.get();
  if (is_signed_out) return false;
  if (!has_data) return true;
  if ((chosen_store ?? next.store ?? "default") !== storeName()) return false;
  // Two tokens can have the same name, unlike two users or people.
  const is_unique = next.roles !== undefined || next.issuer !== undefined;
  return !last || (identityOf(last) === identityOf(next) && (is_unique || grantsText(last.grants) === grantsText(next.grants)));
}

function currentToken(): string | undefined {
  return session.get().session?.token;
}

function pause(duration_ms: number): Promise<void> {
  return new Promise((done) => setTimeout(done, duration_ms));
}

/** fetch() with the session's token. */
export function fetchNode(url: string, init: RequestInit): Promise<Response> {
  const token = currentToken();
  return fetchThere(url, token ? { ...init, headers: { ...init.headers, Authorization: `Bearer ${token}` } } : init);
}

function begin(next: Session): void {
  if (!mayTakeOver(next)) {
    session.update({ status: "ended" });
    return;
  }
  const is_team = next.store !== undefined || !mayAdminister(next.grants);
  if (is_team && (next.roles || readablePrefixes(next.grants).length > 0)) landOn("values");
  renewIn((next.provisional ? retry_after_ms : renew_after_ms + Math.random() * renew_spread_ms) - ageMs(next.since_ms));
  session.update({ status: "active", session: next, failure: null });
}

function askOwnNode(method: "POST" | "DELETE", token: string | undefined): Promise<Response> {
  return fetchThere(`${home_base}/v1/session?timeout=${answer_max_ms - 1000}ms`, requestOwn(method, token));
}

function requestOwn(method: string, token: string | undefined): RequestInit {
  // The node needs the path for its cookie.
  const headers = { ...(token && { Authorization: `Bearer ${token}` }), ...(home_path && { "X-Forwarded-Prefix": home_path }) };
  return { method, headers, cache: "no-store", signal: AbortSignal.timeout(answer_max_ms) };
}

/** Undefined: the node doesn't know the token. */
async function describe(token: string): Promise<Session | undefined> {
  const response = await fetchThere(`${home_base}/v1/whoami`, requestOwn("GET", token));
  return response.ok ? (parseJson(await response.text()) as { token?: Session }).token : undefined;
}

/** Like begin(). If the grants differ, it first checks whether the page's own token was changed since the last poll. */
async function adopt(next: Session): Promise<void> {
  const last = session.get().session;
  if (last && identityOf(last) === identityOf(next) && !mayTakeOver(next)) {
    // Without a response, the page is loaded again, which is safe.
    const known = await describe(last.token).catch(() => undefined);
    if (known) updateRights(last.token, known);
  }
  begin(next);
}

/** Null: the node doesn't know the token. */
async function provisionalSession(token: string): Promise<Session | null> {
  const known = await describe(token);
  if (!known) return null;
  const store = known.store === "default" ? undefined : known.store;
  return { token, name: known.name, issuer: known.issuer, id: known.id, ...rightsOf(known), store, since_ms: Date.now(), provisional: true };
}

/** Signs in with an access token; without one the cookie has to do. */
export async function signIn(token?: string): Promise<void> {
  const response = await askOwnNode("POST", token);
  if (response.status === 409) {
    // Authentication is off.
    session.update({ status: "open", session: null, failure: null });
    return;
  }
  const provisional = (response.status === 503 || response.status === 504) && token && (await provisionalSession(token));
  if (provisional) {
    begin(provisional);
    // A reload needs the cookie, so the page gets it soon after the store is resumed.
    if (hasReason(await errorOf(response), "store_suspended")) renewIn(0);
    return;
  }
  if (!response.ok) throw await errorOf(response);
  // The node has replaced the cookie.
  if (token) clearSignOutMark();
  const made = parseJson(await response.text()) as Session;
  const next = { ...made, ...rightsOf(made), since_ms: Date.now() };
  await adopt(next);
  if (!session.get().is_signed_out) channel?.postMessage(next);
}

/** Exchanges a user's password or a provider's code for a token. Undefined: authentication is off. */
export async function authenticate(proof: Record<string, string>, store: string | undefined): Promise<string | undefined> {
  const limit_ms = "issuer" in proof ? redeem_max_ms : answer_max_ms;
  const { path, headers, body } = jsonRequest("POST", `/v1/authenticate?timeout=${limit_ms - 1000}ms`, proof);
  const response = await fetchThere(home_base + inStore(path, store), { method: "POST", headers, body, signal: AbortSignal.timeout(limit_ms) });
  if (response.status === 409 && !("issuer" in proof)) return undefined;
  if (!response.ok) throw await errorOf(response);
  return ((await response.json()) as { token: string }).token;
}

/** Whoever is refused while `work` runs waits for it. */
function renewBy(work: Promise<boolean>): Promise<boolean> {
  renewing = work.finally(() => {
    renewing = null;
  });
  return renewing;
}

/** False: the person has to sign in. Throws when the page's own node can't tell. */
function renew(): Promise<boolean> {
  const refused = (error: unknown) => {
    if (hasStatus(error, 401)) return false;
    session.update({ failure: error });
    // Without its audit log, the node gives no session, but signing in with an access token still works.
    if (hasReason(error, "audit_log_failed")) return false;
    throw error;
  };
  const { session: last } = session.get();
  const token = last?.provisional ? last.token : undefined;
  if (!token && isSignOutPending()) return renewing ?? renewBy(finishSignOut().then(() => false));
  return renewing ?? renewBy(signIn(token).then(() => true, refused));
}

/** Gets a new token, or asks the person for one if the cookie is no longer valid. Null: the page's own node can't tell. */
async function renewOrAsk(): Promise<boolean | null> {
  const used = currentToken();
  const renewed = await renew().catch(() => null);
  if (renewed === false && currentToken() === used) session.update({ status: "ended" });
  return renewed;
}

/** After a 401 for a request with the token `used`: whether it is worth another try. */
async function recover(used: string | undefined): Promise<boolean> {
  const current = session.get().session;
  if (current && current.token === used && ageMs(current.since_ms) < new_for_ms) {
    await pause(new_wait_ms);
    return true;
  }
  return currentToken() !== used || (await renewOrAsk()) === true;
}

/** The client's source of tokens: the session's, or a new one if that was refused. */
export async function sessionToken(refused?: { token: string | undefined }): Promise<string | undefined> {
  return !refused || (await recover(refused.token)) ? currentToken() : undefined;
}

/** Waits while the session has ended. */
export function signedIn(): Promise<void> {
  return new Promise((done) => {
    const look = () => {
      const { status } = session.get();
      if (status === "ended" || status === "stranded") return;
      unsubscribe();
      done();
    };
    const unsubscribe = session.subscribe(look);
    look();
  });
}

/** After a 401 of every member that responds. */
export async function renewOrStrand(): Promise<void> {
  if ((await renewOrAsk()) === null) session.update({ status: "stranded" });
}

/** Turns authentication on: `create` makes the first token, without this session, and this page signs in with it. */
export async function signInWithFirst(create: () => Promise<NewToken>): Promise<NewToken> {
  const made = create();
  const signed_in = made.then(async ({ token }) => {
    for (let tries = 0; tries < first_tries_max && session.get().status !== "active"; tries += 1) {
      if (tries > 0) await pause(new_wait_ms);
      await signIn(token).catch(() => {});
    }
    return session.get().status === "active";
  });
  // The person gets the token in any case, and can sign in with it.
  await renewBy(signed_in).catch(() => {});
  return made;
}

/** If the node can't end the login now, the mark stays, and the next page that is loaded tries again. */
async function finishSignOut(): Promise<void> {
  const response = await askOwnNode("DELETE", undefined).catch(() => null);
  if (response?.ok || response?.status === 401) clearSignOutMark();
}

/** Tries each node until one responds. If none does, the sign-in expires unused, because no page has kept its secret. */
async function revokeSignIn({ issuer, id, token }: Session, bases: string[]): Promise<void> {
  if (!issuer || !id) return;
  for (const base of [home_base, ...bases]) {
    const init = { method: "DELETE", headers: { Authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(revoke_max_ms) };
    if (await fetchThere(base + revokeTokenRequest(id).path, init).catch(() => null)) return;
  }
}

/** Here and in all other tabs, whether or not a node responds. `bases` are the addresses of the other members. */
export async function signOut(bases: string[]): Promise<void> {
  markSignOut(bases);
  // All tabs must know first. A tab that gets a 401 before that would keep its draft.
  channel?.postMessage(null);
  session.update({ is_signed_out: true });
  const own = session.get().session;
  if (own) await revokeSignIn(own, bases);
  await finishSignOut();
  session.update({ status: "ended" });
}

async function renewInTime(): Promise<void> {
  const { status } = session.get();
  if (status === "stranded") await renewOrAsk();
  if (status !== "active" || !isRenewalDue()) return;
  renewIn(retry_after_ms);
  // Whatever comes of it, the old token is used until it is refused.
  await renew().catch(() => {});
}

/** Also for tabs that nobody looks at: their streams go on. */
export function startSession(): () => void {
  channel = new BroadcastChannel(ownKey("cairn-session"));
  channel.onmessage = ({ data }: MessageEvent<Session | null>) => {
    if (data) void adopt(data);
    else if (has_data || currentToken()) session.update({ status: "ended", is_signed_out: true });
  };
  const timer = setInterval(() => void renewInTime(), check_interval_ms);
  return () => {
    clearInterval(timer);
    channel?.close();
    channel = null;
  };
}
