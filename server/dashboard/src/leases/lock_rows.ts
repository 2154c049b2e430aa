// What the Locks view says about a value. etcd's protocol fixes the names of its leases and queues. Pure.
import { binaryOf } from "cairn-client/names";
import { decodeValue } from "cairn-client/values";
import { maskedPreviewOf, previewOf } from "../base/preview";
import type { ListedValue } from "../connection/lease_reads";

export interface LockRow extends Omit<ListedValue, "value" | "value_base64"> {
  /** The beginning of the value; undefined: it wasn't read. */
  text?: string;
  /** The same without the passwords inside it, if it has any. */
  masked?: string;
  /** It has ended, and only keeps its place while the list holds still. */
  is_gone?: boolean;
}

export function lockRowOf({ value, value_base64, ...rest }: ListedValue): LockRow {
  const content = decodeValue({ value, value_base64 });
  return { ...rest, text: content === null ? undefined : previewOf(content), masked: maskedPreviewOf(content ?? "") };
}

/** In hexadecimal, as etcd's clients write it; null: it isn't the name of one of their leases. */
export function etcdLeaseId(name: string | undefined): string | null {
  return /^\.etcd-leases\/(?=[0-9a-f]{16}$)0*(.+)$/.exec(name ?? "")?.[1] ?? null;
}

/** etcd's locks and elections have a key PREFIX/LEASE_ID for each contender. That prefix with its slash, or null. */
export function etcdQueueOf({ name, lease }: Pick<LockRow, "name" | "lease">): string | null {
  const id = etcdLeaseId(lease);
  const signed_id = id === null ? null : BigInt.asIntN(64, BigInt(`0x${id}`)).toString(16);
  return signed_id !== null && name.endsWith(`/${signed_id}`) ? name.slice(0, -signed_id.length) : null;
}

/** The keys under the prefix of a lock are its queue, in this order. The first holds the lock. */
export function inQueueOrder<Row extends ListedValue | LockRow>(rows: readonly Row[]): Row[] {
  return [...rows].sort((a, b) => (a.create_index ?? 0) - (b.create_index ?? 0));
}

/** By the name of a contender, how many keys are ahead of it. Those of a nested lock count too. */
export function etcdPlaces(rows: readonly LockRow[]): Map<string, number> {
  const lengths = new Map(rows.map((row) => [etcdQueueOf(row), 0]));
  const places = new Map<string, number>();
  for (const row of inQueueOrder(rows.filter((each) => !each.is_gone))) {
    const own = etcdQueueOf(row);
    for (let end = row.name.indexOf("/"); end >= 0; end = row.name.indexOf("/", end + 1)) {
      const queue = row.name.slice(0, end + 1);
      const ahead = lengths.get(queue);
      if (ahead === undefined) continue;
      if (queue === own) places.set(row.name, ahead);
      lengths.set(queue, ahead + 1);
    }
  }
  return places;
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
