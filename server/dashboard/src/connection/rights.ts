// What a token or a user may do. Without authentication there are no grants (null), and everything is allowed. Pure.
import type { Grant as TokenGrant } from "cairn-client/client";
import { binaryOf, nameOf } from "cairn-client/names";
import { sizeText } from "../base/bytes";

/** Only users and roles have single names, ranges and `write_only`, which allows nothing over HTTP. */
export interface Grant extends Omit<TokenGrant, "access"> {
  access: TokenGrant["access"] | "write_only";
  name?: string;
  from?: string;
  from_base64?: string;
  /** The first name after the range. Missing: the range has no end. */
  to?: string;
  to_base64?: string;
  /** Set by this page for a user's grants, which cover etcd's leases only if they cover all names. */
  of_user?: boolean;
}

export type Grants = readonly Grant[] | null;

export function mayAdminister(grants: Grants): boolean {
  return grants === null || grants.some(({ access }) => access === "admin");
}

export function mayBackUp(grants: Grants): boolean {
  return mayAdminister(grants) || (grants ?? []).some(({ access }) => access === "backup" || access === "backup_all_stores");
}

const leases_prefix = ".etcd-leases/";

/** Names as binaryOf() returns them, so that they compare as on a node. */
interface Bounds {
  prefix?: string;
  name?: string;
  from?: string;
  to?: string;
}

// An import checks up to 200,000 names against up to 1,000 grants.
const known_bounds = new WeakMap<Grant, Bounds>();

function boundsOf(grant: Grant): Bounds {
  let bounds = known_bounds.get(grant);
  if (!bounds) {
    const bytes = (text?: string, base64?: string) => (text === undefined ? base64 && atob(base64) : binaryOf(text));
    const { prefix, name, from, from_base64, to, to_base64 } = grant;
    bounds = { prefix: bytes(prefix), name: bytes(name), from: bytes(from, from_base64), to: bytes(to, to_base64) };
    known_bounds.set(grant, bounds);
  }
  return bounds;
}

/** `bytes` is one name, or with `is_prefix` all names that start with it. */
function covers(grant: Grant, bytes: string, is_prefix: boolean): boolean {
  const has_leases = bytes.startsWith(leases_prefix) || (is_prefix && leases_prefix.startsWith(bytes));
  if (grant.of_user && has_leases) return grant.prefix === "";
  const { prefix, name, from, to } = boundsOf(grant);
  if (prefix !== undefined) return bytes.startsWith(prefix);
  if (from === undefined) return !is_prefix && bytes === name;
  return from <= bytes && (to === undefined || (bytes < to && !(is_prefix && to.startsWith(bytes))));
}

const everything: Grant[] = [{ access: "write", prefix: "" }];

/** The grants that allow reading, or writing. */
export function allowingGrants(grants: Grants, writable: boolean): Grant[] {
  if (grants === null || mayAdminister(grants)) return everything;
  return grants.filter(({ access }) => access === "write" || (access === "read" && !writable));
}

/** A node merges a user's grants, so one of them must cover the whole request. */
function allows(grants: Grants, writable: boolean, name: string, is_prefix: boolean): boolean {
  const bytes = binaryOf(name);
  return allowingGrants(grants, writable).some((grant) => covers(grant, bytes, is_prefix));
}

function isWholePrefix(grant: Grant): grant is Grant & { prefix: string } {
  const { prefix } = boundsOf(grant);
  return prefix !== undefined && covers(grant, prefix, true);
}

/** The readable grants that no list shows completely, such as single names and ranges. */
export function unlistedGrants(grants: Grants): Grant[] {
  return allowingGrants(grants, false).filter((grant) => !isWholePrefix(grant));
}

/** Prefixes of names that may be read, or written; all names: "". None is part of another. */
function prefixesOf(grants: Grants, writable: boolean): string[] {
  const prefixes = allowingGrants(grants, writable).filter(isWholePrefix).map(({ prefix }) => prefix);
  const isCovered = (prefix: string) => prefixes.some((other) => other !== prefix && prefix.startsWith(other));
  return [...new Set(prefixes)].filter((prefix) => !isCovered(prefix)).sort();
}

export function readablePrefixes(grants: Grants): string[] {
  return prefixesOf(grants, false);
}

export function writablePrefixes(grants: Grants): string[] {
  return prefixesOf(grants, true);
}

/** All names that start with that. */
export function mayRead(grants: Grants, prefix: string): boolean {
  return allows(grants, false, prefix, true);
}

export function mayReadName(grants: Grants, name: string): boolean {
  return allows(grants, false, name, false);
}

export function mayWrite(grants: Grants, name: string): boolean {
  return allows(grants, true, name, false);
}

/** All names that start with that. */
export function mayWriteAll(grants: Grants, prefix: string): boolean {
  return allows(grants, true, prefix, true);
}

/** Some of the names that start with that. */
export function mayWriteBelow(grants: Grants, prefix: string): boolean {
  const bytes = binaryOf(prefix);
  const startsBelow = (bounds: Bounds) => (bounds.prefix ?? bounds.name ?? bounds.from)?.startsWith(bytes);
  return mayWrite(grants, prefix) || allowingGrants(grants, true).map(boundsOf).some(startsBelow);
}

/** What a list of `prefix` shows. If the token can read only parts of it, that is the first part, preferably a writable one. */
export function listPrefix(grants: Grants, prefix: string): string {
  // Single names and ranges are offered in place of the list, so the page must stay there.
  if (mayRead(grants, prefix) || unlistedGrants(grants).length > 0) return prefix;
  const parts = readablePrefixes(grants).filter((readable) => readable.startsWith(prefix));
  return parts.find((part) => mayWriteBelow(grants, part)) ?? parts[0] ?? prefix;
}

const access_texts = {
  read: "read",
  write: "read and write",
  write_only: "write only, in the etcd API",
  admin: "administrator",
  backup: "backups",
  backup_all_stores: "backups of all stores",
};

/** The names that a grant is for. */
export function scopeText(grant: Grant): string {
  const { from, to } = boundsOf(grant);
  if (grant.name !== undefined) return `the name ${grant.name}`;
  if (from === undefined) return grant.prefix || "all names";
  if (to === undefined) return `names from ${nameOf(from)} on`;
  return `names ${from && `from ${nameOf(from)} to `}before ${nameOf(to)}`;
}

export function grantText(grant: Grant): string {
  const { access, max_bytes } = grant;
  if (access === "backup" || access === "backup_all_stores") return access_texts[access];
  return `${scopeText(grant)} (${access_texts[access]}${max_bytes ? `, up to ${sizeText(max_bytes)}` : ""})`;
}

/** Such as "app/ (read and write), flags/ (read)". */
export function grantsText(grants: readonly Grant[]): string {
  if (!mayAdminister(grants)) return grants.map(grantText).join(", ") || "none";
  // A limit holds whatever other grants allow.
  return [access_texts.admin, ...grants.filter((grant) => grant.max_bytes).map(grantText)].join(", ");
}
