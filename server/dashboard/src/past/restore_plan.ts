// What an undo or a revert would write, what it leaves out, and why it can't be done. Pure.
import type { PastChange } from "cairn-client/changes";
import type { Bytes, Expiry } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { mayWrite, type Grants } from "../connection/rights";
import { isEtcdLease, isSameValue, storedBytes } from "../folders/import_plan";
import { orderedBatches, type Footprint } from "../folders/transactions";
import type { StoredValue } from "../folders/value_reads";

/** The change that restores one value. */
export interface Step {
  name: string;
  /** Null: there is no value now. */
  current: StoredValue | null;
  /** Null: there was no value. */
  wanted: Bytes | null;
  /** Why this step is skipped; empty if it is written. */
  omission: string;
  /** The value changed again after the write that is being undone. */
  is_newer?: boolean;
}

export interface Plan {
  steps: Step[];
  /** Why the plan is refused; empty if it can run. */
  refusal: string;
  /** The plan is too large for the dashboard, and needs the command line. */
  needs_command?: boolean;
}

/** One deletion of a folder can remove this many values. Restoring them takes at least 79 transactions. */
const steps_max = 10_000;

export const too_large: Plan = { steps: [], refusal: "This is too much for the dashboard. Use the command line:", needs_command: true };

export const isWritten = ({ omission }: Step) => omission === "";

/** Locks, leases and other expiring values belong to running programs, so a restore skips them. */
function omissionOf(name: string, before: Expiry | null, now: Expiry | null): string {
  if (isEtcdLease(name)) return "an etcd lease";
  if (now?.lease !== undefined) return "tied to a lease";
  if (now?.expire !== undefined) return "has a TTL";
  if (before?.lease !== undefined) return "was tied to a lease";
  return before?.expire !== undefined ? "had a TTL" : "";
}

function isSame(one: Bytes | null, other: Bytes | null): boolean {
  return other === null ? one === null : isSameValue(one, other);
}

function isRestored({ current, wanted }: Step): boolean {
  return isSame(current?.value ?? null, wanted) && current?.expire === undefined;
}

const ends = (value?: Expiry | null) => value?.expire !== undefined || value?.lease !== undefined;

/** A lock is created with its TTL. A TTL on a value that was permanent is an override, unless it was deleted in between. */
export function isOverride(before: Expiry | null | undefined, now: Expiry | null | undefined): boolean {
  return Boolean(before) && !ends(before) && now?.expire !== undefined && now.lease === undefined;
}

/** Whether the change only creates, renews or ends a temporary value, such as a lock. */
export function isTemporaryChange(change: PastChange): boolean {
  return (change.type === "deleted" || ends(change)) && (change.type === "created" || ends(change.previous));
}

/** Returns why this change can't be undone, whatever the current value is; empty if there is no such reason. */
export function omissionOfChange(change: PastChange): string {
  return change.expired ? "expired" : omissionOf(change.name, change.previous ?? null, change.type === "deleted" || change.expiryChanged || isOverride(change.previous, change) ? null : change);
}

/**
 * `currents` has the present values of the names for which omissionOfChange() is empty. `deleted_again` has those that are
 * missing now, and that a client has written or deleted since.
 */
export function undoSteps(changes: readonly PastChange[], currents: ReadonlyMap<string, StoredValue>, deleted_again: ReadonlySet<string>): Step[] {
  return changes.flatMap((change): Step[] => {
    const { name, type, previous } = change;
    const wanted = previous?.value ?? null;
    const written = type === "deleted" ? null : change;
    const omission = omissionOfChange(change);
    if (omission) return [{ name, current: written, wanted, omission }];
    const current = currents.get(name) ?? null;
    if (change.expiryChanged || isOverride(previous, change)) {
      // The value also comes back if this TTL has ended it.
      return [{ name, current, wanted, omission: "", is_newer: current ? current.index !== (change.valueIndex ?? change.index) : deleted_again.has(name) }];
    }
    if (isSame(written?.value ?? null, wanted)) return [];
    if (current?.index !== written?.index || deleted_again.has(name)) return [{ name, current, wanted, omission: "", is_newer: true }];
    // A value can get a TTL later and keep its index.
    return [{ name, current, wanted, omission: omissionOf(name, null, current) }];
  });
}

/** Both maps have all values of the folder. `overridden` has the names with an override. */
export function revertSteps(past: ReadonlyMap<string, StoredValue>, currents: ReadonlyMap<string, StoredValue>, overridden?: ReadonlySet<string>): Step[] {
  return [...new Set([...past.keys(), ...currents.keys()])].sort().flatMap((name) => {
    const [before, current] = [past.get(name) ?? null, currents.get(name) ?? null];
    // The same index means that the value is unchanged except perhaps for a new TTL, which the revert removes.
    const omission = omissionOf(name, before, overridden?.has(name) || (!ends(before) && current?.index === before?.index) ? null : current);
    const step = { name, current, wanted: before?.value ?? null, omission };
    return isSame(current?.value ?? null, step.wanted) && ends(before) === ends(current) ? [] : [step];
  });
}

export function deletedNames(steps: readonly Step[]): string[] {
  return steps.filter((step) => isWritten(step) && step.current && step.wanted === null).map(({ name }) => name);
}

function namesText([first, ...others]: readonly Step[]): string {
  return `${visibleName(first?.name ?? "")}${others.length > 0 ? ` and ${count(others.length)} more` : ""}`;
}

/** `leases` are those of deletedNames() that other values are tied to. Deleting one would delete these, too. */
export function planOf(found: readonly Step[], leases: ReadonlySet<string>, grants: Grants): Plan {
  const steps = found.map((step) => (leases.has(step.name) && !step.is_newer ? { ...step, omission: "other values are tied to it" } : step));
  const written = steps.filter(isWritten);
  const newer = written.filter((step) => step.is_newer);
  const barred = written.filter(({ name }) => !mayWrite(grants, name));
  if (newer.length > 0 && written.every(isRestored)) return { steps: [], refusal: "These values are already what they were before this write." };
  if (newer.length > 0) {
    const changed = `${namesText(newer)} ${newer.length > 1 ? "have" : "has"} changed since.`;
    return { steps, refusal: `${changed} Undo never overwrites a newer change. To do that, view the folder before this write and revert it.` };
  }
  if (barred.length > 0) return { steps, refusal: `Your token can't change ${namesText(barred)}.` };
  return written.length > steps_max ? { ...too_large, steps } : { steps, refusal: "" };
}

export function hiddenRefusal(hidden: number): string {
  return `This write also changed ${counted(hidden, "value")} that your token can't read, so you can't undo it.`;
}

export function footprintOfStep({ name, current, wanted }: Step): Footprint {
  return { name, old_bytes: current ? storedBytes(name, current.value) : 0, new_bytes: wanted === null ? 0 : storedBytes(name, wanted) };
}

export const transactionsOf = (steps: readonly Step[]) => orderedBatches(steps.filter(isWritten), footprintOfStep);
