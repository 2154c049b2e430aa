// Deletes values on the condition that they are still what the person has seen.
import { hasStatus } from "cairn-client/error";
import type { Operation } from "cairn-client/requests";
import { cairn } from "../connection/connection";
import { readPage } from "../connection/lease_reads";
import { operationsMax } from "../connection/write_limits";
import { namesText } from "../base/name_lists";
import { NeedsSteps, type WriteLog, type WriteOptions } from "./write_log";

/** A value as the list showed it. */
export interface Seen {
  name: string;
  index: number;
}

const page_max = 1000;

interface DeleteOptions extends WriteOptions {
  /** The person has chosen to delete the values even if they have changed. */
  is_forced?: boolean;
}

export function deletionsOf(values: readonly Seen[], is_forced = false): Operation[] {
  return values.map(({ name, index }) => ({ delete: is_forced ? { name } : { name, index } }));
}

export class Changed extends Error {
  readonly names: string[];

  constructor(values: readonly { name: string }[]) {
    const names = values.map(({ name }) => name);
    super(`${namesText(names)} ${names.length > 1 ? "have" : "has"} changed meanwhile.`);
    this.names = names;
  }
}

/** In one transaction, without the values that are gone. */
async function deleteTogether(log: WriteLog, values: readonly Seen[], { comment, is_forced = false }: DeleteOptions): Promise<void> {
  for (let left = values; left.length > 0; ) {
    const changes = left.map(({ name }) => ({ name, type: "deleted" as const }));
    const since = left.reduce((newest, { index }) => Math.max(newest, index), 0);
    const request = async () => ({ changes, index: (await cairn.txn(deletionsOf(left, is_forced), { comment, prevValues: false })).index });
    try {
      // A forced deletion passes over the values that are gone, so it may make only some of its changes.
      await log.send({ changes, is_step: is_forced, is_forced, comment, since }, request);
      return;
    } catch (error) {
      if (!hasStatus(error, 412) || !error.failed?.length) throw error;
      const changed = error.failed.filter(({ currentIndex }) => currentIndex);
      if (changed.length > 0) throw new Changed(changed);
      const gone = new Set(error.failed.map(({ operation }) => operation));
      left = left.filter((_, i) => !gone.has(i));
    }
  }
}

/** In one transaction if the node takes that. */
export async function deleteValues(log: WriteLog, values: readonly Seen[], options: DeleteOptions): Promise<void> {
  options.stop.throwIfAborted();
  try {
    await deleteTogether(log, values, options);
  } catch (error) {
    // 409: too many values are tied to these. One lease alone never has too many.
    if (!hasStatus(error, 409, 413) || error.outcome === "unknown" || values.length === 1) throw error;
    if (!options.in_steps) throw new NeedsSteps(error);
    await deleteValues(log, values.slice(0, values.length >> 1), options);
    await deleteValues(log, values.slice(values.length >> 1), options);
  }
}

export interface FolderCount {
  values: number;
  bytes: number;
  /** The count has every value that was written up to this index. */
  index: number;
}

export async function countFolder(prefix: string, signal: AbortSignal): Promise<FolderCount> {
  const first = await readPage({ prefix, keys_only: "true", limit: 1 }, signal);
  return { ...(await cairn.usage(prefix, { signal })), index: first.index ?? first.values[0]?.index ?? 0 };
}

/** Unless forced, it stops at a value that is newer than the count. It holds only the names of one transaction at a time. */
export async function deleteFolder(log: WriteLog, prefix: string, counted: FolderCount, options: DeleteOptions): Promise<void> {
  let after: string | undefined;
  do {
    const values: Seen[] = [];
    const values_max = options.in_steps ? operationsMax() : Infinity;
    do {
      const page = await readPage({ prefix, keys_only: "true", limit: Math.min(page_max, values_max - values.length), after }, options.stop);
      const newer = page.values.filter(({ index }) => index > counted.index);
      if (newer.length > 0 && !options.is_forced) throw new Changed(newer);
      values.push(...page.values);
      after = page.next;
    } while (after !== undefined && values.length < values_max);
    await deleteValues(log, values, options);
  } while (after !== undefined);
}
