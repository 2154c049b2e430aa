// Shows what an undo or a revert would write, and writes it.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { problemText } from "../connection/api";
import { mayBeApplied } from "../connection/leader";
import type { BatchWriter } from "../folders/batch_writer";
import { commandLine, TaskStatus, useObstacle, useTask } from "../folders/task";
import { CopyButton } from "../parts/copy";
import { Dialog } from "../parts/dialog";
import { DifferenceList, type NamedDifference } from "./difference_list";
import { ReadFailure } from "./read_failure";
import { readEntries, useRead, type LogEntry } from "./reading";
import { isWritten, transactionsOf, type Plan, type Step } from "./restore_plan";
import { checkUnchanged, planRevert, planUndo, restoreWriter } from "./restore_run";
import { tell, type Done } from "../parts/toast";

/** The list has this order, with the actions that can do harm first. */
const actions = {
  newer: { label: "newer", summary: "changed since", badge: "bad" },
  delete: { label: "delete", summary: "to delete", badge: "bad" },
  change: { label: "change", summary: "to change", badge: "warn" },
  restore: { label: "restore", summary: "to restore", badge: "good" },
  skip: { label: "skip", summary: "left out", badge: "" },
} as const;

type Action = keyof typeof actions;

function actionOf(step: Step): Action {
  if (step.is_newer) return "newer";
  if (!isWritten(step)) return "skip";
  return step.wanted === null ? "delete" : step.current ? "change" : "restore";
}

function differenceOf(step: Step): NamedDifference {
  const { name, current, wanted, omission, is_newer } = step;
  const remark = is_newer ? (current ? `written again at index ${current.index}` : "deleted since") : omission || (current?.expire ? "loses its TTL" : "");
  return { ...actions[actionOf(step)], name, remark, old: current?.value ?? null, now: wanted };
}

function Steps({ steps }: { steps: readonly Step[] }) {
  const [chosen, setChosen] = useState<Action | null>(null);
  const groups = useMemo(() => {
    const all = (Object.keys(actions) as Action[]).map((action) => ({ action, items: steps.filter((step) => actionOf(step) === action).map(differenceOf) }));
    return all.filter(({ items }) => items.length > 0);
  }, [steps]);
  const listed = groups.flatMap(({ action, items }) => (chosen === null || chosen === action ? items : []));
  return (
    <>
      <div class="bar preview-counts" role="group" aria-label="Show only">
        {groups.map(({ action, items }) => (
          <button key={action} type="button" aria-pressed={action === chosen} onClick={() => setChosen(action === chosen ? null : action)}>
            {count(items.length)} {actions[action].summary}
          </button>
        ))}
      </div>
      <DifferenceList key={chosen} label="Preview" items={listed} />
    </>
  );
}

/** An undo never brings back a value with a TTL. */
const canBeUndone = (steps: readonly Step[]) => !steps.some((step) => isWritten(step) && step.current?.expire);

