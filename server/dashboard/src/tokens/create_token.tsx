// Creates an access token and shows it, once. The first one turns authentication on.
import { useRef, useState } from "preact/hooks";
import { BaseClient } from "cairn-client/client";
import { CairnError } from "cairn-client/error";
import { withQuery, type Request } from "cairn-client/requests";
import { useCleanup } from "../base/cleanup";
import { createTokenRequest, revokeTokenRequest, type NewToken } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { useQuestionOnLeaving } from "../base/place";
import { fetchThere } from "../connection/reach";
import { currentStore, session, signInWithFirst, useManagesCluster } from "../connection/session";
import { useStore } from "../base/store";
import { visibleLine } from "../base/bytes";
import { grantsText } from "../connection/rights";
import { BindingFields, claimsOf, no_binding, type BindingDraft } from "./claim_fields";
import { grantsOfAccess, type AccessDraft } from "./grant_drafts";
import { AccessFields, Field, new_grant } from "./token_fields";
import { claimsText } from "./token_text";

/** Also when the answer was lost, authentication may be on: then nobody has a token. */
const lost_answer_text =
  "The node did not respond. If this cluster requires a token now, restart a node with --admin-token-file FILE to get one.";

async function createFirst(request: Request): Promise<NewToken> {
  try {
    const without_token = new BaseClient([cairn.endpoint], { fetch: fetchThere });
    return await signInWithFirst(async () => (await without_token.request(request)) as NewToken);
  } catch (error) {
    if (error instanceof CairnError && error.outcome !== "unknown") throw error;
    throw new Error(lost_answer_text);
  }
}

function Created({ made, onCopied }: { made: NewToken; onCopied(): void }) {
  const { base } = useStore(connection);
  const prefix = made.grants.find((grant) => grant.prefix)?.prefix;
  const is_for_backups = made.grants.every(({ access }) => access === "backup");
  const path = is_for_backups ? "/v1/cluster/backup" : withQuery("/v1/values", { prefix });
  const example = () => curlLine(base, { method: "GET", path }) + (is_for_backups ? " -o cairn.backup" : "");
  const { token } = made;
  if (token === undefined) {
    return (
      <>
        <p>Access: {visibleLine(grantsText(made.grants))}</p>
        <p>
          This token has no secret. It applies to each identity from {made.issuer} with {visibleLine(claimsText(made))}. People who are signed in get it at
          their next sign-in.
        </p>
      </>
    );
  }
  return (
    <>
      <p>Access: {visibleLine(grantsText(made.grants))}</p>
      <p>
        Copy the token and keep it safe. <b>It is not shown again.</b>
      </p>
      <pre tabIndex={0} aria-label="Token" onCopy={onCopied}>
        {token}
      </pre>
      <CopyButton text={() => token} label="Copy token" onCopied={onCopied} />
      <p>Clients send it as a bearer token. With the token in the environment variable CAIRN_TOKEN:</p>
      <pre tabIndex={0} aria-label="Example">
        {example()}
      </pre>
      <CopyButton text={example} />
    </>
  );
}

interface TokenDraft extends AccessDraft, BindingDraft {
  name: string;
  certificate: string;
  ttl: string;
}

function TokenForm({ first, draft, onChange }: { first: boolean; draft: TokenDraft; onChange(change: Partial<TokenDraft>): void }) {
  const manages_cluster = useManagesCluster();
  return (
    <>
      {first && (
        <p>
          This turns on authentication for the whole cluster immediately, and you can't turn it off again. Clients
          without a token then get status 401.
        </p>
      )}
      <div class="fields">
        <Field label="Name" placeholder="who uses it" value={draft.name} onChange={(name) => onChange({ name })} />
        {!first && <Field label="Expires after" placeholder="never" example="12h or 90d" value={draft.ttl} onChange={(ttl) => onChange({ ttl })} />}
      </div>
      {!first && <BindingFields draft={draft} onChange={onChange} />}
      {!first && <AccessFields draft={draft} onChange={onChange} />}
      {!first && manages_cluster && !draft.issuer && (
        <div class="fields">
          <Field
            label="Client certificate (optional)"
            placeholder="its common name"
            value={draft.certificate}
            onChange={(certificate) => onChange({ certificate })}
          />
        </div>
      )}
    </>
  );
}

function RevokeUnwanted({ made, onKeep, onClose }: { made: NewToken; onKeep(): void; onClose(): void }) {
  const is_revoked = useRef(false);
  const revoke = async () => {
    await cairn.request(revokeTokenRequest(made.id));
    is_revoked.current = true;
    return "Token revoked.";
  };
  return (
    <Confirm title={`Token ${made.name} was created`} action="Revoke it" dangerous run={revoke} onClose={() => (is_revoked.current ? onClose() : onKeep())}>
      <p>The node had the request before you cancelled. Access: {visibleLine(grantsText(made.grants))}. To keep the token and see it, click Cancel.</p>
    </Confirm>
  );
}

export function CreateTokenDialog({ first, onClose }: { first: boolean; onClose(): void }) {
  const [draft, setDraft] = useState<TokenDraft>({ ...no_binding, name: first ? "admin" : "", is_admin: first, prefixes: [new_grant], may_back_up: false, certificate: "", ttl: "" });
  const [made, setMade] = useState<NewToken | null>(null);
  const [is_sent, setSent] = useState(false);
  const [cancelled, setCancelled] = useState(false);
  const [copied, setCopied] = useState(false);
  const [warned, setWarned] = useState(false);
  const store = first ? undefined : currentStore();
  const is_uncopied = made?.token !== undefined && !copied;
  const objectToLeaving = () => (is_sent ? setCancelled(true) : setWarned(true));
  useQuestionOnLeaving(is_sent, () => setCancelled(true));
  useQuestionOnLeaving(is_uncopied, () => setWarned(true));
  useCleanup(() => first && session.update({ shows_first_token: false }));

  const create = async () => {
    if (!draft.name.trim()) throw new Error("Enter a name.");
    const certificate = draft.certificate.trim();
    const holder = draft.issuer ? { issuer: draft.issuer, claims: claimsOf(draft.claims) } : certificate ? { certificate } : {};
    const request = createTokenRequest(draft.name.trim(), grantsOfAccess(draft), draft.ttl.trim(), holder);
    if (first) session.update({ shows_first_token: true });
    setSent(true);
    setCancelled(false);
    setMade(await (first ? createFirst(request) : (cairn.request(request) as Promise<NewToken>)).finally(() => setSent(false)));
    if (!first) return "Token created.";
    return `Authentication is on. ${session.get().status === "active" ? "You are signed in with this token." : ""}`;
  };
  return (
    <>
      <Confirm
        title={made ? `Token ${made.name}` : first ? "Create the first administrator token" : `Create token${store ? ` in store ${store}` : ""}`}
        action="Create"
        scope={first ? "cluster" : "store"}
        stays
        onClose={() => (is_sent || (is_uncopied && !warned) ? objectToLeaving() : onClose())}
        run={create}
      >
        {made ? <Created made={made} onCopied={() => setCopied(true)} /> : <TokenForm first={first} draft={draft} onChange={(change) => setDraft({ ...draft, ...change })} />}
        {is_sent && cancelled && <p class="warn" role="status">The request was already sent. Waiting for its result…</p>}
        {warned && !copied && <p class="warn" role="status">You have not copied the token. Close again if you don't need it.</p>}
      </Confirm>
      {/* The first token can't be revoked, because it is the only one. */}
      {made && cancelled && !first && <RevokeUnwanted made={made} onKeep={() => setCancelled(false)} onClose={onClose} />}
    </>
  );
}
