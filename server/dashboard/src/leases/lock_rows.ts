// What the Locks view says about a value. The store knows only TTLs and ties; etcd's leases and locks show in names. Pure.
import { binaryOf } from "cairn-client/names";
import { decodeValue } from "cairn-client/values";
import { previewOf } from "../base/preview";
import type { Listed } from "./reading";

export interface LockRow extends Omit<Listed, "value" | "value_base64"> {
  /** The beginning of the value; undefined: it wasn't read. */
  text?: string;
  /** It has ended, and only keeps its place while the list holds still. */
  is_gone?: boolean;
}

export function lockRowOf({ value, value_base64, ...rest }: Listed): LockRow {
  const content = decodeValue({ value, value_base64 });
  return { ...rest, text: content === null ? undefined : previewOf(content) };
}

/** In hexadecimal, as etcd's clients write it; null: it isn't the name of one of their leases. */
export function etcdLeaseId(name: string | undefined): string | null {
  return /^\.etcd-leases\/(?=[0-9a-f]{16}$)0*(.+)$/.exec(name ?? "")?.[1] ?? null;
}

/** etcd's locks and elections have a key PREFIX/LEASE_ID for each contender. That prefix with its slash, or null. */
export function etcdQueueOf({ name, lease }: Pick<LockRow, "name" | "lease">): string | null {
  const id = etcdLeaseId(lease);
  return id !== null && name.endsWith(`/${id}`) ? name.slice(0, -id.length) : null;
}

/** The contenders for that prefix in their order. The first holds the lock. */
export function contenders<Row extends Listed | LockRow>(rows: readonly Row[], queue: string): Row[] {
  return rows.filter((row) => etcdQueueOf(row) === queue).sort((a, b) => (a.create_index ?? 0) - (b.create_index ?? 0));
}

/** By prefix, the contender that holds it. */
export function etcdHolders(rows: readonly LockRow[]): Map<string, LockRow> {
  const holders = new Map<string, LockRow>();
  for (const row of rows) {
    const queue = etcdQueueOf(row);
    if (queue === null || row.is_gone) continue;
    if ((row.create_index ?? 0) < (holders.get(queue)?.create_index ?? Infinity)) holders.set(queue, row);
  }
  return holders;
}

export function holderText({ name, text = "" }: LockRow): string {
  return etcdLeaseId(name) !== null && /^\d+$/.test(text) ? `etcd lease, TTL ${text} s` : text;
}

/** Only the time of the last write is known, and an etcd contender may have waited before it got the lock. */
export function timeMeaning(row: LockRow): "created" | "changed" | "queued" {
  if (row.version !== 1) return "changed";
  return etcdQueueOf(row) === null ? "created" : "queued";
}

/** The position of the first row whose name is after this one. */
export function positionAfter(rows: readonly LockRow[], name: string): number {
  const bytes = binaryOf(name);
  let [from, to] = [0, rows.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (binaryOf((rows[middle] as LockRow).name) <= bytes) from = middle + 1;
    else to = middle;
  }
  return from;
}
