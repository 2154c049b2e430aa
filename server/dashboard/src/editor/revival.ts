// Brings back an earlier version by the rule of the node's plans: never a lock, and with its expiry, lease and type.
import { hasStatus, isMissing } from "cairn-client/error";
import { sendPlan, type PlanRequest } from "cairn-client/plans";
import type { SetOptions } from "cairn-client/requests";
import { expiryOf, type Expiry, type Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { serverNow } from "../connection/clock";
import { cairn, currentNodes } from "../connection/connection";
import { isUnlisted, readPage } from "../connection/lease_reads";
import { namedVersions, type NamedVersion } from "./versions";

export const was_lock_text = "This value was a lock. Only the program that holds a lock can create it.";
export const expired_text = "Its time of expiry has passed, so this version can't be restored.";

/** A revert of one name, which writes only what its dry run has shown. */
export interface Revert {
  request: PlanRequest;
  expiry: Expiry;
  /** Of the version that it replaces. Missing: it creates the value. */
  index: number | undefined;
}

/** Returns why `version` can't replace `current`, as far as that needs no request; null: it may. */
export function restoreObstacle(version: NamedVersion, current: Value | null): string | null {
  if (version.lock) return was_lock_text;
  if (current?.lock) return "This value is a lock now, so no version can replace it.";
  return version.end?.expired ? expired_text : null;
}

/** Only at this index does a version have all its renewals. Right before it expires, it is in no list any more. */
function lastIndexOf({ index, end }: NamedVersion): number {
  return end && !end.expired ? end.index - 1 : index;
}

/** Versions have no TTL, so this reads the past. Null: the history no longer reaches back there. */
export async function readPast(version: NamedVersion): Promise<Value | "expired" | null> {
  try {
    return (await cairn.get(version.name, { at: lastIndexOf(version) })) ?? "expired";
  } catch (error) {
    if (hasStatus(error, 410)) return null;
    throw error;
  }
}

/** Returns the last version of a deleted value, if the history has it. */
export async function readLastVersion(name: string): Promise<NamedVersion | undefined> {
  try {
    const [deletion] = namedVersions(name, await cairn.history(name));
    return deletion?.value === null ? deletion.before : undefined;
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

/** Returns the options that give a write the expiry and lease of `past`; null: one of them has ended. */
export async function endingOptions({ expire, lease }: Expiry): Promise<SetOptions | null> {
  if (lease !== undefined && !(await leaseExists(lease))) return null;
  if (expire === undefined) return { lease };
  const left_ms = Math.ceil(Date.parse(expire) - serverNow());
  return left_ms > 0 ? { ttl: `${left_ms}ms`, lease } : null;
}

/** A token that can't read the lease can't tie anything to it, but the write says that better. */
export async function leaseExists(lease: string): Promise<boolean> {
  try {
    return (await cairn.get(lease)) !== null;
  } catch (error) {
    if (hasStatus(error, 403)) return true;
    throw error;
  }
}

/** A restore would give a lease another expiry, and so end the values that are tied to it. */
export async function refuseLease(name: string): Promise<void> {
  if (isUnlisted(name)) return;
  const { values } = await readPage({ prefix: name, only: "leases", limit: 1, keys_only: "true" });
  if (values[0]?.name === name) throw new Error(`Nothing was restored: ${visibleName(name)} is the lease of other values.`);
}

/** For a version of an earlier name, which no revert can reach. Null: its expiry is no longer known. */
export async function planPut(version: NamedVersion): Promise<SetOptions | null> {
  const past = await readPast(version);
  if (past === null) return null;
  const ending = past === "expired" ? null : await endingOptions(past);
  if (!ending) throw new Error("Its time of expiry has passed or its lease has ended, so this version can't be restored.");
  return { ...ending, type: version.type };
}

/** "changed": the value is no longer `current`. Null: the history no longer reaches back to the version. */
export async function planRevert(version: NamedVersion, current: Value | null): Promise<Revert | "changed" | null> {
  const { name } = version;
  const request = { action: "revert", name, to: lastIndexOf(version) } as const;
  const plan = await sendPlan(currentNodes(), { ...request, dryRun: true }).catch((error: unknown) => {
    if (hasStatus(error, 410)) return null;
    throw isMissing(error) ? new Error(expired_text, { cause: error }) : error;
  });
  if (!plan) return null;
  const [[change], [skipped]] = [plan.changes, plan.skipped];
  if (skipped?.reason === "unchanged") {
    if (skipped.previous?.index !== current?.index) return "changed";
    throw new Error(current ? "The value already has this content." : expired_text);
  }
  if (skipped) throw new Error(`Nothing was restored: ${visibleName(name)} ${skipped.detail}.`);
  if (!change || change.type === "deleted") throw new Error(expired_text);
  if (change.previous?.index !== current?.index) return "changed";
  return { request: { ...request, plannedAt: plan.index }, expiry: expiryOf(change), index: current?.index };
}

/** Returns the index of the write. */
export async function applyRevert({ request }: Revert, comment: string | undefined): Promise<number> {
  const { index, skipped } = await sendPlan(currentNodes(), { ...request, comment });
  if (index === undefined) throw new Error(`Nothing was restored: the value ${skipped[0]?.detail ?? "has changed"}.`);
  return index;
}
