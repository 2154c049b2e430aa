// Binds a new token to the claims of an outside identity, in place of a secret.
import { useStore } from "../base/store";
import { connection } from "../connection/connection";
import { useIssuers } from "../connection/issuers";
import { Sign } from "../parts/sign";
import { Field } from "./token_fields";

interface ClaimDraft {
  name: string;
  value: string;
}

export interface BindingDraft {
  /** Empty: the token has a secret. */
  issuer: string;
  claims: ClaimDraft[];
}

const claims_max = 8;
const new_claim: ClaimDraft = { name: "", value: "" };

export const no_binding: BindingDraft = { issuer: "", claims: [new_claim] };

/** Throws for an incomplete or repeated claim, because leaving it out would let more identities in. */
export function claimsOf(drafts: readonly ClaimDraft[]): Record<string, string> {
  const pairs = drafts.map(({ name, value }) => [name.trim(), value.trim()] as const);
  if (pairs.some(([name, value]) => !name || !value)) throw new Error("Enter a name and a value for each claim.");
  const repeated = pairs.find(([name], at) => pairs.findIndex(([other]) => other === name) < at);
  if (repeated) throw new Error(`The claim "${repeated[0]}" is listed twice. Create one token for each value.`);
  return Object.fromEntries(pairs);
}

function ClaimRows({ claims, onChange }: { claims: ClaimDraft[]; onChange(claims: ClaimDraft[]): void }) {
  const change = (at: number, part: Partial<ClaimDraft>) =>
    onChange(claims.map((claim, i) => (i === at ? { ...claim, ...part } : claim)));
  return (
    <>
      {claims.map(({ name, value }, at) => (
        <div key={at} class="fields grant">
          <Field label="Claim" placeholder="such as groups" value={name} onChange={(text) => change(at, { name: text })} />
          <Field label="Value" placeholder="such as ops" value={value} onChange={(text) => change(at, { value: text })} />
          {claims.length > 1 && (
            <button
              type="button"
              class="quiet icon"
              title="Remove"
              aria-label={`Remove claim ${at + 1}`}
              onClick={() => onChange(claims.filter((_, i) => i !== at))}
            >
              <Sign name="close" />
            </button>
          )}
        </div>
      ))}
      <button
        type="button"
        class="quiet"
        disabled={claims.length >= claims_max}
        onClick={() => onChange([...claims, new_claim])}
      >
        Add claim
      </button>
      <p class="note">
        An identity needs all of these claims. A list matches if it contains the value. Write a nested claim as a JSON
        pointer.
      </p>
    </>
  );
}

/** Shows nothing in a cluster without issuers. */
export function BindingFields({ draft, onChange }: { draft: BindingDraft; onChange(change: Partial<BindingDraft>): void }) {
  const { issuers, problem } = useIssuers(useStore(connection).base);
  const names = [...new Set([...issuers.map(({ name }) => name), draft.issuer])].filter(Boolean);
  if (names.length === 0) return problem ? <p class="warn">{problem}</p> : null;
  return (
    <>
      <div class="fields">
        <label>
          Used by{" "}
          <select value={draft.issuer} onChange={(event) => onChange({ issuer: event.currentTarget.value })}>
            <option value="">clients with its secret</option>
            {names.map((name) => (
              <option key={name} value={name}>
                identities from {name}
              </option>
            ))}
          </select>
        </label>
      </div>
      {draft.issuer && <ClaimRows claims={draft.claims} onChange={(claims) => onChange({ claims })} />}
    </>
  );
}
