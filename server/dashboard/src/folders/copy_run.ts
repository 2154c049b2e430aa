// The requests of a copy or a rename: it reads both sides, writes what the preview showed, and can take that back.
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { filterBy, openValue, place } from "../base/place";
import { problemText } from "../connection/api";
import { ageMs, serverNow } from "../connection/clock";
import { cairn, connection } from "../connection/connection";
import { mayBeApplied, withLeader } from "../connection/leader";
import { isUnlisted, readDetails } from "../connection/lease_reads";
import { session } from "../connection/session";
import { tell, tellFailure } from "../parts/toast";
import { BatchWriter, changedText } from "./batch_writer";
import { folderOf, hasSameExpiry, inverseOf, isOutlived, isWrite, joinedMoves, operationsOf, pairsOf, routeRefusal, transactionsOf } from "./copy_plan";
import type { Move, Pair, Route, Step } from "./copy_plan";
import { isSameValue, storedBytes } from "./import_plan";
import { recount } from "./usage";
import { held_bytes_max, readCurrents, readLeases, type StoredValue } from "./value_reads";
import { readCapacities, type Capacity } from "./write_checks";

const compared_values_max = 10_000;
/** How far the page's idea of the cluster's clock can be off, even on a slow connection. */
const clock_error_ms = 30_000;

export interface Comparison {
  route: Route;
  pairs: Pair[];
  capacities: Capacity[];
  at_ms: number;
}

async function readValues(names: string[], signal: AbortSignal): Promise<Map<string, StoredValue>> {
  const values = await readCurrents(names, signal);
  if (!values) throw new Error("The values have grown since the preview.");
  return values;
}

async function readFolder(prefix: string, signal: AbortSignal): Promise<Map<string, StoredValue>> {
  const values = new Map<string, StoredValue>();
  let bytes = 0;
  for await (const value of cairn.list(prefix, { signal })) {
    values.set(value.name, value);
    bytes += value.name.length + value.value.length;
    if (values.size > compared_values_max || bytes > held_bytes_max) {
      const limit = `${count(compared_values_max)} values or ${held_bytes_max >> 20} MiB`;
      throw new Error(`${visibleName(prefix)} has more than ${limit}. Take its folders one by one, or use cairn export and cairn import.`);
    }
  }
  return values;
}

const readListedLeases = (names: string[], signal: AbortSignal) => readLeases(names.filter((name) => !isUnlisted(name)), signal);

export async function compare(route: Route, signal: AbortSignal): Promise<Comparison> {
  const refusal = routeRefusal(route, session.get().session?.grants ?? null);
  if (refusal) throw new Error(refusal);
  const read = (name: string) => (route.is_folder ? readFolder(name, signal) : readValues([name], signal));
  const [sources, targets] = await Promise.all([read(route.source), read(route.target)]);
  if (sources.size === 0) throw new Error(`${visibleName(route.source)} ${route.is_folder ? "has no values" : "no longer exists"}.`);
  // A response with details has the clock that values expire by.
  const expiring = [...sources, ...targets].find(([name, { expire }]) => expire !== undefined && !isUnlisted(name));
  if (expiring) await readDetails(expiring[0], { keys_only: "true" }, signal);
  const leases = await readListedLeases([...new Set([...sources.keys(), ...targets.keys()])], signal);
  const pairs = pairsOf(route, sources, targets, leases, serverNow());
  const needed_bytes = pairs.reduce((sum, { target_name, source }) => sum + (source ? storedBytes(target_name, source.value) : 0), 0);
  return { route, pairs, capacities: await readCapacities(needed_bytes, signal), at_ms: serverNow() };
}

type ExpiryTest = (now: StoredValue, before: StoredValue) => boolean;

function expiresNear({ expire: one }: StoredValue, { expire: other }: StoredValue, tolerance_ms: number): boolean {
  return one === undefined || other === undefined ? one === other : Math.abs(Date.parse(one) - Date.parse(other)) <= tolerance_ms;
}

/** The conditions of a transaction miss this: a value keeps its index when it gets a TTL or becomes a lease. */
async function changedNames(moves: readonly Move[], isSameExpiry: ExpiryTest, signal: AbortSignal): Promise<string[]> {
  const steps = moves.flat();
  const currents = await readValues(steps.map(({ name }) => name), signal);
  const leases = await readListedLeases(steps.filter((step) => isWrite(step) && step.before).map(({ name }) => name), signal);
  const hasChanged = ({ name, before }: Step) => {
    const now = currents.get(name);
    return now && before ? now.index !== before.index || !isSameExpiry(now, before) || leases.has(name) : Boolean(now ?? before);
  };
  return moves.filter((move) => !isOutlived(move, serverNow())).flat().filter(hasChanged).map(({ name }) => name);
}

export const batchesOf = (moves: readonly Move[]) => transactionsOf(moves, connection.get().cluster?.max_value_bytes);

