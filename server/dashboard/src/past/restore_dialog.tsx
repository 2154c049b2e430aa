// Shows the node's plan for an undo or a revert, and has the node apply it.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { Conflict } from "cairn-client/error";
import type { Plan, PlanEntry, PlannedChange } from "cairn-client/plans";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { follow } from "../folders/follow";
import { namesText } from "../base/name_lists";
import { applyPlan } from "../folders/node_plan";
import type { Preview } from "../folders/plan_preview";
import { TaskStatus, useObstacle, useTask } from "../folders/task";
import { NeedsSteps, WriteLog } from "../parts/write_log";
import { CommentField, useComment } from "../parts/comment";
import { CopyButton } from "../parts/copy";
import { Dialog } from "../parts/dialog";
import type { Done } from "../parts/last_change";
import { useHiddenRowsQuestion, usePaging, type HiddenRow } from "../parts/out_of_sight";
import { movedText } from "../parts/value_marks";
import { DifferenceList, type NamedDifference } from "./difference_list";
import { ReadFailure } from "../parts/read_failure";
import { useRead } from "../parts/use_read";
import { restoreCommand } from "./restore_command";
import { readOwnUndo, readRestore, revertInstead, unrevertedText, type Restore, type RestoreRequest } from "./restore_preview";

/** The list has this order, with the actions that can do harm first. */
const actions = {
  newer: { label: "newer", summary: "changed since", badge: "bad" },
  keep: { label: "keep", summary: "without another copy", badge: "bad" },
  delete: { label: "delete", summary: "to delete", badge: "bad" },
  change: { label: "change", summary: "to change", badge: "warn" },
  restore: { label: "restore", summary: "to restore", badge: "good" },
  skip: { label: "skip", summary: "left out", badge: "" },
} as const;

type Action = keyof typeof actions;

const change_actions = { created: "restore", updated: "change", deleted: "delete" } as const;

/** A value that is already back needs no row. */
const leftOut = ({ skipped }: Plan) => skipped.filter(({ reason }) => reason !== "unchanged");

function conflictRemark({ index, by, previous }: Conflict & PlanEntry): string {
  return `${previous ? "written again" : "deleted"}${index === undefined ? " since" : ` at index ${index}`}${by ? ` by ${by}` : ""}`;
}

function changeRemark(change: PlannedChange): string {
  return movedText(change) || (change.type === "updated" && change.previous?.expire && !change.expire ? "loses its TTL" : "");
}

const isOnlyCopy = ({ reason }: Conflict) => reason === "only_copy";

function rowsOf(plan: Plan): (NamedDifference & { action: Action })[] {
  const rowOf = (action: Action, { name, value, previous }: PlanEntry, remark: string) => ({ ...actions[action], action, name, remark, old: previous?.value ?? null, now: value ?? null });
  return [
    ...plan.conflicts.map((conflict) => (isOnlyCopy(conflict) ? rowOf("keep", conflict, conflict.detail) : { ...rowOf("newer", conflict, conflictRemark(conflict)), comment: conflict.comment })),
    ...plan.changes.map((change) => rowOf(change_actions[change.type], change, changeRemark(change))),
    ...leftOut(plan).map((skipped) => rowOf("skip", skipped, skipped.detail)),
  ];
}

/** Which rows the list shows. Each plan begins without a filter. */
function useListing(plan: Plan | undefined) {
  const [chosen, setChosen] = useState<Action | null>(null);
  useEffect(() => setChosen(null), [plan]);
  const paging = usePaging();
  const groups = useMemo(() => {
    const rows = plan ? rowsOf(plan) : [];
    return (Object.keys(actions) as Action[]).map((action) => ({ action, items: rows.filter((row) => row.action === action) })).filter(({ items }) => items.length > 0);
  }, [plan]);
  const listed = groups.flatMap(({ action, items }) => (chosen === null || chosen === action ? items : []));
  /** The written rows that the filter hides, and those behind "Show more" that change or delete a value. */
  const hiddenRows = (): HiddenRow[] =>
    [...groups.flatMap(({ action, items }) => (chosen === null || chosen === action ? [] : items)), ...listed.slice(paging.shown_max).filter(({ action }) => action !== "restore")]
      .filter(({ action }) => action !== "newer" && action !== "keep" && action !== "skip")
      .map(({ name, action }) => ({ name, effect: action }));
  return { groups, listed, chosen, setChosen, paging, hiddenRows };
}

type Listing = ReturnType<typeof useListing>;

function Rows({ groups, listed, chosen, setChosen, paging }: Listing) {
  if (groups.length === 0) return null;
  return (
    <>
      <div class="bar preview-counts" role="group" aria-label="Show only">
        {groups.map(({ action, items }) => (
          <button key={action} type="button" aria-pressed={action === chosen} onClick={() => setChosen(action === chosen ? null : action)}>
            {count(items.length)} {actions[action].summary}
          </button>
        ))}
      </div>
      <DifferenceList key={chosen} label="Preview" items={listed} paging={paging} />
    </>
  );
}

