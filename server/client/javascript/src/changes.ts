// The history of changes (/v1/changes), and moments in it. Pure functions.
import { withQuery, type Request } from "./requests.js";
import { attributesOf, decodeValue, expiryOf, parseDuration, withMarks } from "./values.js";
import type { Bytes, ChangeMarks, Expiry, JsonBytes, JsonMarks, ValueMarks } from "./values.js";

/** An index, a time, or text: an RFC 3339 time, or a duration such as "10m" for so long ago. */
export type Moment = number | Date | string;

export interface ChangeFilter {
  /** Only names that start with it. */
  prefix?: string | undefined;
  /** Only changes after this moment. */
  since?: Moment | undefined;
  /** Only changes up to and including this moment. */
  until?: Moment | undefined;
  /** Only changes that were made with the token of this name. */
  by?: string | undefined;
}

export interface PastChange extends Expiry, ChangeMarks {
  type: "created" | "updated" | "deleted";
  name: string;
  /** A deletion has the deleted value. */
  value: Bytes;
  /** The index of the write. All changes of a transaction have the same. */
  index: number;
  /** ISO 8601 */
  time: string;
  /** Name of the token that made it. */
  by?: string;
  /** Why it was made. */
  comment?: string;
  /** A TTL ended the value. */
  expired?: boolean;
  /** The update only gave a permanent value a TTL. */
  expiryChanged?: boolean;
  /** With `expiryChanged`: the index that the value keeps. */
  valueIndex?: number;
  /** The value that was replaced or deleted. */
  previous?: { value: Bytes; index: number } & Expiry & ValueMarks;
}

export interface ChangesPage {
  /** Newest first. A page can end inside a transaction, and can be empty although more follow. */
  changes: PastChange[];
  /** The `after` of the next page; missing on the last one. */
  next?: string;
  /** Where the history begins, if this page has reached that. */
  oldest?: { index: number; time?: string };
  /** If the filter selects one index: the number of its changes that the token can't read. */
  hidden?: number;
}

interface WireChange extends Omit<PastChange, "value" | "previous" | "expiryChanged" | "valueIndex">, JsonBytes, JsonMarks {
  prev_value?: JsonBytes & Expiry & ValueMarks & { index: number };
  expiry_changed?: boolean;
  value_index?: number;
}

export function momentText(moment: Moment | undefined): string | undefined {
  return typeof moment === "object" ? moment.toISOString() : moment?.toString();
}

/** The same moment `elapsed_ms` later. A duration has to grow, because nodes count it from each request. */
export function heldMoment(moment: Moment | undefined, elapsed_ms: number): Moment | undefined {
  const is_duration = typeof moment === "string" && /^(\d+(\.\d+)?(ms|[smhd]))+$/.test(moment);
  return is_duration ? `${Math.ceil(parseDuration(moment) + elapsed_ms)}ms` : moment;
}

/** `more` has the other parameters, such as `limit` and `after`. */
export function changesRequest(
  { prefix, since, until, by }: ChangeFilter,
  more: Record<string, string | number | undefined>,
): Request {
  const filter = { prefix, since: momentText(since), until: momentText(until), by };
  return { method: "GET", path: withQuery("/v1/changes", { ...filter, ...more }) };
}

function pastChangeOf(wire: WireChange): PastChange {
  const { type, name, index, time, by, comment, expired, prev_value, lock, value_type, moved_from, moved_to } = wire;
  const marks = withMarks({ lock, value_type, moved_from, moved_to });
  const change: PastChange = { type, name, value: decodeValue(wire) ?? "", index, time, ...expiryOf(wire), ...marks };
  if (by !== undefined) change.by = by;
  if (comment !== undefined) change.comment = comment;
  if (expired) change.expired = true;
  if (wire.expiry_changed) change.expiryChanged = true;
  if (wire.value_index !== undefined) change.valueIndex = wire.value_index;
  if (prev_value) change.previous = { value: decodeValue(prev_value) ?? "", index: prev_value.index, ...attributesOf(prev_value) };
  return change;
}

/** Takes the response to changesRequest(). */
export function changesPageOf(answer: unknown): ChangesPage {
  const { changes, ...rest } = answer as Omit<ChangesPage, "changes"> & { changes: WireChange[] };
  return { ...rest, changes: changes.map(pastChangeOf) };
}
