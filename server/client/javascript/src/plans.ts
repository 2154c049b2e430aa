// Undo, revert, copy, rename and sync. The node plans them; this sends the request, and follows the pages of a dry run.
import { momentText, type Moment } from "./changes.js";
import { errorOfProblem, type CairnError, type Conflict, type Problem } from "./error.js";
import { binaryOf, isText, nameOf } from "./names.js";
import type { CallOptions, Nodes } from "./nodes.js";
import { jsonRequest, type Commented } from "./requests.js";
import { objectWith } from "./responses.js";
import { attributesOf, decodeValue, encodeValue, withMarks } from "./values.js";
import type { Bytes, ChangeMarks, Expiry, JsonBytes, JsonMarks, ValueMarks, ValueType } from "./values.js";

export interface PlanOptions extends CallOptions, Commented {
  /** Writes nothing, and returns each entry with its content. */
  dryRun?: boolean | undefined;
  /** Changes only these names. For a copy or a rename, give the source or the target. In an undo, one half of a move selects both. */
  names?: readonly string[] | undefined;
  /** The `index` of a dry run. Fails with status 412 if one of that plan's values has changed since. */
  plannedAt?: number | undefined;
  /** Skips the names that have a conflict. Without it, a conflict fails with status 409. */
  skipConflicts?: boolean | undefined;
  /** False: leaves values with a TTL alone. By default, they are written with their time of expiry. */
  restoreTtls?: boolean | undefined;
}

export type UndoOptions = PlanOptions;

export interface RevertOptions extends PlanOptions {
  to: Moment;
  prefix?: string | undefined;
  name?: string | undefined;
  /** Reverts every value of the store. */
  all?: boolean | undefined;
}

export interface CopyOptions extends PlanOptions {
  /** Replaces targets that differ. */
  overwrite?: boolean | undefined;
  /** Deletes the values of the target folder that have no source. */
  prune?: boolean | undefined;
}

export interface SyncOptions extends PlanOptions {
  /** False: only creates missing values. */
  overwrite?: boolean | undefined;
  /** Deletes all other values of the folder. */
  prune?: boolean | undefined;
  /** Allows `prune` without values, which deletes the whole folder. */
  allowEmpty?: boolean | undefined;
}

/** A value of a sync. The node records whether it is a string, unless it is bytes or has its own `type`. */
export type Setting = Bytes | number | bigint | boolean | { value: Bytes; type?: ValueType | undefined };

/** By their names without the prefix. */
export type Settings = Readonly<Record<string, Setting>> | ReadonlyMap<string, Setting>;

/** An index, or a range such as "14-17". */
export type Indexes = number | string;

/** The dashboard also sends temporary values, and whole names with `all` and an empty prefix. */
export interface SyncRequest extends SyncOptions {
  action: "sync";
  prefix: string;
  all?: boolean | undefined;
  values: readonly (readonly [string, Setting | ({ value: Bytes; type?: ValueType | undefined } & Expiry)])[];
}

export type PlanRequest =
  | ({ action: "undo"; indexes: readonly Indexes[] } & UndoOptions)
  | ({ action: "revert" } & RevertOptions)
  | SyncRequest
  | ({ action: "copy" | "rename"; from: string; to: string } & CopyOptions);

/** Only a dry run has `value`, `expire`, `lease`, `lock`, `valueType`, `previous` and `sourceIndex`. */
export interface PlanEntry extends Expiry, ChangeMarks {
  name: string;
  /** The wanted content. Missing: no value. */
  value?: Bytes;
  /** What the name has at the plan's moment. Missing: no value. */
  previous?: { value: Bytes; index: number } & Expiry & ValueMarks;
  /** The name that is copied or renamed to this one. */
  source?: string;
  sourceIndex?: number;
}

export interface PlannedChange extends PlanEntry {
  type: "created" | "updated" | "deleted";
  /** The new name, if this deletes the source of a rename. */
  target?: string;
}

export interface Skipped extends PlanEntry {
  /** Such as `unchanged`, `lock`, `lease` or `expired`. */
  reason: string;
  /** A phrase for people that follows the name, such as "is a lock". */
  detail: string;
}

export interface Plan {
  /** The index of the transaction, or the moment of a dry run. Missing: nothing had to be written. */
  index?: number;
  changes: PlannedChange[];
  skipped: Skipped[];
  /** Empty, except in a dry run. */
  conflicts: (Conflict & PlanEntry)[];
  /** The number of names that already have the wanted content. */
  unchanged: number;
  /** The index that a revert goes back to. */
  to?: number;
  /** The lists are incomplete. */
  truncated?: boolean;
  /** Only in a dry run: the error that applying the plan would get for rights, a quota or its size. */
  refusal?: CairnError;
}

/** One response. */
export interface PlanPage extends Plan {
  /** The `after` of the next request. */
  next?: string;
  /** These three are only for a request with `steps`. */
  steps?: string;
  needsSteps?: boolean;
  readOnly?: boolean;
}

/** Where a page of a dry run, or a step, begins. */
export interface Position {
  plannedAt?: number | undefined;
  to?: number | undefined;
  after?: string | undefined;
  /** The last name that the values of a sync cover. */
  until?: string | undefined;
  steps?: string | true | undefined;
}

