// The node's plan of a copy or a rename, as one row for each target.
import type { PlanEntry, PlannedChange, PlanRequest } from "cairn-client/plans";
import type { Bytes, Expiry } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { serverNow } from "../connection/clock";
import { isUnlisted, readDetails } from "../connection/lease_reads";
import { mayRead, mayReadName, type Grants } from "../connection/rights";
import { session } from "../connection/session";
import type { NamePair } from "../parts/last_change";
import { readPreview, type Preview } from "./plan_preview";

/** The page must also be able to hold the plan that undoes it. */
const pairs_max = 20_000;

export interface Route extends NamePair {
  is_rename: boolean;
}

export interface Content extends Expiry {
  value: Bytes;
}

/** The changes for one target. A rename also deletes the source. */
export interface Choice {
  name: string;
  changes: PlannedChange[];
}

/** A value of the source and its counterpart in the target. At least one of them exists. */
export interface Pair {
  source_name: string;
  target_name: string;
  source: Content | null;
  target: Content | null;
  kind: "changed" | "new" | "extra" | "equal" | "skipped";
  /** Why it is skipped. */
  reason?: string;
  /** What its tick writes. Missing: it can't be ticked. */
  choice?: Choice;
}

export interface Comparison {
  route: Route;
  preview: Preview;
  pairs: Pair[];
  at_ms: number;
}

/** Whether its tick overwrites or deletes a value of the target. */
export const isDestructive = ({ kind }: Pair) => kind === "changed" || kind === "extra";

export const folderOf = (name: string) => name.slice(0, name.lastIndexOf("/") + 1);

/** The field shows the source as visibleName() does, so the parts that stay get their bytes back. */
export function targetOf(typed: string, source: string, is_folder: boolean): string {
  const parts = new Map(source.split("/").map((part) => [visibleName(part), part]));
  const decoded = (part: string) => part.replace(/\\x([89a-f][\da-f])/g, (_, digits: string) => String.fromCharCode(0xdc00 + parseInt(digits, 16)));
  const name = typed.trim().split("/").map((part) => parts.get(part) ?? decoded(part)).join("/");
  if (name === "" || name === source) return name;
  if (is_folder) return name.endsWith("/") ? name : `${name}/`;
  return name.endsWith("/") ? name + source.slice(folderOf(source).length) : name;
}

/** Says in the dialog's words what the node would refuse; empty: nothing. */
function routeRefusal({ source, target, is_folder }: Route, grants: Grants): string {
  if (target === source) return `The target is the same as the source. Enter another ${is_folder ? "folder" : "name"}.`;
  if (is_folder && target.startsWith(source)) return `${visibleName(target)} is inside ${visibleName(source)}. Choose a folder outside it.`;
  if (source.endsWith("/") && !target.endsWith("/")) return "This name ends with a slash, so the target must end with one, too.";
  const unread = [source, target].find((name) => !(is_folder ? mayRead : mayReadName)(grants, name));
  return unread === undefined ? "" : `You have no right to read ${visibleName(unread)}, so it can't be compared.`;
}

/** Returns the choice for each target's name. */
export function choicesOf(changes: readonly PlannedChange[]): Map<string, Choice> {
  const choices = new Map<string, Choice>();
  for (const change of changes) {
    const name = change.target ?? change.name;
    choices.set(name, { name, changes: [...(choices.get(name)?.changes ?? []), change] });
  }
  return choices;
}

const kinds = { created: "new", updated: "changed", deleted: "extra" } as const;

function pairsOf(route: Route, preview: Preview): Pair[] {
  const choices = choicesOf(preview.changes);
  const pairOf = ({ name, source, value, expire, lease, previous }: PlanEntry, kind: Pair["kind"], reason?: string): Pair => ({
    source_name: source ?? route.source + name.slice(route.target.length),
    target_name: name,
    source: value === undefined ? null : { value, expire, lease },
    target: previous ?? null,
    kind,
    reason,
    choice: choices.get(name),
  });
  const pairs = [
    ...preview.changes.filter(({ target }) => target === undefined).map((change) => pairOf(change, kinds[change.type])),
    ...preview.skipped.map((entry) => (entry.reason === "unchanged" ? pairOf(entry, "equal") : pairOf(entry, "skipped", entry.detail))),
  ];
  return pairs.sort((a, b) => (a.target_name < b.target_name ? -1 : 1));
}

/** It asks for every difference. The ticks then choose among them. */
export async function compare(route: Route, signal: AbortSignal): Promise<Comparison> {
  const { source, target, is_folder, is_rename } = route;
  const refusal = routeRefusal(route, session.get().session?.grants ?? null);
  if (refusal) throw new Error(refusal);
  // The API takes a value whose name ends with a slash for a folder.
  const names = is_folder ? undefined : [target];
  const preview = await readPreview({ action: is_rename ? "rename" : "copy", from: source, to: target, names, overwrite: true, prune: is_folder, skipConflicts: true }, signal);
  const pairs = preview && pairsOf(route, preview);
  if (!pairs || pairs.length > pairs_max) {
    throw new Error(`The dashboard compares up to ${count(pairs_max)} names, and 32 MiB in each folder. Take the subfolders one by one, or use cairn ${is_rename ? "rename" : "copy"}.`);
  }
  // A response with details has the clock that values expire by.
  const expiring = pairs.flatMap((pair) => (pair.source?.expire ? pair.source_name : pair.target?.expire ? pair.target_name : [])).find((name) => !isUnlisted(name));
  if (expiring) await readDetails(expiring, { keys_only: "true" }, signal);
  return { route, preview, pairs, at_ms: serverNow() };
}

/** The request for these choices. The names of a whole folder could exceed a request, so it lists only those of a part. */
export function requestFor({ preview, pairs }: Comparison, choices: readonly Choice[]): PlanRequest {
  const is_all = choices.length === pairs.filter(({ choice }) => choice).length;
  return is_all ? preview.request : { ...preview.request, names: choices.map(({ name }) => name) };
}
