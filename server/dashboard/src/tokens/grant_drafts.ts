// The grants of a new token, from what was typed. Pure.
import type { Grant } from "../connection/rights";

export interface GrantDraft {
  /** Empty: all names. Null: nothing is chosen yet. */
  prefix: string | null;
  access: "read" | "write";
  /** Such as "50MB"; empty: none. It counts only for writing. */
  limit: string;
}

/** With the units of the command line: KB is 1000 bytes, KiB 1024. Throws if it is no size. */
export function parseSize(text: string): number {
  const [, number = "", unit, binary] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/i.exec(text) ?? [];
  const power = unit ? "kmgt".indexOf(unit.toLowerCase()) + 1 : 0;
  const bytes = Math.round(Number(number) * (binary ? 1024 : 1000) ** power);
  if (bytes < 1 || !Number.isSafeInteger(bytes)) throw new Error(`The size limit must be a size such as 50MB, not "${text}".`);
  return bytes;
}

/** Such a prefix is valid, but rarely covers the names that were meant. Empty: nothing is odd. */
export function prefixWarning(prefix: string): string {
  const oddities = [[/\s$/, "ends with a space"], [/^\s/, "starts with a space"], [/^\//, "starts with a slash"], [/\/\//, "has two slashes in a row"]] as const;
  const found = oddities.filter(([pattern]) => pattern.test(prefix)).map(([, text]) => text);
  return found.length === 0 ? "" : `The prefix "${prefix}" ${found.join(" and ")}. It covers only names that are spelled the same way.`;
}

export function grantsOf(drafts: readonly GrantDraft[], may_back_up: boolean): Grant[] {
  const grants = drafts.map(({ prefix, access, limit }): Grant => {
    if (prefix === null) throw new Error('Enter a prefix, select "All names", or remove the empty row.');
    const size = access === "write" ? limit.trim() : "";
    return size ? { prefix, access, max_bytes: parseSize(size) } : { prefix, access };
  });
  if (may_back_up) grants.push({ access: "backup" });
  if (grants.length === 0) throw new Error("Add a prefix, or allow backups.");
  return grants;
}
