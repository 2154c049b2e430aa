// Has the node preview and apply a plan: an undo, a revert, a copy, a rename or an import. The node checks rights,
// quotas and sizes, and orders the steps. See "Apply a large change in steps" in server/docs/changes.md.
import { CairnError, hasStatus } from "cairn-client/error";
import { planPage, type PlanPage, type PlannedChange, type PlanRequest, type Position } from "cairn-client/plans";
import { visibleName } from "../base/bytes";
import { count } from "../base/format";
import { currentNodes } from "../connection/connection";
import { isTooLarge, too_large_text } from "../connection/write_limits";
import { syncSender } from "./sync_slices";

/** What the node says about applying a request. */
export interface Forecast {
  /** It has the moment of the dry run as `plannedAt`. */
  request: PlanRequest;
  /** The names that it changes. */
  names: ReadonlySet<string>;
  /** Begins the first step. */
  steps?: string;
  needs_steps: boolean;
  /** The token may make none of the changes. */
  is_read_only: boolean;
  refusal?: CairnError;
}

export function namesText([first = "", ...others]: readonly string[]): string {
  return `${visibleName(first)}${others.length > 0 ? ` and ${count(others.length)} more` : ""}`;
}

function changedText(names: readonly string[]): string {
  const subject = names.length > 0 ? namesText(names) : "A value";
  return `${subject} ${names.length > 1 ? "have" : "has"} changed since the preview.`;
}

/** The node's text for an outdated plan names an index, which the dialogs don't show. */
function reworded<Thrown>(error: Thrown): Thrown | CairnError {
  if (!hasStatus(error, 412)) return error;
  return new CairnError(changedText([...new Set(error.failed?.map(({ name }) => name))]), error);
}

function senderOf(request: PlanRequest): (position: Position) => Promise<PlanPage> {
  const nodes = currentNodes();
  return request.action === "sync" ? syncSender(nodes, request) : (position) => planPage(nodes, request, position);
}

type OnPage = (page: PlanPage) => void;

/** Reads all pages of a dry run. It keeps only their names, so `onPage` takes the entries that it needs. */
export async function forecast(request: PlanRequest, signal: AbortSignal, onPage?: OnPage): Promise<Forecast> {
  const send = senderOf({ ...request, dryRun: true, signal });
  const names = new Set<string>();
  let refusal: CairnError | undefined;
  let position: Position = { steps: true };
  while (true) {
    const page = await send(position);
    onPage?.(page);
    for (const { name } of page.changes) names.add(name);
    refusal ??= reworded(page.refusal);
    const { index, to, next, steps, needsSteps = false, readOnly = false } = page;
    position = { plannedAt: index, to, after: next, steps };
    if (next !== undefined) continue;
    // A moment such as "10m" would move.
    const pinned = request.action === "revert" ? { ...request, to: to ?? request.to } : request;
    const verdict = { steps, needs_steps: needsSteps, is_read_only: readOnly, refusal };
    return { request: { ...pinned, plannedAt: index }, names, ...verdict };
  }
}

/** The preview promised one transaction, so the person must agree to several. */
export class NeedsSteps extends Error {
  constructor(cause?: unknown) {
    super(too_large_text, { cause });
  }
}

/** A write that got no response, and may have been applied. */
export class Unconfirmed extends CairnError {}

export interface ApplyOptions {
  /** The person has agreed to several transactions. */
  in_steps: boolean;
  comment: string | undefined;
  /** Lets the current write end, so that the count is right. */
  stop: AbortSignal;
  onWrite(changes: PlannedChange[], index: number): void;
}

/**
 * Repeats the dry run, and throws unless it changes the names that the person has seen. The writes can't replace this:
 * each step checks only its own names, and a value doesn't change when it becomes a lease.
 */
async function review(request: PlanRequest, seen: ReadonlySet<string>, stop: AbortSignal) {
  const changes: PlannedChange[] = [];
  const expired = new Set<string>();
  const current = await forecast(request, stop, (page) => {
    changes.push(...page.changes.map(({ name, type, target }) => ({ name, type, target })));
    // An import goes on without the values that have expired meanwhile, or whose leases have.
    const skipped = request.action === "sync" ? page.skipped : [];
    for (const { name, reason, lease } of skipped) if (reason === "expired" || lease !== undefined) expired.add(name);
  });
  if (current.refusal) throw current.refusal;
  const lost = [...seen].filter((name) => !current.names.has(name) && !expired.has(name));
  const changed = [...lost, ...[...current.names].filter((name) => !seen.has(name))];
  if (changed.length > 0) throw new Error(changedText(changed));
  return { ...current, changes };
}

function writeFailure(error: unknown): never {
  throw error instanceof CairnError && error.outcome === "unknown" ? new Unconfirmed(error.message, error) : reworded(error);
}

/** Writes what a preview has shown. `request` has that preview's `plannedAt`, and `seen` has the names that it changes. */
export async function applyPlan(request: PlanRequest, seen: ReadonlySet<string>, options: ApplyOptions): Promise<void> {
  const { in_steps, comment, stop, onWrite } = options;
  const current = await review({ ...request, comment }, seen, stop);
  if (!in_steps) {
    if (current.needs_steps) throw new NeedsSteps();
    stop.throwIfAborted();
    const { index, changes, truncated } = await planPage(currentNodes(), current.request).catch((error: unknown) => {
      if (isTooLarge(error)) throw new NeedsSteps(error);
      return writeFailure(error);
    });
    // The response to a retry can lack the lists.
    if (index !== undefined) onWrite(truncated && changes.length === 0 ? current.changes : changes, index);
    return;
  }
  const send = senderOf(current.request);
  for (let position: Position = { steps: current.steps }; position.steps !== undefined; ) {
    stop.throwIfAborted();
    const { index, changes, steps, next } = await send(position).catch(writeFailure);
    if (index !== undefined) onWrite(changes, index);
    position = { steps, after: next };
  }
}
