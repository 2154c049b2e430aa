// What the tab keeps while the person is at an identity provider, and the response that the provider sends back.
import { home_base, ownKey } from "./home";

export interface StartedSignIn {
  issuer: string;
  issuer_url: string;
  state: string;
  nonce: string;
  code_verifier: string;
  /** The store to sign in to. Missing: the default store. */
  store?: string;
  /** The part of the address that the page returns to. */
  hash: string;
}

export interface ProviderReturn {
  response: URLSearchParams;
  /** Null: this tab didn't start a sign-in with the response's state. */
  started: StartedSignIn | null;
}

const key = ownKey("cairn-started-sign-in");

export const redirect_uri = `${home_base}/`;

/** Throws if the browser allows no storage. */
export function keepStartedSignIn(started: StartedSignIn): void {
  sessionStorage.setItem(key, JSON.stringify(started));
}

function takeStartedSignIn(state: string | null): StartedSignIn | null {
  try {
    const started = JSON.parse(sessionStorage.getItem(key) ?? "null") as StartedSignIn | null;
    if (started?.state !== state) return null;
    sessionStorage.removeItem(key);
    return started;
  } catch {
    // Without storage, no sign-in was started.
    return null;
  }
}

let returned: ProviderReturn | null = null;

/** Replaces a provider's response in the address bar with the earlier address. Call this before the address is read. */
export function receiveProviderReturn(): void {
  const response = new URLSearchParams(location.search);
  if (!response.has("code") && !response.has("error")) return;
  returned = { response, started: takeStartedSignIn(response.get("state")) };
  history.replaceState(null, "", location.pathname + (returned.started?.hash ?? location.hash));
}

/** Returns the response only once, because a code can't be redeemed twice. */
export function takeProviderReturn(): ProviderReturn | null {
  const taken = returned;
  returned = null;
  return taken;
}
