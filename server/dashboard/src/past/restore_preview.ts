// Reads the node's plan for an undo or a revert, and says whether rights or quotas would keep it from being written.
import type { PlanRequest } from "cairn-client/plans";
import { mayWrite } from "../connection/rights";
import { credentialWord, session } from "../connection/session";
import { batchesOf, changesOf, footprintsOf, namesText, readPreview, restoreChoicesOf, type Choice, type Preview } from "../folders/node_plan";
import { readCapacities, shortageOf } from "../folders/write_checks";
import type { Done } from "../parts/last_change";
import { readChanges } from "./reading";

/** How far the page's idea of the cluster's clock can be off. */
const clock_error_ms = 3000;

export interface Restore {
  /** Null: there is none, and `refusal` says why. */
  preview: Preview | null;
  choices: Choice[];
  /** Why it can't be written; empty: it can. */
  refusal: string;
  /** The plan is too large for the dashboard. */
  needs_command?: boolean;
  /** It needs no further click if it is one transaction and leaves nothing out. */
  is_confirmed?: boolean;
}

async function refusalOf(choices: readonly Choice[], signal: AbortSignal): Promise<string> {
  const grants = session.get().session?.grants ?? null;
  const barred = changesOf(choices).map(({ name }) => name).filter((name) => !mayWrite(grants, name));
  if (barred.length > 0) return `Your ${credentialWord()} can't change ${namesText(barred)}.`;
  // The undo of a quick edit doesn't wait for a forecast.
  if (choices.length <= 1) return "";
  const batches = batchesOf(choices, false).map((batch) => batch.flatMap(footprintsOf));
  const capacities = await readCapacities(batches.flat().reduce((sum, { new_bytes }) => sum + new_bytes, 0), signal);
  return shortageOf("This change", batches, capacities);
}

/** The changes are those that the node makes if it skips the conflicts. That also skips the other half of a move. */
async function readWithoutConflicts(request: PlanRequest, signal: AbortSignal): Promise<Preview | null> {
  const whole = await readPreview(request, signal);
  if (!whole || whole.conflicts.length === 0) return whole;
  const rest = await readPreview({ ...whole.request, skipConflicts: true, plannedAt: whole.index }, signal);
  if (!rest) return null;
  // Only the first plan says which writes are in the way.
  const in_conflict = new Set(whole.conflicts.map(({ name }) => name));
  const isOther = ({ name }: { name: string }) => !in_conflict.has(name);
  const conflicts = [...whole.conflicts, ...rest.conflicts.filter(isOther)];
  return { ...rest, conflicts, skipped: rest.skipped.filter(isOther), request: { ...whole.request, skipConflicts: true } };
}

export async function readRestore(request: PlanRequest, signal: AbortSignal): Promise<Restore> {
  const preview = await readWithoutConflicts(request, signal);
  if (!preview) return { preview, choices: [], refusal: "This is too much for the dashboard. Use the command line:", needs_command: true };
  const choices = restoreChoicesOf(preview);
  return { preview, choices, refusal: await refusalOf(choices, signal) };
}

/** A store that was created again before a reload gives the same indexes to later writes. */
async function isOwnWrite(index: number, made_ms: number, signal: AbortSignal): Promise<boolean> {
  const [change] = (await readChanges({ since: index - 1, until: index }, { limit: 1, keys_only: "true" }, signal)).changes;
  return change !== undefined && Date.parse(change.time) <= made_ms + clock_error_ms;
}

export async function readOwnUndo(change: Done, signal: AbortSignal): Promise<Restore> {
  const indexes = (await change.settle?.(signal)) ?? change.indexes;
  const [first] = indexes;
  if (first === undefined) return { preview: null, choices: [], refusal: "The change was not applied, so there is nothing to undo." };
  const restore = await readRestore({ action: "undo", indexes }, signal);
  return { ...restore, is_confirmed: change.made_ms === undefined || (await isOwnWrite(first, change.made_ms, signal)) };
}
