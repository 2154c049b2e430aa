// The cluster's identity providers, and signing in at one with OpenID Connect's code flow and PKCE.
import { errorOf } from "cairn-client/error";
import { useLayoutEffect, useState } from "preact/hooks";
import { visibleLine } from "../base/bytes";
import { home_base } from "../base/home";
import { keepStartedSignIn, redirect_uri, type ProviderReturn } from "../base/provider_return";
import { problemText } from "./api";
import { fetchThere } from "./reach";
import { authenticate, signIn } from "./session";

export interface Issuer {
  name: string;
  url: string;
  /** Missing: the issuer is only for programs. */
  client_id?: string;
  /** Missing: people can't sign in there, or the node hasn't reached the issuer yet. */
  authorization_endpoint?: string;
  scopes?: string[];
}

/** A sign-in that failed before a node was involved. The message is for the person. */
export class ProviderError extends Error {}

const read_timeout_ms = 5000;
const provider_text_max = 300;

async function readIssuers(base: string): Promise<Issuer[]> {
  const response = await fetchThere(`${base}/v1/issuers`, {
    cache: "no-store",
    signal: AbortSignal.timeout(read_timeout_ms),
  });
  // A node of an older version has no such route.
  if (response.status === 401 || response.status === 404) return [];
  if (!response.ok) throw await errorOf(response);
  return ((await response.json()) as { issuers: Issuer[] }).issuers;
}

/** The issuers of the node at `base`. `problem` says why they couldn't be read. */
export function useIssuers(base = home_base): { issuers: Issuer[]; problem?: string } {
  const [read, setRead] = useState<{ issuers: Issuer[]; problem?: string }>({ issuers: [] });
  useLayoutEffect(() => {
    readIssuers(base).then(
      (issuers) => setRead({ issuers }),
      (error: unknown) =>
        setRead({ issuers: [], problem: `The identity providers could not be listed. ${problemText(error)}` }),
    );
  }, [base]);
  return read;
}

function base64Url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replace(/\+/g, "-")
    .replace(/\//g, "_")
    .replace(/=/g, "");
}

const randomText = () => base64Url(crypto.getRandomValues(new Uint8Array(32)));

/** Leaves this page for the issuer's. The page's policy forbids requests to a provider, but not a navigation. */
export async function startSignIn(
  { name, url, client_id, authorization_endpoint, scopes }: Issuer,
  store: string | undefined,
): Promise<void> {
  // Browsers offer SHA-256 only in a secure context.
  if (!isSecureContext) throw new ProviderError(`To sign in with ${name}, open this page over HTTPS.`);
  if (!client_id || !authorization_endpoint || !/^https?:\/\//.test(authorization_endpoint)) {
    throw new ProviderError(`This node has not reached ${name} yet. Reload the page to try again.`);
  }
  const [state, nonce, code_verifier] = [randomText(), randomText(), randomText()];
  const code_challenge = base64Url(
    new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(code_verifier))),
  );
  const scope = [...new Set(["openid", ...(scopes ?? [])])].join(" ");
  const query = {
    response_type: "code",
    client_id,
    redirect_uri,
    scope,
    state,
    nonce,
    code_challenge,
    code_challenge_method: "S256",
  };
  const target = new URL(authorization_endpoint);
  for (const [key, text] of Object.entries(query)) target.searchParams.set(key, text);
  try {
    keepStartedSignIn({ issuer: name, issuer_url: url, state, nonce, code_verifier, store, hash: location.hash });
  } catch {
    throw new ProviderError(`To sign in with ${name}, allow this page to store data in the browser.`);
  }
  location.assign(target);
}

/** Redeems the provider's code at the page's own node, and begins the session. */
export async function finishSignIn({ response, started }: ProviderReturn): Promise<void> {
  // Anybody can send a link with a code or an error text.
  if (!started) throw new ProviderError("This sign-in was not started in this tab. Sign in again.");
  const { issuer, issuer_url, code_verifier, nonce, store } = started;
  // RFC 9207: the code of one provider must not be sent to another.
  const sender = response.get("iss") ?? issuer_url;
  if (sender.replace(/\/$/, "") !== issuer_url.replace(/\/$/, ""))
    throw new ProviderError(`The response is not from ${issuer}. Sign in again.`);
  if (response.has("error")) {
    const reason = [response.get("error"), response.get("error_description")].filter(Boolean).join(": ");
    throw new ProviderError(`${issuer} refused the sign-in: ${visibleLine(reason.slice(0, provider_text_max))}`);
  }
  await signIn(await authenticate({ issuer, code: response.get("code") ?? "", code_verifier, redirect_uri, nonce }, store));
}