/** Shows the new name in place of the old one. */
export function follow({ source, target, is_folder }: Route): void {
  const { view, prefix, name } = place.get();
  if (view !== "values" && is_folder) return;
  if (is_folder && prefix.startsWith(source)) filterBy({ prefix: target + prefix.slice(source.length) });
  if (name === null || !(is_folder ? name.startsWith(source) : name === source)) return;
  if (view === "values" && !is_folder && !target.startsWith(prefix)) filterBy({ prefix: folderOf(target) });
  openValue(target + name.slice(source.length));
}

/** All that one dialog has written, also in several attempts. The history's undo can't replace this: it skips values with a TTL. */
export class Transfer {
  /** The moves that are written, each with the index of its transaction. */
  readonly written = new Map<Move, number>();
  /** The moves of a transaction that got no response. */
  unconfirmed: Move[] = [];
  /** Runs after an undo. */
  onUndone = () => {};
  private is_undoing = false;
  /** What the undo has written so far. */
  private back: Transfer | undefined;
  private began_ms: number | undefined;
  /** From the first write to the last confirmation. A retry can have delayed an expiry by this much. */
  private duration_ms = 0;

  constructor(private readonly isSameExpiry: ExpiryTest = hasSameExpiry) {}

  async write(batches: Move[][], stop: AbortSignal, onProgress: (written: number) => void): Promise<void> {
    this.began_ms ??= Date.now();
    let sent: Move[] = [];
    const check = async (moves: Move[]) => {
      const [first, ...others] = await changedNames(moves, this.isSameExpiry, stop);
      if (first !== undefined) throw new Error(changedText(first, others.length));
    };
    const writer = new BatchWriter<Move>({
      operationOf: (move) => (isOutlived(move, serverNow()) ? null : operationsOf(move, serverNow())),
      labelOf: ([step]) => visibleName(step?.name ?? ""),
      advice: "tick fewer values at a time",
      stop,
      onProgress,
      beforeBatch: async (batch) => {
        sent = [];
        if (batch !== batches[0]) await check(batch);
        sent = batch;
      },
      onWritten: (moves, index) => this.confirm(moves, index),
    });
    await check(batches.flat());
    await writer.write(batches).catch((error: unknown) => {
      if (mayBeApplied(error)) this.unconfirmed = sent.filter((move) => !this.written.has(move));
      throw error;
    });
  }

  private confirm(moves: readonly Move[], index: number): void {
    for (const move of moves) this.written.set(move, index);
    this.duration_ms = ageMs(this.began_ms ?? Date.now());
    // An earlier attempt at these names can no longer pass its conditions.
    const names = new Set(moves.flat().map(({ name }) => name));
    this.unconfirmed = this.unconfirmed.filter((move) => !move.some(({ name }) => names.has(name)));
  }

  /** Looks whether the transaction without a response was applied. If not, it stays unconfirmed, since it may still arrive. */
  async settle(signal: AbortSignal): Promise<void> {
    const moves = this.unconfirmed;
    const currents = await readValues(moves.flat().map(({ name }) => name), signal);
    const isApplied = ({ name, before, after }: Step) => {
      const now = currents.get(name);
      return after ? now !== undefined && now.index !== before?.index && isSameValue(now.value, after.value) : !now;
    };
    for (const move of moves.filter((each) => each.filter(isWrite).every(isApplied))) {
      this.confirm([move], currents.get(move.find(({ after }) => after)?.name ?? "")?.index ?? 0);
    }
  }

  /** Says `text`, and offers the undo. */
  tell(text: string): void {
    const indexes = [...new Set(this.written.values())];
    // Without an index, the message has no Undo.
    tell(text, indexes.length === 0 && this.unconfirmed.length > 0 ? [0] : indexes, () => void this.undo());
  }

  private async undo(): Promise<void> {
    if (this.is_undoing) return;
    this.is_undoing = true;
    const { signal } = new AbortController();
    const back = (this.back ??= new Transfer((now, before) => expiresNear(now, before, this.duration_ms + clock_error_ms)));
    try {
      tell("Undoing…");
      await withLeader(() => Promise.all([this.settle(signal), back.settle(signal)]));
      const undone = new Set([...back.written.keys()].flat().map(({ name }) => name));
      const all = joinedMoves(this.written).map(([move, index]) => inverseOf(move, index, serverNow()));
      const moves = all.filter((move) => move.some(({ name }) => !undone.has(name)));
      await back.write(batchesOf(moves), signal, (done) => tell(`Undoing… ${count(done)} of ${count(moves.length)}`));
      tell(back.written.size > 0 ? `Undid the changes of ${counted(back.written.size, "value")}.` : "There was nothing to undo.", []);
      this.onUndone();
    } catch (error) {
      const { size } = back.written;
      const state = size > 0 ? `Undid ${count(size)} of ${counted(this.written.size, "value")}; undo again for the rest.` : mayBeApplied(error) ? "" : "Nothing was undone.";
      const retry = size > 0 || mayBeApplied(error) ? () => void this.undo() : undefined;
      tellFailure(`${problemText(error).replace("since the preview.", "since. Undo never overwrites a newer change.")} ${state}`, retry);
    }
    this.is_undoing = false;
    recount();
  }
}
