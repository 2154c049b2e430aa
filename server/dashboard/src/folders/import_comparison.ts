// An import as a sync: the request for the entries of a file, and the node's plan as one item for each entry.
import { CairnError } from "cairn-client/error";
import type { PlanEntry, PlanPage, SyncRequest } from "cairn-client/plans";
import { toBytes, type Bytes, type Expiry, type ValueMarks } from "cairn-client/values";
import { isSameValue, sizeText, visibleName } from "../base/bytes";
import { serverNow } from "../connection/clock";
import { commonFolder } from "../base/name_lists";
import { omissionsOf, type PlacedEntry } from "./import_plan";
import { faults_max, ttl_max_ms, ttlMs } from "./import_reader";
import type { Fault } from "./import_text";
import { forecast, type Forecast } from "./node_plan";

// The page keeps this much of the values that differ from the file's. The preview has no lines for the rest.
const kept_bytes_max = 64 << 20;

export interface Item {
  entry: PlacedEntry;
  /** The cluster's value. Its content is null if it differs from the file's, and there was too much to keep. */
  current?: Expiry & ValueMarks & { value: Bytes | null };
  /** keep: it differs, but isn't to be replaced. */
  action: "create" | "change" | "keep" | "unchanged" | "skip";
  /** Why it is skipped. */
  reason?: string;
}

export interface Comparison {
  items: Item[];
  /** The entries that the import creates or changes. */
  written: PlacedEntry[];
  /** Entries that no node takes. With any, nothing of the file may be written. */
  faults: Fault[];
  /** Missing: the file has nothing for a sync. */
  plan?: Forecast;
  /** Why it can't be written; empty: it can. */
  refusal: string;
  at_ms: number;
}

/** A `ttl` counts from now. */
function expireOf({ expire_ms, ttl }: PlacedEntry, now_ms: number): string | undefined {
  const end_ms = ttl === undefined ? expire_ms : now_ms + Math.ceil(ttlMs(ttl));
  // A file can have earlier and later times than a node takes.
  return end_ms === undefined ? undefined : new Date(Math.max(1000, Math.min(end_ms, now_ms + ttl_max_ms))).toISOString();
}

export function syncOf(entries: readonly PlacedEntry[], overwrite: boolean): SyncRequest {
  const prefix = commonFolder(entries.map(({ name }) => name));
  const now_ms = serverNow();
  const values = entries.map((entry) => {
    const { name, value, type, lease } = entry;
    return [name.slice(prefix.length), { value, type, lease, expire: expireOf(entry, now_ms) }] as const;
  });
  // A slow connection needs longer for a large request.
  const mebibytes = Math.ceil(entries.reduce((sum, { value }) => sum + 1 + value.length, 0) / (1 << 20));
  return { action: "sync", prefix, all: prefix === "", values, overwrite, timeout: `${10 * Math.min(mebibytes, 6)}s` };
}

/** The node's message, after the line of the entry that it is about. */
function refusalText({ message, status }: CairnError, entries: readonly PlacedEntry[]): string {
  // The node doesn't say which value is too large, but the largest one must be.
  if (status === 413 && entries.length > 0) {
    const sized = entries.map((entry) => ({ ...entry, bytes: toBytes(entry.value).length }));
    const { line, name, bytes } = sized.reduce((largest, other) => (other.bytes > largest.bytes ? other : largest));
    return `Line ${line}: ${visibleName(name)} has ${sizeText(bytes)}. ${message}`;
  }
  const named = status === 403 ? entries.find(({ name }) => message.includes(`"${name}"`)) : undefined;
  return named ? `Line ${named.line}: ${message}` : message;
}

/** Takes the pages of the plan, without their copies of the file's values. */
class Findings {
  readonly items = new Map<PlacedEntry, Item>();
  readonly faults: Fault[] = [];
  private kept_bytes = 0;

  constructor(private readonly entries: ReadonlyMap<string, PlacedEntry>) {}

  take({ changes, skipped, conflicts }: PlanPage): void {
    for (const change of changes) this.add(change, change.type === "created" ? "create" : "change");
    for (const skip of skipped) {
      if (skip.reason === "unchanged") this.add(skip, "unchanged");
      else if (skip.reason === "exists") this.add(skip, "keep");
      else this.add(skip, "skip", skip.detail);
    }
    for (const { name, detail } of conflicts) {
      this.faults.push({ line: this.entries.get(name)?.line ?? 0, text: `the name ${detail}` });
    }
  }

  private add({ name, previous }: PlanEntry, action: Item["action"], reason?: string): void {
    const entry = this.entries.get(name);
    if (!entry) throw new Error(`The node's plan has ${visibleName(name)}, which the file doesn't have.`);
    const is_same = isSameValue(previous?.value ?? null, entry.value);
    this.kept_bytes += is_same ? 0 : (previous?.value.length ?? 0);
    const value = is_same ? entry.value : this.kept_bytes <= kept_bytes_max ? previous?.value : null;
    this.items.set(entry, { entry, current: previous && { ...previous, value: value ?? null }, action, reason });
  }
}

export async function compareImport(
  entries: readonly PlacedEntry[],
  replaces: boolean,
  stop: AbortSignal,
  show: (done: number, total: number) => void,
): Promise<Comparison> {
  const omissions = omissionsOf(entries, replaces, serverNow());
  const sent = entries.filter((entry) => !omissions.has(entry));
  const found = new Findings(new Map(sent.map((entry) => [entry.name, entry])));
  const onPage = (page: PlanPage) => {
    found.take(page);
    if (page.next !== undefined) show(found.items.size, sent.length);
  };
  const withLine = (error: unknown) => {
    throw error instanceof CairnError ? new CairnError(refusalText(error, sent), error) : error;
  };
  const plan = sent.length > 0 ? await forecast(syncOf(sent, replaces), stop, onPage).catch(withLine) : undefined;
  const omitted = (entry: PlacedEntry): Item => ({ entry, action: "skip", reason: omissions.get(entry) });
  const items = entries.map((entry) => found.items.get(entry) ?? omitted(entry));
  const written = sent.filter(({ name }) => plan?.names.has(name));
  const refusal = plan?.refusal ? refusalText(plan.refusal, written) : "";
  return { items, written, faults: found.faults.slice(0, faults_max), plan, refusal, at_ms: serverNow() };
}

/** It replaces a value that has an expiry or a lease with one that has neither. */
export function becomesPermanent({ entry, current, action }: Item): boolean {
  const ends = entry.expire_ms !== undefined || entry.ttl !== undefined || entry.lease !== undefined;
  return action === "change" && !ends && (current?.expire !== undefined || current?.lease !== undefined);
}
