// Signing in with an access token or a password, who is signed in, and signing out.
import { useEffect, useRef, useState } from "preact/hooks";
import { CairnError, hasReason } from "cairn-client/error";
import { problemText } from "../connection/api";
import { visibleLine, visibleName } from "../base/bytes";
import { otherBases } from "../connection/connection";
import { hasDraft, readHandover } from "../connection/handover";
import { Confirm } from "../parts/dialog";
import { clock, counted } from "../base/format";
import { grantsText } from "../connection/rights";
import { authenticate, currentStore, session, session_ms, signIn, signOut } from "../connection/session";
import { useStore } from "../base/store";
import { IssuerSignIn } from "./issuer_sign_in";
import { NodeLinks } from "./other_nodes";
import { handoverText } from "./session_end";

/** Why it didn't work. */
function signInProblem(error: unknown, host: string): string {
  if (!(error instanceof CairnError)) return `Node ${host} did not respond. Check that it is running, then try again.`;
  const { status, retryAfter } = error;
  if (status === 401) return "This token is wrong, has expired or was revoked.";
  if (status !== 429) return problemText(error);
  return `Too many attempts. Try again in ${retryAfter ? counted(retryAfter, "second") : "a minute"}.`;
}

/** Returns what went wrong, or an empty string. */
async function submitToken(fields: FormData): Promise<string> {
  const token = String(fields.get("token")).trim();
  // A header can't hold anything else.
  if (!/^[\x21-\x7e]+$/.test(token)) return token ? "This is not a token." : "Enter a token.";
  await signIn(token);
  return "";
}

/** Returns what went wrong, or an empty string. The password is only ever in its field and in this request. */
async function submitPassword(fields: FormData): Promise<string> {
  const [name = "", password = "", store = ""] = ["username", "password", "store"].map((key) => String(fields.get(key)));
  if (!name || !password) return "Enter a user name and a password.";
  let token: string | undefined;
  try {
    token = await authenticate({ name, password }, store.trim() || undefined);
  } catch (error) {
    if (hasReason(error, "invalid_password")) return "The user name, the password or the store is wrong.";
    throw error;
  }
  await signIn(token);
  return "";
}

function TokenFields({ is_invalid }: { is_invalid: boolean }) {
  return (
    <>
      {/* Password managers save a token under a name. */}
      <input name="username" autocomplete="username" value="cairn" readOnly hidden />
      <label>
        Access token
        <input
          name="token"
          type="password"
          autocomplete="current-password"
          spellcheck={false}
          aria-invalid={is_invalid}
          aria-describedby="sign-in-problem"
          autofocus
        />
      </label>
    </>
  );
}

function PasswordFields({ is_invalid }: { is_invalid: boolean }) {
  const plain = { autocapitalize: "off", spellcheck: false } as const;
  return (
    <>
      <label>
        User name
        <input name="username" autocomplete="username" {...plain} />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" aria-invalid={is_invalid} aria-describedby="sign-in-problem" />
      </label>
      <label>
        Store of the user
        <input name="store" autocomplete="off" placeholder="default" defaultValue={currentStore()} {...plain} />
      </label>
    </>
  );
}

function SignInForm() {
  const [by_password, setByPassword] = useState(false);
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState("");
  const element = useRef<HTMLFormElement>(null);
  useEffect(() => element.current?.querySelector<HTMLElement>("label input")?.focus(), [by_password]);
  const submit = async (form: HTMLFormElement) => {
    setBusy(true);
    setProblem("");
    const attempt = (by_password ? submitPassword : submitToken)(new FormData(form));
    setProblem(await attempt.catch((error: unknown) => signInProblem(error, location.host)));
    setBusy(false);
  };
  const toggle = () => {
    setProblem("");
    setByPassword(!by_password);
  };
  const Fields = by_password ? PasswordFields : TokenFields;
  return (
    <form
      class="sign-in"
      method="post"
      // Password managers look at a form when it appears.
      key={by_password}
      ref={element}
      onSubmit={(event) => {
        event.preventDefault();
        void submit(event.currentTarget);
      }}
    >
      <Fields is_invalid={problem !== ""} />
      <p id="sign-in-problem" class="bad" role="status">
        {problem}
      </p>
      <button type="submit" class="primary" disabled={busy}>
        {busy ? "Signing in…" : "Sign in"}
      </button>
      <button type="button" class="quiet" disabled={busy} onClick={toggle}>
        {by_password ? "Use a token instead" : "Use a password instead"}
      </button>
    </form>
  );
}

/** In place of all views, until there is something to show. */
export function SignInPage() {
  const [handover] = useState(readHandover);
  return (
    <section class="sign-in-page panel" aria-label="Sign in">
      <img src="dashboard/icon.svg" alt="" width="40" height="40" />
      <h2>Sign in to this cluster</h2>
      <p class="mono">{location.host}</p>
      {handover && <p role="status">{handoverText(handover)}</p>}
      <IssuerSignIn />
      <p class="note">An administrator can create an access token for you. If you have a user name, you can use its password instead.</p>
      <SignInForm />
    </section>
  );
}

function SessionDialog({ name, rights, onClose }: { name: string; rights: string; onClose(): void }) {
  const has_draft = hasDraft();
  return (
    <Confirm
      title={`Signed in as ${name}`}
      action={has_draft ? "Discard and sign out" : "Sign out"}
      dangerous={has_draft}
      scope="cluster"
      leaderless
      onClose={onClose}
      run={async () => {
        await signOut(otherBases());
        return "";
      }}
    >
      <p>Access: {rights}.</p>
      {has_draft && <p class="warn">Your changes have not been saved. Signing out discards them.</p>}
      <p>Signing out also ends the session in the other tabs of this browser, and discards their unsaved text.</p>
    </Confirm>
  );
}

/** Who is signed in. Nothing where nobody has to. */
export function Account() {
  const { status, session: last } = useStore(session);
  const [shown, setShown] = useState(false);
  if (status !== "active" || !last) return null;
  const name = visibleName(last.name);
  return (
    <>
      <button type="button" class="quiet account" title={`Signed in as ${name}`} onClick={() => setShown(true)}>
        {name}
      </button>
      {shown && <SessionDialog name={name} rights={visibleLine(grantsText(last.grants))} onClose={() => setShown(false)} />}
    </>
  );
}

/** The node that this page is from can't renew the session: how long it lasts, and where it can go on. */
export function RenewalNotice() {
  const { status, session: last, failure } = useStore(session);
  if (!failure || (status !== "active" && status !== "stranded")) return null;
  // No other node would renew the session either. SuspendedNotice explains why.
  if (hasReason(failure, "store_suspended")) return null;
  const others = otherBases();
  const outcome = status === "active" && last ? `Your session ends at ${clock(last.since_ms + session_ms)}` : "Your session could not be restored";
  return (
    <p class="warn" role="status">
      {outcome}, because {location.host}, the node that you opened this page from,{" "}
      {failure instanceof CairnError ? `can't renew it: ${failure.message}` : "does not respond."}
      {others.length > 0 && " To continue, sign in on another node:"}
      <NodeLinks bases={others} />
    </p>
  );
}
