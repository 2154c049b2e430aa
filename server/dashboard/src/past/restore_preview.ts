// Reads the node's plan for an undo or a revert, without the names that have a conflict.
import { isMissing } from "cairn-client/error";
import type { PlanRequest } from "cairn-client/plans";
import { mayRead } from "../connection/rights";
import { session } from "../connection/session";
import { commonFolder } from "../base/name_lists";
import { check_timeout, leftBehindText } from "../folders/left_behind";
import { forecast } from "../folders/node_plan";
import { readPreview, type Preview } from "../folders/plan_preview";
import type { Done } from "../parts/last_change";
import { readChanges } from "./reading";

/** How far the page's idea of the cluster's clock can be off. */
const clock_error_ms = 3000;

export type RestoreRequest = PlanRequest & { action: "undo" | "revert" };

export interface Restore {
  /** Missing: there is nothing to plan. */
  request?: RestoreRequest;
  /** Null: there is none, and `refusal` says why. */
  preview: Preview | null;
  /** Why it can't be written; empty: it can. */
  refusal: string;
  /** The plan is too large for the dashboard. */
  needs_command?: boolean;
  /** It needs no further click if it is one transaction and leaves nothing out. */
  is_confirmed?: boolean;
  /** What the person must check before the write. */
  caution?: string;
}

/** The changes are those that the node makes if it skips the conflicts. That also skips the other half of a move. */
async function readWithoutConflicts(request: PlanRequest, signal: AbortSignal): Promise<Preview | null> {
  const whole = await readPreview(request, signal);
  if (!whole || whole.conflicts.length === 0) return whole;
  const rest = await readPreview({ ...whole.request, skipConflicts: true }, signal);
  if (!rest) return null;
  // Only the first plan says which writes are in the way.
  const in_conflict = new Set(whole.conflicts.map(({ name }) => name));
  const isOther = ({ name }: { name: string }) => !in_conflict.has(name);
  const conflicts = [...whole.conflicts, ...rest.conflicts.filter(isOther)];
  // The node doesn't skip the only copy of a value, so the request has to name the others.
  const needs_names = rest.conflicts.length > 0 && rest.changes.length > 0;
  const others = needs_names ? await forecast({ ...rest.request, names: [...rest.names] }, signal) : undefined;
  return { ...rest, ...others, conflicts, skipped: rest.skipped.filter(isOther) };
}

export async function readRestore(request: RestoreRequest, signal: AbortSignal): Promise<Restore> {
  const preview = await readWithoutConflicts(request, signal);
  if (!preview) return { request, preview, refusal: "This is too much for the dashboard. Use the command line:", needs_command: true };
  return { request: { ...request, names: preview.request.names }, preview, refusal: preview.refusal?.message ?? "" };
}

/** The revert that overwrites the conflicts of an undo, and changes no name that the undone writes didn't change. */
export function revertInstead({ request, changes, conflicts, skipped }: Preview): RestoreRequest | undefined {
  if (request.action !== "undo" || conflicts.length === 0) return undefined;
  const names = [...conflicts, ...changes, ...skipped.filter(({ reason }) => reason === "conflict")].map(({ name }) => name);
  const prefix = commonFolder(names);
  // The node reverts within one folder, all of which the token must be able to read.
  if (!mayRead(session.get().session?.grants ?? null, prefix)) return undefined;
  return { action: "revert", to: Math.min(...request.indexes.map(Number)) - 1, names, ...(prefix ? { prefix } : { all: true }) };
}

/** Says which values of a folder still differ after its revert. */
export async function unrevertedText({ request }: Preview): Promise<string> {
  if (request.action !== "revert" || request.names) return "";
  return leftBehindText("written", async () => {
    try {
      return [...(await forecast({ ...request, plannedAt: undefined, timeout: check_timeout }, new AbortController().signal)).names];
    } catch (error) {
      // The folder had no values then, and has none now.
      if (isMissing(error)) return [];
      throw error;
    }
  });
}

async function firstChangeAt(index: number, signal: AbortSignal) {
  return (await readChanges({ since: index - 1, until: index }, { limit: 1, keys_only: "true" }, signal)).changes[0];
}

/** A store that was created again before a reload gives the same indexes to later writes. */
async function isOwnWrite(index: number, made_ms: number, signal: AbortSignal): Promise<boolean> {
  const change = await firstChangeAt(index, signal);
  return change !== undefined && Date.parse(change.time) <= made_ms + clock_error_ms;
}

async function foundText(index: number, signal: AbortSignal): Promise<string> {
  const author = (await firstChangeAt(index, signal))?.by || "an unnamed client";
  return `Your write got no response. The write at index ${index} by ${author} matches it. Check that it is yours before you undo it.`;
}

export async function readOwnUndo(change: Done, signal: AbortSignal): Promise<Restore> {
  const indexes = (await change.settle?.(signal)) ?? change.indexes;
  const [first] = indexes;
  if (first === undefined) return { preview: null, refusal: "The change was not applied, so there is nothing to undo." };
  const restore = await readRestore({ action: "undo", indexes }, signal);
  const found = indexes.find((index) => !change.indexes.includes(index)) ?? change.found;
  if (found !== undefined) return { ...restore, caution: await foundText(found, signal) };
  return { ...restore, is_confirmed: change.made_ms === undefined || (await isOwnWrite(first, change.made_ms, signal)) };
}
