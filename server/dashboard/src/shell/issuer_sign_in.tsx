// The sign-in page's buttons for identity providers. They also finish the sign-in when the provider sends the person back.
import { useLayoutEffect, useState } from "preact/hooks";
import { CairnError } from "cairn-client/error";
import { takeProviderReturn } from "../base/provider_return";
import { problemText } from "../connection/api";
import { readHandover } from "../connection/handover";
import { finishSignIn, ProviderError, startSignIn, useIssuers } from "../connection/issuers";
import { currentStore } from "../connection/session";

function failureText(error: unknown): string {
  if (error instanceof ProviderError) return error.message;
  if (!(error instanceof CairnError))
    return `Node ${location.host} did not respond. Check that it is running, then sign in again.`;
  // For a 401, the node's message names the check that failed.
  return `The sign-in failed. ${error.status === 401 || error.outcome === "unknown" ? error.message : problemText(error)}`;
}

export function IssuerSignIn() {
  const { issuers, problem: list_problem } = useIssuers();
  const [returned] = useState(takeProviderReturn);
  const [store, setStore] = useState(
    () => returned?.started?.store ?? currentStore() ?? readHandover()?.origin?.store ?? "",
  );
  const [busy, setBusy] = useState(returned !== null);
  const [problem, setProblem] = useState("");
  const showFailure = (error: unknown) => setProblem(failureText(error));
  useLayoutEffect(() => {
    if (returned)
      void finishSignIn(returned)
        .catch(showFailure)
        .finally(() => setBusy(false));
  }, []);
  const offered = issuers.filter(({ client_id }) => client_id);
  if (offered.length === 0 && !returned && !list_problem) return null;
  return (
    <div class="sign-in issuers">
      {offered.map((issuer) => (
        <button
          key={issuer.name}
          type="button"
          class="primary"
          disabled={busy}
          onClick={() => void startSignIn(issuer, store.trim() || undefined).catch(showFailure)}
        >
          Sign in with {issuer.name}
        </button>
      ))}
      {offered.length > 0 && (
        <label>
          Store
          <input
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            placeholder="default"
            value={store}
            onInput={(event) => setStore(event.currentTarget.value)}
          />
        </label>
      )}
      <p class={busy ? "note" : "bad"} role="status">
        {busy ? "Signing in…" : problem || list_problem}
      </p>
    </div>
  );
}