const skip_texts: Record<string, string | undefined> = {
  lock: "Locks are never restored, changed or deleted.",
  lease: "Leases are left alone, and so are values whose lease has ended.",
  expired: "A value whose time of expiry has passed stays gone.",
  conflict: "A move is undone as a whole or not at all.",
};

function leftOutText(plan: Plan): string {
  return [...new Set(leftOut(plan).map(({ reason }) => skip_texts[reason]))].filter(Boolean).join(" ");
}

function conflictText(preview: Preview): string {
  const { conflicts, changes } = preview;
  const revert = revertInstead(preview) ? "revert these names to what they were before it" : "view each of its folders before this write and revert it";
  const only = conflicts.filter(isOnlyCopy).map(({ name }) => name);
  const newer = conflicts.filter((conflict) => !isOnlyCopy(conflict)).map(({ name }) => name);
  const parts = [
    newer.length > 0 && `${namesText(newer)} ${newer.length > 1 ? "have" : "has"} changed since. Undo never overwrites a newer change.`,
    only.length > 0 && `Undo keeps ${namesText(only)}, because it would delete the only copy of a value.`,
    `${changes.length > 0 ? "You can undo the rest, or" : "To undo it anyway,"} ${revert}.`,
  ];
  return parts.filter(Boolean).join(" ");
}

function emptyText(preview: Preview): string {
  if (preview.request.action === "undo" && preview.unchanged > 0) return "These values are already what they were before this write.";
  return leftOut(preview).length > 0 ? "There is nothing to write." : "There is no difference.";
}

interface OutlookProps {
  restore: Restore;
  in_steps: boolean;
  command: string;
  listing: Listing;
}

function Outlook({ restore: { preview, refusal, needs_command, caution }, in_steps, command, listing }: OutlookProps) {
  const total = preview?.changes.length ?? 0;
  return (
    <>
      {caution && <p class="warn" role="status">{caution}</p>}
      {refusal && <p class="warn" role="status">{refusal}</p>}
      {needs_command && <pre class="restore-command">{command}</pre>}
      {preview && preview.conflicts.length > 0 && <p class="warn" role="status">{conflictText(preview)}</p>}
      {preview && preview.conflicts.length + total === 0 && <p role="status">{emptyText(preview)}</p>}
      {preview && <Rows {...listing} />}
      {preview && leftOut(preview).length > 0 && <p class="note">{leftOutText(preview)}</p>}
      {!refusal && total > 0 && !in_steps && (
        <p class="note">This is one transaction, which you can undo. If one of these values changes first, nothing is written.</p>
      )}
      {!refusal && in_steps && (
        <p class="warn">
          This takes several transactions. Other clients can see a part of it meanwhile. It stops if one of these values changes.
        </p>
      )}
    </>
  );
}

function doneText(preview: Preview, { written, indexes }: WriteLog): string {
  const where = indexes.length === 1 ? `in a new write at index ${indexes[0]}` : `in ${count(indexes.length)} transactions`;
  return `${preview.request.action === "undo" ? "Undid" : "Reverted"} ${counted(written, "change")} ${where}.`;
}

interface Props {
  title: string;
  verb: "Undo" | "Revert";
  read(signal: AbortSignal): Promise<Restore>;
  /** After a failure, the palette still offers this undo, so that it can be finished. */
  keeps_offer?: boolean;
  onDone?(): void;
  onClose(): void;
  children: ComponentChildren;
}

/** The steps from a plan to its writes. A preview is written at most once. */
function useRestore({ title, verb, read: readPlan, keeps_offer, onDone, onClose }: Props, comment: string | undefined) {
  const [log] = useState(() => new WriteLog());
  const read = useRead(title, async (signal) => ((await log.recover(signal)) ? undefined : readPlan(signal)));
  const restore = read.result;
  const task = useTask();
  const [attempt, setAttempt] = useState<{ restore: Restore; is_used: boolean; needs_steps: boolean }>();
  const { is_used = false, needs_steps = false } = attempt && attempt.restore === restore ? attempt : {};
  const in_steps = needs_steps || Boolean(restore?.preview?.needs_steps);
  const start = () => void task.start(async (stop, show) => {
    if (!restore?.preview) return;
    setAttempt({ restore, is_used: true, needs_steps });
    const { preview } = restore;
    const { request, changes, conflicts } = preview;
    const total = changes.length;
    const summary = () => doneText(preview, log);
    const finish = async () => {
      const left_out = leftOut(preview).length + conflicts.length;
      log.tell(`${summary()}${left_out > 0 ? ` Left out ${count(left_out)}.` : ""}${await unrevertedText(preview)}`);
      onClose();
      onDone?.();
    };
    const subject = `The ${verb.toLowerCase()} of ${namesText(changes.map(({ name }) => name))}`;
    const progress = (done: string) => `Changed ${done} of ${counted(total, "value")}.`;
    const wording = { subject, summary, progress, advice: "To finish, compare again." };
    const apply = () => applyPlan(log, request, changes, { in_steps, comment, stop });
    await log.attempt({ ...wording, total, show: in_steps ? show : undefined, keeps_offer, finish }, apply).catch((error: unknown) => {
      if (error instanceof NeedsSteps) setAttempt({ restore, is_used: false, needs_steps: true });
      throw error;
    });
  });
  return { read, in_steps, start, is_used, is_first: !attempt, task: { ...task, result: is_used || needs_steps ? task.result : null } };
}

