// Describes tokens in words. Pure.
import type { Token } from "../connection/api";

export function expiryText({ expire }: Token): string {
  return expire ? new Date(expire).toLocaleString("en-GB") : "never";
}

/** Such as "groups=ops, email=ana@example.com". */
export function claimsText({ claims = {} }: Token): string {
  return Object.entries(claims)
    .map(([name, value]) => `${name}=${value}`)
    .join(", ");
}

/** Says who has the token's rights. Empty: only clients with its secret do. */
export function holderText(token: Token): string {
  if (token.signed_in) return "sign-in";
  if (token.issuer) return `${token.issuer} with ${claimsText(token)}`;
  return token.certificate ? `certificate ${token.certificate}` : "";
}
