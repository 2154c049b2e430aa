// Signing in with an access token, who is signed in, and signing out.
import { useState } from "preact/hooks";
import { CairnError, hasReason } from "cairn-client/error";
import { memberBase, problemText } from "../connection/api";
import { visibleName } from "../base/bytes";
import { connection } from "../connection/connection";
import { Confirm, Dialog } from "../parts/dialog";
import { clock, counted } from "../base/format";
import { grantsText } from "../connection/rights";
import { session, session_ms, signIn, signOut } from "../connection/session";
import { useStore } from "../base/store";

/** Why it didn't work. */
function signInProblem(error: unknown, host: string): string {
  if (!(error instanceof CairnError)) return `Node ${host} did not respond. Check that it is running, then try again.`;
  const { status, retryAfter } = error;
  if (status === 401) return "This token is wrong, has expired or was revoked.";
  if (status !== 429) return problemText(error);
  return `Too many attempts. Try again in ${retryAfter ? counted(retryAfter, "second") : "a minute"}.`;
}

function SignInForm() {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");
  const submit = async (form: HTMLFormElement) => {
    const token = String(new FormData(form).get("token")).trim();
    // A header can't hold anything else.
    if (!/^[\x21-\x7e]+$/.test(token)) return setProblem(token ? "This is not a token." : "Enter a token.");
    setBusy(true);
    setProblem("");
    try {
      await signIn(token);
    } catch (error) {
      setProblem(signInProblem(error, location.host));
    }
    return setBusy(false);
  };
  return (
    <form
      class="sign-in"
      onSubmit={(event) => {
        event.preventDefault();
        void submit(event.currentTarget);
      }}
    >
      {/* Password managers save a token under a name. */}
      <input name="username" autocomplete="username" value="cairn" readOnly hidden />
      <label>
        Access token
        <input
          name="token"
          type="password"
          autocomplete="current-password"
          spellcheck={false}
          aria-invalid={problem !== ""}
          aria-describedby="sign-in-problem"
          autofocus
        />
      </label>
      <p id="sign-in-problem" class="bad" role="status">
        {problem}
      </p>
      <button type="submit" class="primary" disabled={busy}>
        {busy ? "Signing in…" : "Sign in"}
      </button>
    </form>
  );
}

/** In place of all views, until there is something to show. */
export function SignInPage() {
  return (
    <section class="sign-in-page panel" aria-label="Sign in">
      <img src="/dashboard/icon.svg" alt="" width="40" height="40" />
      <h2>Sign in to this cluster</h2>
      <p class="mono">{location.host}</p>
      <p class="note">You need an access token. An administrator can create one for you.</p>
      <SignInForm />
    </section>
  );
}

/** Over what is shown, so that nothing that was typed is lost. */
function SignInAgain() {
  const { session: last } = useStore(session);
  const [open, setOpen] = useState(true);
  return (
    <>
      <button type="button" class="primary" onClick={() => setOpen(true)}>
        Sign in
      </button>
      {open && (
        <Dialog title="Sign in" scope="none" onClose={() => setOpen(false)}>
          <p>
            {last ? "Your session has ended." : "This cluster now requires an access token."} What you typed on this page
            is kept.
          </p>
          <SignInForm />
        </Dialog>
      )}
    </>
  );
}

function SessionDialog({ name, rights, onClose }: { name: string; rights: string; onClose(): void }) {
  return (
    <Confirm
      title={`Signed in as ${name}`}
      action="Sign out"
      scope="cluster"
      leaderless
      onClose={onClose}
      run={async () => {
        await signOut();
        return "Signed out.";
      }}
    >
      <p>Access: {rights}.</p>
      <p>Signing out also ends the session in the other tabs of this browser.</p>
    </Confirm>
  );
}

/** Who is signed in. Nothing where nobody has to. */
export function Account() {
  const { status, session: last } = useStore(session);
  const { cluster } = useStore(connection);
  const [shown, setShown] = useState(false);
  if (status === "ended" && cluster) return <SignInAgain />;
  if (status !== "active" || !last) return null;
  if (last.provisional) return null;
  const name = visibleName(last.name);
  return (
    <>
      <button type="button" class="quiet account" title={`Signed in as ${name}`} onClick={() => setShown(true)}>
        {name}
      </button>
      {shown && <SessionDialog name={name} rights={visibleName(grantsText(last.grants))} onClose={() => setShown(false)} />}
    </>
  );
}

/** The node that this page is from can't renew the session: how long it lasts, and where it can go on. */
export function RenewalNotice() {
  const { status, session: last, failure } = useStore(session);
  const { cluster } = useStore(connection);
  if (!failure || (status !== "active" && status !== "stranded")) return null;
  // No other node would renew the session either. SuspendedNotice explains why.
  if (hasReason(failure, "store_suspended")) return null;
  const others = (cluster?.members ?? [])
    .flatMap(({ http }) => (http ? [memberBase(http)] : []))
    .filter((base) => base !== location.origin);
  const outcome =
    status === "active" && last
      ? `Your session ends at ${clock(last.since_ms + session_ms)}`
      : last
        ? "Your session has ended"
        : "Your session could not be restored";
  return (
    <p class="warn" role="status">
      {outcome}, because {location.host}, the node that you opened this page from,{" "}
      {failure instanceof CairnError ? `can't renew it: ${failure.message}` : "does not respond."}
      {others.length > 0 && " To continue, sign in on another node:"}
      {others.map((base, i) => (
        <span key={base}>
          {i > 0 ? ", " : " "}
          <a href={`${base}/${location.hash}`} target="_blank" rel="noopener">
            {new URL(base).host}
          </a>
        </span>
      ))}
    </p>
  );
}