function PlanDialog(props: Props & { onRevert?(request: RestoreRequest): void }) {
  const { title, verb, onRevert, onClose, children } = props;
  const { comment, is_valid, field } = useComment();
  const { read, in_steps, start, is_used, is_first, task } = useRestore(props, comment);
  const restore = read.result;
  const obstacle = useObstacle();
  const total = restore?.preview?.changes.length ?? 0;
  const is_possible = restore !== undefined && !restore.refusal && total > 0;
  const has_conflicts = Boolean(restore?.preview?.conflicts.length);
  const has_failed = is_used && task.result?.is_bad;
  const command = restore?.request ? restoreCommand(restore.request, has_conflicts, comment) : "";
  const revert = useMemo(() => restore?.preview && revertInstead(restore.preview), [restore]);
  useEffect(() => {
    const is_complete = restore?.preview && !has_conflicts && leftOut(restore.preview).length === 0;
    if (restore?.is_confirmed && is_possible && is_complete && is_first && !obstacle && !in_steps) start();
  }, [restore]);
  const listing = useListing(restore?.preview ?? undefined);
  const action = is_possible ? `${verb} ${counted(total, has_conflicts ? "other change" : "change")}` : verb;
  const guarded = useHiddenRowsQuestion(listing.hiddenRows, action, start);
  const close = task.is_busy ? task.stop : onClose;
  return (
    <Dialog title={title} wide onClose={close}>
      <div class="dialog-body">
        <p>{children}</p>
        {read.error !== undefined && <ReadFailure {...read} />}
        {read.error === undefined && !restore && <p class="note" role="status">Comparing…</p>}
        {restore && <Outlook restore={restore} in_steps={in_steps} command={command} listing={listing} />}
        {obstacle && <p class="warn">{obstacle} Nothing can be written now.</p>}
        {is_possible && <CommentField {...field} disabled={task.is_busy} />}
      </div>
      <TaskStatus task={task} verb="Changed" />
      <footer class="dialog-foot">
        {has_failed && (
          <button key="again" type="button" onClick={read.again}>
            Compare again
          </button>
        )}
        {!has_failed && (
          <button key="write" type="button" class="primary" disabled={!is_possible || is_used || obstacle !== "" || !is_valid} onClick={guarded.start}>
            {action}
          </button>
        )}
        {revert && !is_used && (
          <button type="button" onClick={() => onRevert?.(revert)}>
            Revert these names…
          </button>
        )}
        {command && <CopyButton label="Copy as command" text={() => command} />}
        <button type="button" autofocus onClick={close}>
          {task.is_busy ? "Stop" : "Cancel"}
        </button>
      </footer>
      {guarded.question}
    </Dialog>
  );
}

/** An undo with conflicts can give way to a revert of its names. */
function RestoreDialog(props: Props) {
  const [revert, setRevert] = useState<RestoreRequest>();
  if (!revert) return <PlanDialog key="first" {...props} onRevert={setRevert} />;
  const title = `Revert ${namesText(revert.names ?? [])}?`;
  return (
    <PlanDialog key="revert" title={title} verb="Revert" read={(signal) => readRestore(revert, signal)} onDone={props.onDone} onClose={props.onClose}>
      Only these names become what they were before the write. This overwrites their newer changes.
    </PlanDialog>
  );
}

export function UndoDialog({ index, onClose }: { index: number; onClose(): void }) {
  return (
    <RestoreDialog
      title={`Undo the write at index ${index}?`}
      verb="Undo"
      read={(signal) => readRestore({ action: "undo", indexes: [index] }, signal)}
      onClose={onClose}
    >
      Its values become what they were before it.
    </RestoreDialog>
  );
}

/** Takes back a change that this tab has made. */
export function UndoOwnChange({ change, onClose }: { change: Done; onClose(): void }) {
  return (
    <RestoreDialog
      title="Undo your change?"
      verb="Undo"
      keeps_offer
      read={(signal) => readOwnUndo(change, signal)}
      onDone={() => change.way_back && follow(change.way_back)}
      onClose={onClose}
    >
      This takes back “{change.text}”
    </RestoreDialog>
  );
}

interface RevertProps {
  prefix: string;
  index: number;
  /** The moment in words. */
  label: string;
  onClose(): void;
}

export function RevertDialog({ prefix, index, label, onClose }: RevertProps) {
  return (
    <RestoreDialog
      title={`Revert ${visibleName(prefix) || "all names"}?`}
      verb="Revert"
      read={(signal) => readRestore({ action: "revert", to: index, ...(prefix ? { prefix } : { all: true }) }, signal)}
      onClose={onClose}
    >
      {prefix ? <>All names that start with <code>{visibleName(prefix)}</code></> : "All names in the store"} become what they were as of {label}.
    </RestoreDialog>
  );
}
