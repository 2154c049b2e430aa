// What a copy or a rename would do: how the source differs from the target, and the transactions. Pure.
import { transactionRequest, type Operation } from "cairn-client/requests";
import { toBytes } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { mayRead, mayReadName, mayWrite, type Grants } from "../connection/rights";
import { hasSameEnding, isEtcdLease, isSameValue, name_bytes_max, nameBytes, storedBytes } from "./import_plan";
import { ttl_max_ms } from "./import_reader";
import { orderedBatches, type Footprint } from "./transactions";
import type { StoredValue } from "./value_reads";

/** The store doesn't mark locks. They have short TTLs, which their holders renew. */
export const lock_ttl_ms = 5 * 60_000;
/** With such a name, any TTL suggests a lock. */
const lock_name = /(^|[/._:-])(locks?|leaders?|elections?|mutex)([/:]|$)/i;

export interface Route {
  /** Two names, or two folders with their slashes. */
  source: string;
  target: string;
  is_folder: boolean;
  is_rename: boolean;
}

/** A value of the source and its counterpart in the target. At least one of them exists. */
export interface Pair {
  source_name: string;
  target_name: string;
  source: StoredValue | null;
  target: StoredValue | null;
  kind: "changed" | "new" | "extra" | "equal" | "skipped";
  /** Why it is skipped. */
  reason?: string;
}

/** Requires that a name still has `before`, and gives it `after`. Null is no value; without `after`, it only checks. */
export interface Step {
  name: string;
  before: StoredValue | null;
  after?: StoredValue | null;
}

/** Steps that must be in the same transaction. */
export type Move = Step[];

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

/** Why the two can't even be compared; empty: they can. */
export function routeRefusal({ source, target, is_folder }: Route, grants: Grants): string {
  if (target === source) return `The target is the same as the source. Enter another ${is_folder ? "folder" : "name"}.`;
  if (is_folder && target.startsWith(source)) return `${visibleName(target)} is inside ${visibleName(source)}. Choose a folder outside it.`;
  if (nameBytes(target) > name_bytes_max) return `The target has ${count(nameBytes(target))} bytes; the limit is ${count(name_bytes_max)}.`;
  const unread = [source, target].find((name) => !(is_folder ? mayRead : mayReadName)(grants, name));
  return unread === undefined ? "" : `You have no right to read ${visibleName(unread)}, so it can't be compared.`;
}

const endOf = (held: StoredValue | null | undefined) => (held?.expire === undefined ? Infinity : Date.parse(held.expire));

export function hasSameExpiry(one: StoredValue, other: StoredValue): boolean {
  return hasSameEnding({ lease: one.lease, expire_ms: one.expire === undefined ? undefined : endOf(one) }, other);
}

function reasonToSkip(name: string, held: StoredValue | null, leases: ReadonlySet<string>, now_ms: number): string {
  if (isEtcdLease(name)) return "is an etcd lease";
  if (held?.lease !== undefined) return `is tied to the lease ${visibleName(held.lease)}`;
  if (leases.has(name)) return "is a lease of other values";
  if (held?.expire !== undefined && lock_name.test(name)) return "has a TTL and the name of a lock";
  return endOf(held) <= now_ms + lock_ttl_ms ? "has a short TTL, like a lock" : "";
}

type Values = ReadonlyMap<string, StoredValue>;

/** `leases` are the names that other values are tied to. */
export function pairsOf(route: Route, sources: Values, targets: Values, leases: ReadonlySet<string>, now_ms: number): Pair[] {
  const own = [...sources.keys()].map((name) => name.slice(route.source.length));
  // A folder that moves up is part of its target, but isn't "only there".
  const others = [...targets.keys()].filter((name) => !sources.has(name)).map((name) => name.slice(route.target.length));
  return [...new Set([...own, ...others])].sort().map((rest): Pair => {
    const [source_name, target_name] = [route.source + rest, route.target + rest];
    const [source, target] = [sources.get(source_name) ?? null, targets.get(target_name) ?? null];
    const pair = { source_name, target_name, source, target };
    const of_source = source && reasonToSkip(source_name, source, leases, now_ms);
    const of_target = reasonToSkip(target_name, target, leases, now_ms);
    if (of_source || of_target) return { ...pair, kind: "skipped", reason: of_source ? `the source ${of_source}` : `the target ${of_target}` };
    if (!source || !target) return { ...pair, kind: source ? "new" : "extra" };
    return { ...pair, kind: isSameValue(source.value, target.value) && hasSameExpiry(source, target) ? "equal" : "changed" };
  });
}

export const canTick = ({ kind }: Pair, is_rename: boolean) => kind !== "skipped" && (kind !== "equal" || is_rename);

export const startsTicked = (pair: Pair, is_rename: boolean) => canTick(pair, is_rename) && pair.kind !== "extra";

export function moveOf({ source_name, target_name, source, target, kind }: Pair, is_rename: boolean): Move {
  return [
    { name: target_name, before: target, after: kind === "equal" ? undefined : source },
    { name: source_name, before: source, after: is_rename && source ? null : undefined },
  ];
}

export const isWrite = ({ after }: Step) => after !== undefined;

