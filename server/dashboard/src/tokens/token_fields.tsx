// The fields that creating and editing a token share.
import { currentStore } from "../connection/session";
import { Sign } from "../parts/sign";
import { prefixWarning, type AccessDraft, type GrantDraft } from "./grant_drafts";
import "./tokens.css";

export const new_grant: GrantDraft = { prefix: null, access: "read", limit: "" };

interface FieldProps {
  label: string;
  placeholder: string;
  value: string;
  /** With it, the field is short. */
  example?: string;
  onChange(value: string): void;
}

export function Field({ label, placeholder, value, example, onChange }: FieldProps) {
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
          <Field
            label="Prefix"
            placeholder={prefix === "" ? "all names" : "such as app/"}
            value={prefix ?? ""}
            onChange={(text) => change(at, { prefix: text || null })}
          />
          <label class="check">
            <input
              type="checkbox"
              checked={prefix === ""}
              onChange={() => change(at, { prefix: prefix === "" ? null : "" })}
            />{" "}
            All names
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
      {grants
        .map(({ prefix }) => prefixWarning(prefix ?? ""))
        .map(
          (text, at) =>
            text && (
              <p key={at} class="warn" role="status">
                {text}
              </p>
            ),
        )}
      <button type="button" class="quiet" onClick={() => onChange([...grants, new_grant])}>
        Add prefix
      </button>
    </>
  );
}

function Check({ checked, onChange, children }: { checked: boolean; onChange(checked: boolean): void; children: string }) {
  return (
    <label class="check">
      <input type="checkbox" checked={checked} onChange={() => onChange(!checked)} /> {children}
    </label>
  );
}

export function AccessFields({ draft, onChange }: { draft: AccessDraft; onChange(change: Partial<AccessDraft>): void }) {
  return (
    <>
      <Check checked={draft.is_admin} onChange={(is_admin) => onChange({ is_admin })}>
        {`Administrator: all values, ${currentStore() ? "backups and tokens of this store" : "members, backups and tokens"}`}
      </Check>
      {!draft.is_admin && (
        <Check checked={draft.may_back_up} onChange={(may_back_up) => onChange({ may_back_up })}>
          Download backups, which contain all values
        </Check>
      )}
      {!draft.is_admin && draft.may_back_up_all !== undefined && (
        <Check checked={draft.may_back_up_all} onChange={(may_back_up_all) => onChange({ may_back_up_all })}>
          Download backups of all stores
        </Check>
      )}
      {(!draft.is_admin || draft.has_admin_prefixes) && (
        <GrantFields grants={draft.prefixes} onChange={(prefixes) => onChange({ prefixes })} />
      )}
    </>
  );
}
