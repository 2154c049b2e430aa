// The access tokens of the store, for administrators.
import { Fragment } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { isMissing } from "cairn-client/error";
import { createTokenRequest, problemText, revokeTokenRequest, tokensRequest, type Token } from "../connection/api";
import { readOwnAuthor } from "../connection/author";
import { visibleLine, visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { Countdown } from "../parts/countdown";
import { CreateTokenDialog } from "./create_token";
import { curlLine } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { clock, counted } from "../base/format";
import { NameCell } from "../parts/name_cell";
import { grantsText, mayAdminister } from "../connection/rights";
import { session, useGrants } from "../connection/session";
import { Sign } from "../parts/sign";
import { useStore } from "../base/store";
import { VirtualList, type Column } from "../parts/virtual_list";
import { useRead } from "../parts/use_read";
import { EditTokenDialog } from "./edit_token";
import { claimsText, expiryText, holderText } from "./token_text";
import { useUsers, UsersPanel, type Users } from "./users_panel";
import { place, useCreateRequest } from "../base/place";

const columns: Column[] = [
  { cell: "cell-name", heading: "Name" },
  { cell: "cell-value", heading: "Access" },
  { cell: "cell-expire", heading: "Expires in" },
  { cell: "cell-id", heading: "Id" },
];

function Row({ token }: { token: Token }) {
  const access = visibleLine([grantsText(token.grants), holderText(token)].filter(Boolean).join(" · "));
  return (
    <>
      <NameCell name={token.name} />
      <span class="cell-value" role="gridcell" title={access}>
        {access}
      </span>
      <span class="cell-expire" role="gridcell">
        {token.expire ? <Countdown expire={token.expire} /> : "never"}
      </span>
      <span class="cell-id" role="gridcell">
        {token.id}
      </span>
    </>
  );
}

/** `tokens` supplies the names of the tokens that a sign-in matches. */
function TokenDetails({ token, tokens }: { token: Token; tokens: Token[] }) {
  const matched = tokens.filter(({ id }) => token.matches?.includes(id)).map(({ name }) => name);
  const details = [
    ["Access", grantsText(token.grants)],
    ["Client certificate", token.certificate],
    ["Issuer", token.issuer],
    ["Claims", claimsText(token)],
    ["Rights from", matched.join(", ")],
    ["Expires", expiryText(token)],
  ] as const;
  return (
    <dl class="details">
      {details.map(([term, text]) => text && (
        <Fragment key={term}>
          <dt>{term}</dt>
          <dd>{visibleLine(text)}</dd>
        </Fragment>
      ))}
      <dt>Id</dt>
      <dd class="mono">{token.id}</dd>
    </dl>
  );
}

function revocationText({ signed_in, issuer }: Token): string {
  if (signed_in) return "If you revoke it, its sessions and streams end at once. The person can sign in again while a token matches their claims.";
  if (issuer) return "If you revoke it, the identities with these claims lose its rights on every node at once.";
  return "If you revoke it, its requests get status 401 on every node at once, and its streams end.";
}

/** What it allows, and how to change or revoke it. */
function TokenDialog({ token, tokens, onClose }: { token: Token; tokens: Token[]; onClose(): void }) {
  const { base } = useStore(connection);
  const { session: own } = useStore(session);
  const author = useRead(null, readOwnAuthor).result;
  const [is_editing, setEditing] = useState(false);
  if (is_editing) return <EditTokenDialog token={token} onClose={onClose} />;
  const request = revokeTokenRequest(token.id);
  return (
    <Confirm
      title={`${token.signed_in ? "Sign-in of" : "Token"} ${visibleName(token.name)}`}
      action="Revoke"
      dangerous
      onClose={onClose}
      run={async () => {
        try {
          await cairn.request(request);
        } catch (error) {
          if (!isMissing(error)) throw error;
          return "The token was already revoked or has expired.";
        }
        return token.signed_in ? "Sign-in revoked." : "Token revoked.";
      }}
    >
      <TokenDetails token={token} tokens={tokens} />
      <p>
        {revocationText(token)}
        {author === token.name && !own?.roles && " If you are signed in with it, you are signed out."}
      </p>
      {!token.signed_in && (
        <button type="button" onClick={() => setEditing(true)}>
          Edit…
        </button>
      )}{" "}
      <CopyButton text={() => curlLine(base, request)} />
    </Confirm>
  );
}

interface Loaded {
  tokens: Token[];
  at_ms: number;
  problem: string;
}

/** Not polled: each look is in the audit log. */
function useTokens(wanted: boolean): [Loaded, () => void] {
  const [loaded, setLoaded] = useState<Loaded>({ tokens: [], at_ms: 0, problem: "" });
  const load = async () => {
    try {
      const { tokens } = (await cairn.request(tokensRequest())) as { tokens: Token[] };
      setLoaded({ tokens: tokens.sort((a, b) => (a.name < b.name ? -1 : 1)), at_ms: Date.now(), problem: "" });
    } catch (error) {
      setLoaded((before) => ({ ...before, problem: problemText(error) }));
    }
  };
  useEffect(() => {
    if (wanted) void load();
  }, [wanted]);
  return [loaded, () => void load()];
}

function TokenList({ tokens, onOpen }: { tokens: Token[]; onOpen(token: Token): void }) {
  const [selected, setSelected] = useState(0);
  return (
    <VirtualList
      label="Tokens"
      kind="tokens"
      columns={columns}
      count={tokens.length}
      selected={selected}
      onSelect={setSelected}
      onOpen={(position) => {
        const token = tokens[position];
        if (token) onOpen(token);
      }}
      nameText={(position) => tokens[position]?.name ?? ""}
      rowKey={(position) => tokens[position]?.id ?? ""}
      row={(position) => {
        const token = tokens[position];
        return token ? <Row token={token} /> : null;
      }}
    />
  );
}

function AuthenticationOff({ onCreate }: { onCreate(): void }) {
  const { base } = useStore(connection);
  return (
    <div class="empty">
      <h2>Authentication is off</h2>
      <p>
        Everyone who can reach this cluster can read and change everything. To require access tokens, create the first
        administrator token. Then create a token for each of your clients.
      </p>
      {!isSecureContext && (
        <p class="warn">This page uses plain HTTP, so others on the network can read tokens. Set up TLS first.</p>
      )}
      <pre>{curlLine(base, createTokenRequest("admin", [{ access: "admin" }], ""), true)}</pre>
      <button type="button" class="primary" onClick={onCreate}>
        Create administrator token…
      </button>
    </div>
  );
}

function countText(tokens: Token[]): string {
  const sign_ins = tokens.filter(({ signed_in }) => signed_in).length;
  return counted(tokens.length - sign_ins, "token") + (sign_ins > 0 ? ` · ${counted(sign_ins, "sign-in")}` : "");
}

function TokensPanel({ users }: { users: Users | null }) {
  const { status } = useStore(session);
  const [asked, setAsked] = useState<"first" | "another" | Token | null>(null);
  const [search, setSearch] = useState("");
  const [{ tokens, at_ms, problem }, reload] = useTokens(status === "active");
  useCreateRequest(() => setAsked(status === "open" ? "first" : "another"));
  const wanted = search.toLowerCase();
  const shown = useMemo(
    () => tokens.filter((token) => `${token.name}\n${holderText(token)}`.toLowerCase().includes(wanted) || token.id.startsWith(wanted)),
    [tokens, wanted],
  );
  const close = () => {
    setAsked(null);
    if (session.get().status === "active") reload();
  };
  return (
    <section aria-label="Tokens">
      {status === "open" ? (
        <AuthenticationOff onCreate={() => setAsked("first")} />
      ) : (
        <>
          <div class="bar place-bar">
            <p class={problem ? "bad" : "note"} role="status">
              {problem || (at_ms ? `${countText(tokens)} · loaded at ${clock(at_ms)}` : "Loading…")}
            </p>
            <label class="search">
              <Sign name="search" />
              <input
                type="search"
                aria-label="Search"
                placeholder="Search names and ids"
                value={search}
                onInput={(event) => setSearch(event.currentTarget.value)}
              />
            </label>
            <button type="button" class="quiet" onClick={reload}>
              Refresh
            </button>
            <button type="button" class="primary" aria-label="Create token" onClick={() => setAsked("another")}>
              <Sign name="plus" /> <span>Create token</span>
            </button>
          </div>
          {shown.length > 0 && <TokenList tokens={shown} onOpen={setAsked} />}
          {shown.length === 0 && tokens.length > 0 && <p class="empty">No tokens match your search.</p>}
          {at_ms > 0 && tokens.length === 0 && users?.enabled && <p class="empty">No tokens yet. Authentication is on, and users sign in with their passwords.</p>}
        </>
      )}
      {(asked === "first" || asked === "another") && <CreateTokenDialog first={asked === "first"} onClose={close} />}
      {asked !== null && typeof asked === "object" && <TokenDialog token={asked} tokens={tokens} onClose={close} />}
    </section>
  );
}

const tabs = ["Tokens", "Users", "Roles"] as const;

export function TokensView() {
  const managed = mayAdminister(useGrants());
  const [users, reload] = useUsers(managed);
  const [tab, setTab] = useState<(typeof tabs)[number]>("Tokens");
  // The palette asks for the dialog of TokensPanel.
  const { name } = useStore(place);
  useEffect(() => void (name === "" && setTab("Tokens")), [name]);
  if (!managed) return <p class="empty">Only administrators can see and create tokens.</p>;
  return (
    <div class="access-view">
      {users && (
        <div class="choice" role="group" aria-label="Show">
          {tabs.map((each) => (
            <button key={each} type="button" aria-pressed={each === tab} onClick={() => setTab(each)}>
              {each}
            </button>
          ))}
        </div>
      )}
      {users && tab !== "Tokens" ? <UsersPanel key={tab} kind={tab} users={users} onRefresh={reload} /> : <TokensPanel users={users} />}
    </div>
  );
}
