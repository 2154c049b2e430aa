// The requests of an undo or a revert: it reads what differs, and later writes what the preview showed.
import { isMissing } from "cairn-client/error";
import { namePath, withQuery, type Operation } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { cairn } from "../connection/connection";
import { session } from "../connection/session";
import { commonFolder } from "./timeline";
import { BatchWriter, changedText } from "../folders/batch_writer";
import { readCapacities, shortageOf } from "../folders/write_checks";
import { held_bytes_max, readCurrents, readLeases, type StoredValue } from "../folders/value_reads";
import { isUnlisted } from "../connection/lease_reads";
import { held_values_max, readChanges, type LogEntry } from "./reading";
import { deletedNames, footprintOfStep, hiddenRefusal, isOverride, isTemporaryChange, omissionOfChange, planOf, revertSteps, too_large, transactionsOf, undoSteps, type Plan, type Step } from "./restore_plan";

// With more names than this, one search of their folder covers them all.
const single_searches_max = 16;
const search_pages_max = 200;

/**
 * Returns the names that a client changed after the index `since`, ignoring locks created later.
 * Returns null if their folder has too many changes to search.
 */
async function readChangedSince(names: readonly string[], since: number, signal: AbortSignal): Promise<Set<string> | null> {
  const wanted = new Set(names);
  const changed = new Set<string>();
  let pages = 0;
  for (const prefix of names.length > single_searches_max ? [commonFolder(names.map((name) => ({ name })))] : names) {
    let after: string | undefined;
    do {
      if ((pages += 1) > search_pages_max) return null;
      const page = await readChanges({ prefix, since }, { limit: 1000, keys_only: "true", after }, signal);
      for (const change of page.changes) {
        const is_lock = isTemporaryChange(change) && (change.previous?.index ?? Infinity) > since;
        if (!change.expired && !is_lock && wanted.has(change.name)) changed.add(change.name);
      }
      after = page.next;
    } while (after !== undefined);
  }
  return changed;
}

/** Returns the folder's values at the index `at` (default: now), or null if they exceed the page's memory limit. */
async function readFolder(prefix: string, at: number | undefined, signal: AbortSignal): Promise<Map<string, StoredValue> | null> {
  const values = new Map<string, StoredValue>();
  let bytes = 0;
  for await (const value of cairn.list(prefix, { at, signal })) {
    values.set(value.name, value);
    bytes += value.name.length + value.value.length;
    if (values.size > held_values_max || bytes > held_bytes_max) return null;
  }
  return values;
}

async function completePlan(steps: Step[], signal: AbortSignal): Promise<Plan> {
  if (deletedNames(steps).some(isUnlisted)) {
    return { steps, refusal: "Your account can't check whether other values are tied to what this deletes. Open the value and delete it there." };
  }
  const plan = planOf(steps, await readLeases(deletedNames(steps), signal), session.get().session?.grants ?? null);
  if (plan.refusal) return plan;
  const batches = transactionsOf(plan.steps).map((batch) => batch.map(footprintOfStep));
  // The cluster itself refuses a single transaction as a whole.
  if (batches.length <= 1) return plan;
  const capacities = await readCapacities(batches.flat().reduce((sum, { new_bytes }) => sum + new_bytes, 0), signal);
  return { ...plan, refusal: shortageOf("This change", batches, capacities) };
}

export async function planUndo({ index, changes, hidden, is_whole }: LogEntry, signal: AbortSignal): Promise<Plan> {
  if (hidden > 0) return { steps: [], refusal: hiddenRefusal(hidden) };
  const names = changes.filter((change) => !omissionOfChange(change)).map(({ name }) => name);
  const currents = is_whole && (await readCurrents(names, signal));
  if (!currents) return too_large;
  // A missing value has no index that would show a later write.
  const missing = changes.filter((change) => (change.type === "deleted" || isOverride(change.previous, change)) && !omissionOfChange(change) && !currents.has(change.name));
  const deleted_again = await readChangedSince(missing.map(({ name }) => name), index, signal);
  return deleted_again ? completePlan(undoSteps(changes, currents, deleted_again), signal) : too_large;
}

async function readOverridden(past: Map<string, StoredValue>, currents: Map<string, StoredValue>, signal: AbortSignal): Promise<Set<string>> {
  const names = new Set<string>();
  for (const [name, before] of past) {
    if (!isOverride(before, currents.get(name))) continue;
    const path = withQuery(namePath("/v1/values/", name), { details: "true" });
    try {
      const { create_index } = (await cairn.request({ method: "GET", path }, { signal })) as { create_index: number };
      if (create_index <= before.index) names.add(name);
    } catch (error) {
      if (!isMissing(error)) throw error;
      currents.delete(name); // it has just expired
    }
  }
  return names;
}

export async function planRevert(prefix: string, index: number, signal: AbortSignal): Promise<Plan> {
  const past = await readFolder(prefix, index, signal);
  const currents = past && (await readFolder(prefix, undefined, signal));
  return past && currents ? completePlan(revertSteps(past, currents, await readOverridden(past, currents, signal)), signal) : too_large;
}

/**
 * Throws unless the values are as the preview showed them. The conditions of a transaction can't replace this: they cover
 * only its own part, and a value keeps its index when it gets a TTL or becomes a lease.
 */
export async function checkUnchanged(steps: readonly Step[], signal: AbortSignal): Promise<void> {
  const currents = await readCurrents(steps.map(({ name }) => name), signal);
  if (!currents) throw new Error("The values have grown since the preview.");
  const leases = await readLeases(deletedNames(steps), signal);
  const [first, ...others] = steps.filter(({ name, current }) => {
    const now = currents.get(name);
    return now?.index !== current?.index || (now?.expire !== undefined && current?.expire === undefined) || leases.has(name);
  });
  if (first) throw new Error(changedText(first.name, others.length));
}

function operationOf({ name, current, wanted }: Step): Operation {
  if (wanted === null) return { delete: { name, index: current?.index } };
  return { put: { name, value: wanted, ...(current ? { index: current.index } : { create: true }) } };
}

export function restoreWriter(stop: AbortSignal, onProgress: (written: number) => void): BatchWriter<Step> {
  return new BatchWriter({ operationOf, labelOf: ({ name }) => visibleName(name), advice: "use the command line", stop, onProgress });
}
