// The grants of a token, to and from what is typed. Pure.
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

export interface AccessDraft {
  is_admin: boolean;
  may_back_up: boolean;
  prefixes: GrantDraft[];
  /** The token was an administrator with prefixes, whose size limits apply to it too. */
  has_admin_prefixes?: boolean;
  /** Missing: the token never had this grant, and the form doesn't offer it. */
  may_back_up_all?: boolean;
}

/** Unlike sizeText(), this never rounds, so saving a form keeps its limits. */
function exactSize(bytes: number): string {
  const units = [["GiB", 2 ** 30], ["GB", 1e9], ["MiB", 2 ** 20], ["MB", 1e6], ["KiB", 2 ** 10], ["KB", 1e3]] as const;
  const [unit, size] = units.find(([, each]) => bytes % each === 0) ?? ["", 1];
  return `${bytes / size}${unit}`;
}

export function accessDraftOf(grants: readonly Grant[]): AccessDraft {
  const has = (wanted: Grant["access"]) => grants.some(({ access }) => access === wanted);
  const prefixes = grants.flatMap(({ access, prefix = "", max_bytes }) =>
    access === "read" || access === "write" ? [{ prefix, access, limit: max_bytes ? exactSize(max_bytes) : "" }] : [],
  );
  const has_admin_prefixes = has("admin") && prefixes.length > 0;
  return { is_admin: has("admin"), may_back_up: has("backup"), prefixes, has_admin_prefixes, may_back_up_all: has("backup_all_stores") || undefined };
}

/** Throws for an incomplete form. */
export function grantsOfAccess({ is_admin, may_back_up, prefixes, has_admin_prefixes, may_back_up_all }: AccessDraft): Grant[] {
  if (!is_admin && !may_back_up_all) return grantsOf(prefixes, may_back_up);
  if (is_admin) return [{ access: "admin" }, ...(has_admin_prefixes && prefixes.length > 0 ? grantsOf(prefixes, false) : [])];
  return [...(prefixes.length > 0 || may_back_up ? grantsOf(prefixes, may_back_up) : []), { access: "backup_all_stores" }];
}
