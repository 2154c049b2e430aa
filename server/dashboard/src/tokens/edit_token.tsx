// Changes a token's grants, size limits and expiry. It writes only over the revision that it shows.
import { useState } from "preact/hooks";
import { hasStatus } from "cairn-client/error";
import { visibleLine, visibleName } from "../base/bytes";
import { tokensRequest, updateTokenRequest, type Token, type TokenChange } from "../connection/api";
import { cairn, suspectRights } from "../connection/connection";
import { grantsText } from "../connection/rights";
import { Confirm } from "../parts/dialog";
import { accessDraftOf, grantsOfAccess, type AccessDraft } from "./grant_drafts";
import { AccessFields, Field } from "./token_fields";
import { expiryText } from "./token_text";

interface ExpiryDraft {
  kind: "keep" | "never" | "after";
  ttl: string;
}

function ExpiryFields({ draft, onChange }: { draft: ExpiryDraft; onChange(draft: ExpiryDraft): void }) {
  return (
    <div class="fields">
      <label>
        Expiry{" "}
        <select
          value={draft.kind}
          onChange={(event) => onChange({ ...draft, kind: event.currentTarget.value as ExpiryDraft["kind"] })}
        >
          <option value="keep">unchanged</option>
          <option value="after">set a new TTL</option>
          <option value="never">never expires</option>
        </select>
      </label>
      {draft.kind === "after" && (
        <Field
          label="Expires after"
          placeholder="90d"
          example="12h or 90d"
          value={draft.ttl}
          onChange={(ttl) => onChange({ ...draft, ttl })}
        />
      )}
    </div>
  );
}

/** `access` is null if it wasn't edited. Throws for an incomplete form. */
function changeOf(access: AccessDraft | null, { kind, ttl }: ExpiryDraft): TokenChange {
  if (!access && kind === "keep") throw new Error("Change the access or the expiry first.");
  if (kind === "after" && !ttl.trim()) throw new Error("Enter a TTL, such as 12h or 90d.");
  return {
    ...(access && { grants: grantsOfAccess(access) }),
    ...(kind !== "keep" && { ttl: kind === "never" ? null : ttl.trim() }),
  };
}

export function EditTokenDialog({ token, onClose }: { token: Token; onClose(): void }) {
  const [shown, setShown] = useState(token);
  const [edited, setEdited] = useState<AccessDraft | null>(null);
  const [expiry, setExpiry] = useState<ExpiryDraft>({ kind: "keep", ttl: "" });
  const access = edited ?? accessDraftOf(shown.grants);
  const save = async () => {
    try {
      await cairn.request(updateTokenRequest(shown, changeOf(edited, expiry)));
    } catch (error) {
      if (!hasStatus(error, 412) && !hasStatus(error, 404)) throw error;
      const { tokens } = (await cairn.request(tokensRequest())) as { tokens: Token[] };
      const current = tokens.find(({ id }) => id === token.id);
      if (!current) throw new Error("The token was revoked or has expired.", { cause: error });
      setShown(current);
      throw new Error(
        "The token has changed since you opened it. Check its current access and expiry above, then save again.",
        { cause: error },
      );
    }
    // It may be the token of this session.
    suspectRights();
    return "Token changed.";
  };
  return (
    <Confirm title={`Edit token ${visibleName(token.name)}`} action="Save" run={save} onClose={onClose}>
      <dl class="details">
        <dt>Current access</dt>
        <dd>{visibleLine(grantsText(shown.grants))}</dd>
        <dt>Expires</dt>
        <dd>{expiryText(shown)}</dd>
      </dl>
      <AccessFields draft={access} onChange={(change) => setEdited({ ...access, ...change })} />
      <ExpiryFields draft={expiry} onChange={setExpiry} />
      <p class="note">
        The change applies at once, also to open sessions and streams.{!token.issuer && " The secret stays the same."}
      </p>
    </Confirm>
  );
}
