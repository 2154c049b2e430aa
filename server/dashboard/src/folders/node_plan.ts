// Has the node preview and apply a plan: an undo, a revert, a copy, a rename or an import. The node checks rights,
// quotas and sizes, and orders the steps. See "Apply a large change in steps" in server/docs/changes.md.
import { CairnError, hasStatus } from "cairn-client/error";
import { planPage, type PlanPage, type PlannedChange, type PlanRequest, type Position } from "cairn-client/plans";
import { namesText } from "../base/name_lists";
import { currentNodes } from "../connection/connection";
import { isTooLarge } from "../connection/write_limits";
import { syncSender } from "./sync_slices";
import { NeedsSteps, type WriteLog, type WriteOptions } from "../parts/write_log";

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

/** The content that a preview has shown for each name that it changes. */
type Shown = readonly Pick<PlannedChange, "name" | "value">[];

/**
 * Repeats the dry run, and throws unless it changes the names that the person has seen. The writes can't replace this:
 * each step checks only its own names, and a value doesn't change when it becomes a lease.
 */
async function review(request: PlanRequest, shown: Shown, stop: AbortSignal) {
  const seen = new Map(shown.map(({ name, value }) => [name, value]));
  const changes: PlannedChange[] = [];
  const expired = new Set<string>();
  const current = await forecast(request, stop, (page) => {
    for (const { name, type, target, movedTo } of page.changes) {
      changes.push({ name, type, target, movedTo, value: seen.get(name) });
    }
    // An import goes on without the values that have expired meanwhile, or whose leases have.
    const skipped = request.action === "sync" ? page.skipped : [];
    for (const { name, reason, lease } of skipped) if (reason === "expired" || lease !== undefined) expired.add(name);
  });
  if (current.refusal) throw current.refusal;
  const lost = [...seen.keys()].filter((name) => !current.names.has(name) && !expired.has(name));
  const changed = [...lost, ...[...current.names].filter((name) => !seen.has(name))];
  if (changed.length > 0) throw new Error(changedText(changed));
  return { ...current, changes };
}

/** Writes what a preview has shown. `request` has that preview's `plannedAt`. */
export async function applyPlan(log: WriteLog, request: PlanRequest, shown: Shown, options: WriteOptions): Promise<void> {
  const { in_steps, comment, stop } = options;
  const current = await review({ ...request, comment }, shown, stop);
  const intent = { changes: current.changes, is_step: in_steps, comment, since: current.request.plannedAt ?? 0 };
  if (!in_steps) {
    if (current.needs_steps) throw new NeedsSteps();
    stop.throwIfAborted();
    const write = async () => {
      const { index, changes, truncated } = await planPage(currentNodes(), current.request);
      // The response to a retry can lack the lists.
      return { index, changes: truncated && changes.length === 0 ? current.changes : changes };
    };
    await log.send(intent, write).catch((error: unknown) => {
      throw isTooLarge(error) ? new NeedsSteps(error) : reworded(error);
    });
    return;
  }
  const send = senderOf(current.request);
  for (let position: Position = { steps: current.steps }; position.steps !== undefined; ) {
    stop.throwIfAborted();
    const { steps, next } = await log.send(intent, () => send(position)).catch((error: unknown) => {
      throw reworded(error);
    });
    position = { steps, after: next };
  }
}