export function namesText([first = "", ...others]: readonly string[]): string {
  return `${visibleName(first)}${others.length > 0 ? ` and ${count(others.length)} more` : ""}`;
}

/** Why the ticked pairs can't be applied; empty: they can. */
export function planRefusal(route: Route, ticked: readonly Pair[], grants: Grants): string {
  const inside = ticked.filter(({ target_name }) => route.is_folder && target_name.startsWith(route.source));
  if (inside.length > 0) {
    return `${namesText(inside.map(({ source_name }) => source_name))} would land inside ${visibleName(route.source)} again. Untick that, or go through another folder.`;
  }
  const long = ticked.map(({ target_name }) => target_name).find((name) => nameBytes(name) > name_bytes_max);
  if (long) return `A new name would have ${count(nameBytes(long))} bytes; the limit is ${count(name_bytes_max)}.`;
  const written = ticked.flatMap((pair) => moveOf(pair, route.is_rename)).filter(isWrite);
  const barred = written.filter(({ name }) => !mayWrite(grants, name));
  if (barred.length > 0) return `You have no right to change ${namesText(barred.map(({ name }) => name))}. You can still compare.`;
  const unlisted = written.filter(({ name, before }) => before && !mayRead(grants, name));
  return unlisted.length > 0 ? `Your account can't check whether other values are tied to ${namesText(unlisted.map(({ name }) => name))}.` : "";
}

/** The value that it would copy or move has expired. */
export const isOutlived = (move: Move, now_ms: number) => move.some(({ after }) => endOf(after) <= now_ms);

/** The API takes no absolute expiry, so a put gets the time that is left at `now_ms`. */
export function operationsOf(move: Move, now_ms: number): Operation[] {
  // JSON's escapes can make one text fill a request. In base64, two values always fit.
  const has_two_values = move.filter(({ after }) => after).length > 1;
  return move.map(({ name, before, after }): Operation => {
    if (after === undefined) return { check: { name, index: before?.index ?? 0 } };
    if (after === null) return { delete: { name, index: before?.index } };
    const ttl = after.expire === undefined ? undefined : `${Math.min(Math.max(1, Math.ceil(endOf(after) - now_ms)), ttl_max_ms)}ms`;
    return { put: { name, value: has_two_values ? toBytes(after.value) : after.value, ttl, ...(before ? { index: before.index } : { create: true }) } };
  });
}

/** What takes back a move that was written at `index`. A value that has expired by `now_ms` stays gone. */
export function inverseOf(move: Move, index: number, now_ms: number): Move {
  const alive = (held: StoredValue | null | undefined) => (held && endOf(held) > now_ms ? held : null);
  const steps = move.filter(isWrite).map(({ name, before, after }) => ({ name, before: alive(after && { ...after, index }), after: alive(before) }));
  return steps.filter(({ before, after }) => before || after);
}

/** Joins the copies to one name, if a later attempt wrote it again and nobody else did in between. Each move has its index. */
export function joinedMoves(written: ReadonlyMap<Move, number>): [Move, number][] {
  const joined: [Move, number][] = [];
  const latest = new Map<string, { position: number; step: Step; index: number }>();
  for (const [move, index] of written) {
    const [step, ...others] = move.filter(isWrite);
    if (!step || others.length > 0) {
      joined.push([move, index]);
      continue;
    }
    const earlier = latest.get(step.name);
    const follows = earlier && step.before?.index === (earlier.step.after ? earlier.index : undefined);
    const whole = follows ? { position: earlier.position, step: { ...step, before: earlier.step.before }, index } : { position: joined.length, step, index };
    latest.set(step.name, whole);
    joined[whole.position] = [[whole.step], index];
  }
  return joined;
}

const bytesOf = (name: string, held: StoredValue | null | undefined) => (held ? storedBytes(name, held.value) : 0);

export function footprintsOf(move: Move): Footprint[] {
  return move.filter(isWrite).map(({ name, before, after }) => ({ name, old_bytes: bytesOf(name, before), new_bytes: bytesOf(name, after), expire_ms: endOf(after) }));
}

// Each tick plans the transactions again, and encoding all values takes long.
const known_footprints = new WeakMap<Move, Footprint>();

function footprintOfMove(move: Move): Footprint {
  let footprint = known_footprints.get(move);
  if (!footprint) {
    const parts = footprintsOf(move);
    const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0);
    const sent = new Blob([transactionRequest(operationsOf(move, 0)).body as string]).size;
    const returned = sum(move.map(({ name, before, after }) => (after ? bytesOf(name, before) : 0)));
    const sizes = { old_bytes: sum(parts.map(({ old_bytes }) => old_bytes)), new_bytes: sum(parts.map(({ new_bytes }) => new_bytes)) };
    footprint = { name: move[0]?.name ?? "", ...sizes, load: { operations: move.length, sent, returned } };
    known_footprints.set(move, footprint);
  }
  return footprint;
}

/** A node takes a body of six times --max-value-bytes and 64 KiB. Like the command line, this sends at most 6 MiB. */
export function transactionsOf(moves: readonly Move[], max_value_bytes = 1 << 20): Move[][] {
  return orderedBatches(moves, footprintOfMove, Math.min(6 << 20, 6 * max_value_bytes + (64 << 10)));
}
