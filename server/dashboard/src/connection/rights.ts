// What a token allows. Without authentication there are no grants (null), and everything is allowed. Pure.
import type { Grant } from "cairn-client/client";
import { sizeText } from "../base/bytes";

export type { Grant };

export type Grants = readonly Grant[] | null;

export function mayAdminister(grants: Grants): boolean {
  return grants === null || grants.some(({ access }) => access === "admin");
}

/** Prefixes of names that may be read, or written; all names: "". None is part of another. */
function prefixesOf(grants: Grants, writable: boolean): string[] {
  if (grants === null || mayAdminister(grants)) return [""];
  const allowing = grants.filter(({ access }) => access === "write" || (access === "read" && !writable));
  const prefixes = allowing.map(({ prefix = "" }) => prefix);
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
  return readablePrefixes(grants).some((readable) => prefix.startsWith(readable));
}

export function mayWrite(grants: Grants, name: string): boolean {
  return writablePrefixes(grants).some((writable) => name.startsWith(writable));
}

/** Some of the names that start with that. */
export function mayWriteBelow(grants: Grants, prefix: string): boolean {
  return mayWrite(grants, prefix) || writablePrefixes(grants).some((writable) => writable.startsWith(prefix));
}

/** What a list of `prefix` shows. If the token can read only parts of it, that is the first part, preferably a writable one. */
export function listPrefix(grants: Grants, prefix: string): string {
  const parts = readablePrefixes(grants).filter((readable) => readable.startsWith(prefix));
  return parts.find((part) => mayWriteBelow(grants, part)) ?? parts[0] ?? prefix;
}

const access_texts = {
  read: "read",
  write: "read and write",
  admin: "administrator",
  backup: "backups",
  backup_all_stores: "backups of all stores",
};

function grantText({ access, prefix, max_bytes }: Grant): string {
  if (access === "backup" || access === "backup_all_stores") return access_texts[access];
  return `${prefix || "all names"} (${access_texts[access]}${max_bytes ? `, up to ${sizeText(max_bytes)}` : ""})`;
}

/** Such as "app/ (read and write), flags/ (read)". */
export function grantsText(grants: readonly Grant[]): string {
  if (!mayAdminister(grants)) return grants.map(grantText).join(", ");
  // A limit holds whatever other grants allow.
  return [access_texts.admin, ...grants.filter((grant) => grant.max_bytes).map(grantText)].join(", ");
}
