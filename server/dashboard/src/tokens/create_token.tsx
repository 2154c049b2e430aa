// Creates an access token and shows it, once. The first one turns authentication on.
import { useEffect, useRef, useState } from "preact/hooks";
import { BaseClient } from "cairn-client/client";
import { CairnError } from "cairn-client/error";
import { withQuery, type Request } from "cairn-client/requests";
import { createTokenRequest, revokeTokenRequest, type NewToken } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { useQuestionOnLeaving } from "../base/place";
import { fetchThere } from "../connection/reach";
import { currentStore, session, signInWithFirst, useManagesCluster } from "../connection/session";
import { Sign } from "../parts/sign";
import { useStore } from "../base/store";
import { visibleLine } from "../base/bytes";
import { grantsText } from "../connection/rights";
import { grantsOf, prefixWarning, type GrantDraft } from "./grant_drafts";
import "./tokens.css";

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

const new_grant: GrantDraft = { prefix: null, access: "read", limit: "" };

interface FieldProps {
  label: string;
  placeholder: string;
  value: string;
  /** With it, the field is short. */
  example?: string;
  onChange(value: string): void;
}

function Field({ label, placeholder, value, example, onChange }: FieldProps) {
  return (
    <label>
      {label}{" "}
      <input
        class={example && "short"}
        title={example && `Such as ${example}`}
        placeholder={placeholder}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

function GrantFields({ grants, onChange }: { grants: GrantDraft[]; onChange(grants: GrantDraft[]): void }) {
  const change = (at: number, part: Partial<GrantDraft>) =>
    onChange(grants.map((grant, i) => (i === at ? { ...grant, ...part } : grant)));
  return (
    <>
      {grants.map(({ prefix, access, limit }, at) => (
        <div key={at} class="fields grant">
          <Field label="Prefix" placeholder={prefix === "" ? "all names" : "such as app/"} value={prefix ?? ""} onChange={(text) => change(at, { prefix: text || null })} />
          <label class="check">
            <input type="checkbox" checked={prefix === ""} onChange={() => change(at, { prefix: prefix === "" ? null : "" })} /> All names
          </label>
          <label>
            Access{" "}
            <select
              value={access}
              onChange={(event) => change(at, { access: event.currentTarget.value as GrantDraft["access"] })}
            >
              <option value="read">read</option>
              <option value="write">read and write</option>
            </select>
          </label>
          {access === "write" && (
            <Field
              label="Size limit"
              placeholder="none"
              example="50MB or 1GiB"
              value={limit}
              onChange={(text) => change(at, { limit: text })}
            />
          )}
          <button
            type="button"
            class="quiet icon"
            title="Remove"
            aria-label={prefix === null ? "Remove the empty row" : `Remove access to ${prefix || "all names"}`}
            onClick={() => onChange(grants.filter((_, i) => i !== at))}
          >
            <Sign name="close" />
          </button>
        </div>
      ))}
      {grants.map(({ prefix }) => prefixWarning(prefix ?? "")).map((text, at) => text && <p key={at} class="warn" role="status">{text}</p>)}
      <button type="button" class="quiet" onClick={() => onChange([...grants, new_grant])}>
        Add prefix
      </button>
    </>
  );
}

function Created({ made, onCopied }: { made: NewToken; onCopied(): void }) {
  const { base } = useStore(connection);
  const prefix = made.grants.find((grant) => grant.prefix)?.prefix;
  const is_for_backups = made.grants.every(({ access }) => access === "backup");
  const path = is_for_backups ? "/v1/cluster/backup" : withQuery("/v1/values", { prefix });
  const example = () => curlLine(base, { method: "GET", path }) + (is_for_backups ? " -o cairn.backup" : "");
  return (
    <>
      <p>Access: {visibleLine(grantsText(made.grants))}</p>
      <p>
        Copy the token and keep it safe. <b>It is not shown again.</b>
      </p>
      <pre tabIndex={0} aria-label="Token" onCopy={onCopied}>
        {made.token}
      </pre>
      <CopyButton text={() => made.token} label="Copy token" onCopied={onCopied} />
      <p>Clients send it as a bearer token. With the token in the environment variable CAIRN_TOKEN:</p>
      <pre tabIndex={0} aria-label="Example">
        {example()}
      </pre>
      <CopyButton text={example} />
    </>
  );
}

interface TokenDraft {
  name: string;
  is_admin: boolean;
  prefixes: GrantDraft[];
  may_back_up: boolean;
  certificate: string;
  ttl: string;
}

function TokenForm({ first, draft, onChange }: { first: boolean; draft: TokenDraft; onChange(change: Partial<TokenDraft>): void }) {
  const { is_admin, may_back_up } = draft;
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
      {!first && (
        <label class="check">
          <input type="checkbox" checked={is_admin} onChange={() => onChange({ is_admin: !is_admin })} /> Administrator: all values,
          {currentStore() ? " backups and tokens of this store" : " members, backups and tokens"}
        </label>
      )}
      {!is_admin && (
        <label class="check">
          <input type="checkbox" checked={may_back_up} onChange={() => onChange({ may_back_up: !may_back_up })} /> Download backups,
          which contain all values
        </label>
      )}
      {!is_admin && <GrantFields grants={draft.prefixes} onChange={(prefixes) => onChange({ prefixes })} />}
      {!first && manages_cluster && (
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
  const [draft, setDraft] = useState({ name: first ? "admin" : "", is_admin: first, prefixes: [new_grant], may_back_up: false, certificate: "", ttl: "" });
  const [made, setMade] = useState<NewToken | null>(null);
  const [is_sent, setSent] = useState(false);
  const [cancelled, setCancelled] = useState(false);
  const [copied, setCopied] = useState(false);
  const [warned, setWarned] = useState(false);
  const store = first ? undefined : currentStore();
  const objectToLeaving = () => (is_sent ? setCancelled(true) : setWarned(true));
  useQuestionOnLeaving(is_sent, () => setCancelled(true));
  useQuestionOnLeaving(made !== null && !copied, () => setWarned(true));
  useEffect(() => () => void (first && session.update({ shows_first_token: false })), []);

  const create = async () => {
    if (!draft.name.trim()) throw new Error("Enter a name.");
    const grants = draft.is_admin ? [{ access: "admin" as const }] : grantsOf(draft.prefixes, draft.may_back_up);
    const request = createTokenRequest(draft.name.trim(), grants, draft.ttl.trim(), draft.certificate.trim());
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
        onClose={() => (is_sent || (made && !copied && !warned) ? objectToLeaving() : onClose())}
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
