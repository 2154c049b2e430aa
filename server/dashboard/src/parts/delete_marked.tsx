// Deletes the marked values of a list. The page loads this part after the first view.
import { useMemo, useState } from "preact/hooks";
import { transactionRequest } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { bodyBytesMax, operationsMax, step_operations } from "../connection/write_limits";
import { Changed, deleteValues, deletionsOf, type Seen } from "./deletion";
import { namesText } from "../base/name_lists";
import { NeedsSteps, WriteLog } from "./write_log";
import { CommentField, useComment } from "./comment";
import { copyAndTell } from "./copy";
import { Confirm } from "./dialog";
import { EndsWith, useTiedCheck } from "./ends_with";
import { NameLines } from "./out_of_sight";
import { partsOf } from "./parts_of";

export type { Seen };

function fitsOneRequest(values: readonly Seen[]): boolean {
  return values.length <= operationsMax() && new Blob([transactionRequest(deletionsOf(values)).body ?? ""]).size <= bodyBytesMax();
}

function outlookText(total: number, in_steps: boolean): string {
  if (total === 1) return "The value is deleted only if it hasn't changed meanwhile. You can restore it from its history.";
  const how = in_steps ? "in several transactions" : "in one transaction: all of them or none";
  return `They are deleted ${how}. If one has changed meanwhile, the deletion stops. You can restore each one from its history.`;
}

export function DeleteAll({ values, onClose }: { values: readonly Seen[]; onClose(is_done: boolean): void }) {
  const { base } = connection.get();
  const names = useMemo(() => values.map(({ name }) => name), [values]);
  const [needs_steps, setNeedsSteps] = useState(() => !fitsOneRequest(values));
  const parts = useMemo(() => partsOf(values, needs_steps ? step_operations : operationsMax()), [values, needs_steps]);
  const { comment, is_valid, field } = useComment();
  const [stage, setStage] = useState<"looking" | "asking" | "done">("looking");
  const [log] = useState(() => new WriteLog());
  const tied = useTiedCheck({ names });
  const run = async () => {
    // The dialog has no Stop, and its deletion goes on after it closes.
    const stop = new AbortController().signal;
    const total = values.length;
    const summary = () => `${counted(log.written, "value")} deleted.`;
    const finish = () => {
      setStage("done");
      log.tell(`${summary()}${total > log.written ? ` ${count(total - log.written)} had ended already.` : ""}`);
    };
    if (await log.recover(stop)) return "";
    await tied.check(stop);
    const progress = (done: string) => `Stopped after deleting ${done} of ${counted(total, "value")}.`;
    const untouched = "Nothing was deleted.";
    await log.attempt({ subject: `The deletion of ${namesText(names)}`, total, summary, progress, untouched, finish }, async () => {
      for (const part of parts) await deleteValues(log, part, { in_steps: needs_steps, comment, stop });
    }).catch((error: unknown) => {
      if (error instanceof NeedsSteps) setNeedsSteps(true);
      if (!(error instanceof Error && error.cause instanceof Changed)) throw error;
      throw new Error(`${error.message} Check what has changed, and select it again.`, { cause: error });
    });
    return "";
  };
  const lines = () => parts.map((part) => curlLine(base, transactionRequest(deletionsOf(part), { comment }))).join("\n");
  return (
    <Confirm
      title={`Delete ${counted(names.length, "value")}?`}
      action="Delete"
      dangerous
      disabled={stage === "looking" || !is_valid}
      onClose={() => onClose(stage === "done")}
      run={run}
    >
      {/* The selection outlasts searches and folders, so the list may show none of these. */}
      <NameLines label="Selected names" lines={names.map(visibleName)} />
      <p>{outlookText(names.length, needs_steps)}</p>
      {stage !== "done" && <EndsWith key={tied.key} seen={tied.seen} names={names} onShown={() => setStage("asking")} />}
      <CommentField {...field} />
      <button type="button" class="quiet" onClick={() => void copyAndTell(lines())}>
        Copy as curl
      </button>
    </Confirm>
  );
}