interface WireEntry extends JsonBytes, JsonMarks {
  prev_value?: JsonBytes & Expiry & ValueMarks & { index: number };
  source_base64?: string;
  target_base64?: string;
  source_index?: number;
}

interface WirePlan extends Omit<Plan, "changes" | "skipped" | "conflicts" | "refusal"> {
  changes: WireEntry[];
  skipped?: WireEntry[];
  conflicts?: WireEntry[];
  next?: string;
  needs_steps?: boolean;
  read_only?: boolean;
  refusal?: Problem;
}

const base64Of = (name: string) => btoa(binaryOf(name));

function nameMember(member: string, name: string | undefined): object {
  return name === undefined || isText(name) ? { [member]: name } : { [`${member}_base64`]: base64Of(name) };
}

function encodeSetting(setting: SyncRequest["values"][number][1]): unknown {
  if (typeof setting === "bigint") return { value: String(setting), type: "other" };
  if (typeof setting !== "object") return setting;
  return "value" in setting ? { ...setting, value: undefined, ...encodeValue(setting.value) } : encodeValue(setting);
}

function syncMembers({ prefix, all, values, overwrite, prune, allowEmpty }: SyncRequest): object {
  const texts = values.filter(([name]) => isText(name)).map(([name, setting]) => [name, encodeSetting(setting)]);
  const others = values.filter(([name]) => !isText(name)).map(([name, setting]) => [base64Of(name), encodeSetting(setting)]);
  const folder = all ? { all } : { prefix };
  return { ...folder, values: Object.fromEntries(texts), values_base64: Object.fromEntries(others), overwrite, prune, allow_empty: allowEmpty };
}

function ownMembers(request: PlanRequest): object {
  if (request.action === "sync") return syncMembers(request);
  if (request.action === "undo") return { indexes: request.indexes };
  if (request.action !== "revert") return { from: request.from, to: request.to, overwrite: request.overwrite, prune: request.prune };
  const { prefix, name, all, to } = request;
  return { prefix, name, all, to: typeof to === "number" ? to : momentText(to) };
}

function bodyOf(request: PlanRequest): object {
  const { dryRun, names, plannedAt, skipConflicts, restoreTtls, comment } = request;
  const binary_names = names?.filter((name) => !isText(name)).map(base64Of);
  return {
    ...ownMembers(request),
    dry_run: dryRun,
    names: names?.filter(isText),
    names_base64: binary_names?.length ? binary_names : undefined,
    planned_at: plannedAt,
    skip_conflicts: skipConflicts,
    restore_ttls: restoreTtls,
    comment: comment || undefined,
  };
}

function entryOf<Entry extends PlanEntry>(wire: WireEntry): Entry {
  const { value, value_base64, prev_value, source_base64, target_base64, source_index, ...rest } = wire;
  const wanted = decodeValue({ value, value_base64 });
  return {
    ...withMarks(rest),
    ...(wanted !== null && { value: wanted }),
    ...(prev_value && { previous: { value: decodeValue(prev_value) ?? "", index: prev_value.index, ...attributesOf(prev_value) } }),
    ...(source_base64 !== undefined && { source: nameOf(atob(source_base64)) }),
    ...(target_base64 !== undefined && { target: nameOf(atob(target_base64)) }),
    ...(source_index !== undefined && { sourceIndex: source_index }),
  } as Entry;
}

export async function planPage(nodes: Nodes, request: PlanRequest, position: Position = {}): Promise<PlanPage> {
  const { action, dryRun, signal, timeout } = request;
  const { plannedAt = request.plannedAt, to, after, until, steps } = position;
  const paging = { ...(to !== undefined && { to }), ...nameMember("after", after), ...nameMember("until", until), steps };
  const sent = jsonRequest("POST", `/v1/${action}`, { ...bodyOf({ ...request, plannedAt }), ...paging });
  const response = await nodes.ask(sent, dryRun ? "harmless" : "keyed", { signal, timeout }, objectWith("changes"));
  const { changes, skipped = [], conflicts = [], needs_steps, read_only, refusal, ...rest } = response as WirePlan;
  return {
    ...rest,
    changes: changes.map(entryOf<PlannedChange>),
    skipped: skipped.map(entryOf<Skipped>),
    conflicts: conflicts.map(entryOf<Conflict & PlanEntry>),
    ...(needs_steps && { needsSteps: true }),
    ...(read_only && { readOnly: true }),
    ...(refusal && { refusal: errorOfProblem(refusal) }),
  };
}

export function joinedPlan(pages: readonly Plan[]): Plan {
  return {
    ...pages[0],
    changes: pages.flatMap(({ changes }) => changes),
    skipped: pages.flatMap(({ skipped }) => skipped),
    conflicts: pages.flatMap(({ conflicts }) => conflicts),
    unchanged: pages.reduce((sum, { unchanged }) => sum + unchanged, 0),
  };
}

/** Only a dry run can have several pages. They all show the same moment. */
export async function sendPlan(nodes: Nodes, request: PlanRequest): Promise<Plan> {
  const pages: Plan[] = [];
  let position: Position = {};
  while (true) {
    const { next, ...page } = await planPage(nodes, request, position);
    pages.push(page);
    if (next === undefined) return joinedPlan(pages);
    position = { plannedAt: page.index, to: page.to, after: next };
  }
}
