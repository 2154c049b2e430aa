// Creates an access token and shows it, once. The first one turns authentication on.
import { useState } from "preact/hooks";
import { connect } from "cairn-client/client";
import { CairnError } from "cairn-client/error";
import { withQuery, type Request } from "cairn-client/requests";
import { createTokenRequest, type NewToken } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { useQuestionOnLeaving } from "../shell/place";
import { fetchThere } from "../connection/reach";
import type { Grant } from "../connection/rights";
import { session, signInWithFirst } from "../connection/session";
import { Sign } from "../parts/sign";
import { useStore } from "../base/store";

/** Also when the answer was lost, authentication may be on: then nobody has a token. */
const lost_answer_text =
  "The node did not respond. If this cluster requires a token now, restart a node with --admin-token-file FILE to get one.";

async function createFirst(request: Request): Promise<NewToken> {
  try {
    const without_token = connect(cairn.endpoint, { fetch: fetchThere });
    return await signInWithFirst(async () => (await without_token.request(request)) as NewToken);
  } catch (error) {
    if (error instanceof CairnError && error.outcome !== "unknown") throw error;
    throw new Error(lost_answer_text);
  }
}

function GrantFields({ grants, onChange }: { grants: Grant[]; onChange(grants: Grant[]): void }) {
  const change = (at: number, part: Partial<Grant>) =>
    onChange(grants.map((grant, i) => (i === at ? { ...grant, ...part } : grant)));
  return (
    <>
      {grants.map(({ prefix, access }, at) => (
        <div key={at} class="fields">
          <label>
            Prefix{" "}
            <input
              placeholder="all names"
              value={prefix}
              onInput={(event) => change(at, { prefix: event.currentTarget.value })}
            />
          </label>
          <label>
            Access{" "}
            <select
              value={access}
              onChange={(event) => change(at, { access: event.currentTarget.value as Grant["access"] })}
            >
              <option value="read">read</option>
              <option value="write">read and write</option>
            </select>
          </label>
          {grants.length > 1 && (
            <button
              type="button"
              class="quiet icon"
              aria-label={`Remove prefix ${prefix}`}
              onClick={() => onChange(grants.filter((_, i) => i !== at))}
            >
              <Sign name="close" />
            </button>
          )}
        </div>
      ))}
      <button type="button" class="quiet" onClick={() => onChange([...grants, { prefix: "", access: "read" }])}>
        Add prefix
      </button>
    </>
  );
}

function Created({ made, onCopied }: { made: NewToken; onCopied(): void }) {
  const { base } = useStore(connection);
  const prefix = made.grants.find((grant) => grant.prefix)?.prefix;
  const path = withQuery("/v1/values", { prefix });
  const example = () => curlLine(base, { method: "GET", path });
  return (
    <>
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

export function CreateTokenDialog({ first, onClose }: { first: boolean; onClose(): void }) {
  const [name, setName] = useState(first ? "admin" : "");
  const [is_admin, setAdmin] = useState(first);
  const [prefixes, setPrefixes] = useState<Grant[]>([{ prefix: "", access: "read" }]);
  const [ttl, setTtl] = useState("");
  const [made, setMade] = useState<NewToken | null>(null);
  const [copied, setCopied] = useState(false);
  const [warned, setWarned] = useState(false);
  useQuestionOnLeaving(made !== null && !copied, () => setWarned(true));

  const create = async () => {
    if (!name.trim()) throw new Error("Enter a name.");
    const request = createTokenRequest(name.trim(), is_admin ? [{ access: "admin" }] : prefixes, ttl.trim());
    setMade(first ? await createFirst(request) : ((await cairn.request(request)) as NewToken));
    if (!first) return "Token created.";
    return `Authentication is on. ${session.get().status === "active" ? "You are signed in with this token." : ""}`;
  };
  return (
    <Confirm
      title={made ? `Token ${made.name}` : first ? "Create the first administrator token" : "Create token"}
      action="Create"
      onClose={() => (made && !copied && !warned ? setWarned(true) : onClose())}
      run={create}
    >
      {made ? (
        <Created made={made} onCopied={() => setCopied(true)} />
      ) : (
        <>
          {first && (
            <p>
              This turns on authentication for the whole cluster immediately, and you can't turn it off again. Clients
              without a token then get status 401.
            </p>
          )}
          <div class="fields">
            <label>
              Name{" "}
              <input placeholder="who uses it" value={name} onInput={(event) => setName(event.currentTarget.value)} />
            </label>
            {!first && (
              <label>
                Expires after{" "}
                <input
                  class="short"
                  placeholder="never"
                  title="Such as 12h or 90d"
                  value={ttl}
                  onInput={(event) => setTtl(event.currentTarget.value)}
                />
              </label>
            )}
          </div>
          {!first && (
            <label class="check">
              <input type="checkbox" checked={is_admin} onChange={() => setAdmin(!is_admin)} /> Administrator: all values,
              members, backups and tokens
            </label>
          )}
          {!is_admin && <GrantFields grants={prefixes} onChange={setPrefixes} />}
        </>
      )}
      {warned && !copied && (
        <p class="warn" role="status">
          You have not copied the token. Close again if you don't need it.
        </p>
      )}
    </Confirm>
  );
}
