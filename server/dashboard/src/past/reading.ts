// Reads the history for the views.
import { changesPageOf, changesRequest, type ChangeFilter, type ChangesPage, type PastChange } from "cairn-client/changes";
import { cairn, connection } from "../connection/connection";
import type { Query } from "../connection/lease_reads";

/** The page holds no more than this of one write. The command line has no such limit. */
const held_values_max = 50_000;
const held_bytes_max = 32 << 20;

const change_overhead_bytes = 100;

/** Estimates the size of the response that had these changes. */
export function bytesOfChanges(changes: readonly PastChange[]): number {
  return changes.reduce((sum, { name, value, previous }) => sum + change_overhead_bytes + name.length + value.length + (previous?.value.length ?? 0), 0);
}

/** Without a quorum, reads take what the node in use has. */
export function usualConsistency(): "local" | undefined {
  return connection.get().cluster?.ready ? undefined : "local";
}

export async function readChanges(filter: ChangeFilter, more: Query, signal: AbortSignal): Promise<ChangesPage> {
  return changesPageOf(await cairn.request(changesRequest(filter, { consistency: usualConsistency(), ...more }), { signal }));
}

/** What one entry of the log has changed, in all folders that the token can read. */
export interface LogEntry {
  index: number;
  /** The changes have the order of their transaction. */
  changes: PastChange[];
  /** The number of changes that the token can't read. */
  hidden: number;
  /** False: it has more changes than the page holds. */
  is_whole: boolean;
}

export async function readEntry(index: number, signal: AbortSignal): Promise<LogEntry> {
  const changes: PastChange[] = [];
  let [hidden, bytes] = [0, 0];
  let after: string | undefined;
  do {
    const page = await readChanges({ since: index - 1, until: index }, { limit: 1000, after }, signal);
    changes.push(...page.changes);
    hidden = Math.max(hidden, page.hidden ?? 0);
    bytes += bytesOfChanges(page.changes);
    after = page.next;
  } while (after !== undefined && changes.length < held_values_max && bytes < held_bytes_max);
  return { index, changes: changes.reverse(), hidden, is_whole: after === undefined };
}