function Preview({ plan: { steps, refusal, needs_command }, transactions, command }: { plan: Plan; transactions: number; command: string }) {
  return (
    <>
      {refusal && <p class="warn" role="status">{refusal}</p>}
      {needs_command && <pre class="restore-command">{command}</pre>}
      {!refusal && transactions === 0 && <p role="status">{steps.length > 0 ? "There is nothing to write." : "There is no difference."}</p>}
      {steps.length > 0 && <Steps steps={steps} />}
      {!steps.every(isWritten) && <p class="note">Locks, leases and other temporary values are left out: they aren't revived, changed or deleted.</p>}
      {!refusal && transactions === 1 && <p class="note">This is one transaction{canBeUndone(steps) && ", which you can undo"}. If one of these values changes first, nothing is written.</p>}
      {!refusal && transactions > 1 && (
        <p class="warn">
          This takes {count(transactions)} transactions. Other clients can see a part of it meanwhile. It stops if one of these values changes.
        </p>
      )}
    </>
  );
}

function doneText(verb: Props["verb"], { written, indexes }: BatchWriter<Step>, left_out: number): string {
  const where = indexes.length === 1 ? `in a new write at index ${indexes[0]}` : `in ${count(indexes.length)} transactions`;
  return `${verb === "Undo" ? "Undid" : "Reverted"} ${counted(written, "change")} ${where}.${left_out > 0 ? ` Left out ${count(left_out)}.` : ""}`;
}

interface Props {
  title: string;
  verb: "Undo" | "Revert";
  command: string;
  /** Explains how to finish an undo or a revert that has stopped halfway. */
  to_finish: string;
  /** Skips the confirmation if the plan is one transaction and leaves nothing out. */
  is_confirmed?: boolean;
  plan(signal: AbortSignal): Promise<Plan>;
  onClose(): void;
  children: ComponentChildren;
}

function RestoreDialog({ title, verb, command, to_finish, is_confirmed, plan: readPlan, onClose, children }: Props) {
  const read = useRead(command, readPlan);
  const plan = read.result;
  const batches = useMemo(() => transactionsOf(plan?.steps ?? []), [plan]);
  const total = batches.reduce((sum, batch) => sum + batch.length, 0);
  const task = useTask();
  const obstacle = useObstacle();
  /** A preview is written at most once. */
  const [tried, setTried] = useState<Plan | undefined>();
  const is_tried = plan !== undefined && tried === plan;
  const run = async (stop: AbortSignal, show: (done: number, total: number) => void) => {
    setTried(plan);
    if (batches.length > 1) show(0, total);
    const writer = restoreWriter(stop, (written) => batches.length > 1 && show(written, total));
    await checkUnchanged(batches.flat(), stop).then(() => writer.write(batches)).catch((error: unknown) => {
      const none = mayBeApplied(error) ? "" : " Nothing was written.";
      const state = writer.written > 0 ? ` Changed ${count(writer.written)} of ${counted(total, "value")}. ${to_finish}` : none;
      throw new Error(problemText(error) + state);
    });
    tell(doneText(verb, writer, (plan?.steps.length ?? 0) - total), canBeUndone(batches.flat()) ? writer.indexes : []);
    onClose();
  };
  const result = is_tried ? task.result : null;
  const is_possible = plan !== undefined && !plan.refusal && total > 0;
  useEffect(() => {
    if (is_confirmed && is_possible && !tried && !obstacle && batches.length === 1 && total === plan.steps.length) void task.start(run);
  }, [plan]);
  const close = task.is_busy ? task.stop : onClose;
  return (
    <Dialog title={title} wide onClose={close}>
      <div class="dialog-body">
        <p>{children}</p>
        {read.error !== undefined && <ReadFailure {...read} />}
        {read.error === undefined && !plan && <p class="note" role="status">Comparing…</p>}
        {plan && <Preview plan={plan} transactions={batches.length} command={command} />}
        {obstacle && <p class="warn">{obstacle} Nothing can be written now.</p>}
      </div>
      <TaskStatus task={{ ...task, result }} verb="Changed" />
      <footer class="dialog-foot">
        {result?.is_bad && (
          <button key="again" type="button" onClick={read.again}>
            Compare again
          </button>
        )}
        {!result && (
          <button key="write" type="button" class="primary" disabled={!is_possible || is_tried || obstacle !== ""} onClick={() => void task.start(run)}>
            {is_possible ? `${verb} ${counted(total, "change")}` : verb}
          </button>
        )}
        <CopyButton label="Copy as command" text={() => command} />
        <button type="button" autofocus onClick={close}>
          {task.is_busy ? "Stop" : "Cancel"}
        </button>
      </footer>
    </Dialog>
  );
}

export function UndoDialog({ entry, onClose }: { entry: LogEntry; onClose(): void }) {
  return (
    <RestoreDialog
      title={`Undo the write at index ${entry.index}?`}
      verb="Undo"
      command={commandLine("undo", String(entry.index))}
      to_finish="To finish, view the folder before this write and revert it."
      plan={(signal) => planUndo(entry, signal)}
      onClose={onClose}
    >
      Its values become what they were before it.
    </RestoreDialog>
  );
}

/** Takes back a change that this page has made. */
export function UndoOwnChange({ change: { text, indexes }, onClose }: { change: Done; onClose(): void }) {
  return (
    <RestoreDialog
      title="Undo your change?"
      verb="Undo"
      command={indexes.map((index) => commandLine("undo", String(index))).reverse().join(" &&\n")}
      to_finish="To finish, view the folder before your change and revert it."
      is_confirmed
      plan={async (signal) => planUndo(await readEntries(indexes, signal), signal)}
      onClose={onClose}
    >
      This takes back “{text}”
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
      command={prefix ? commandLine("revert", prefix, ` --to ${index}`) : commandLine("revert --all --to", String(index))}
      to_finish="To finish, compare again."
      plan={(signal) => planRevert(prefix, index, signal)}
      onClose={onClose}
    >
      {prefix ? <>All names that start with <code>{visibleName(prefix)}</code></> : "All names in the store"} become what they were as of {label}.
    </RestoreDialog>
  );
}
