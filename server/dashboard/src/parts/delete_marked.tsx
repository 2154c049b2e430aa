// Deletes the marked values of a list. The page loads this part after the first view.
import { useMemo, useState } from "preact/hooks";
import { hasStatus } from "cairn-client/error";
import { transactionRequest, type Operation } from "cairn-client/requests";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { cairn, connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { bodyBytesMax, operationsMax, step_operations, too_large_text } from "../connection/write_limits";
import { CommentField, useComment } from "./comment";
import { copyAndTell } from "./copy";
import { Confirm } from "./dialog";
import { EndsWith } from "./ends_with";
import { NameLines } from "./out_of_sight";
import { partsOf } from "./parts_of";

/** A value as the list showed it. */
export interface Seen {
  name: string;
  index: number;
}

function deletionsOf(values: readonly Seen[]): Operation[] {
  return values.map(({ name, index }) => ({ delete: { name, index } }));
}

function fitsOneRequest(values: readonly Seen[]): boolean {
  return values.length <= operationsMax() && new Blob([transactionRequest(deletionsOf(values)).body ?? ""]).size <= bodyBytesMax();
}

/** In one transaction, without those that are gone. Returns how many it deleted, or the name of one that has changed. */
async function deleteUnchanged(values: readonly Seen[], comment: string | undefined, onWrite: (index: number) => void): Promise<number | string> {
  for (let left = values; left.length > 0; ) {
    try {
      onWrite((await cairn.txn(deletionsOf(left), { comment })).index);
      return left.length;
    } catch (error) {
      if (!hasStatus(error, 412) || !error.failed?.length) throw error;
      const { failed } = error;
      const changed = failed.find(({ currentIndex }) => currentIndex);
      if (changed) return changed.name;
      const gone = new Set(failed.map(({ operation }) => operation));
      left = left.filter((_, i) => !gone.has(i));
    }
  }
  return 0;
}

export function DeleteAll({ values, onClose }: { values: readonly Seen[]; onClose(is_done: boolean): void }) {
  const { base } = connection.get();
  const names = useMemo(() => values.map(({ name }) => name), [values]);
  const [needs_steps, setNeedsSteps] = useState(() => !fitsOneRequest(values));
  const parts = useMemo(() => partsOf(values, needs_steps ? step_operations : operationsMax()), [values, needs_steps]);
  const { comment, is_valid, field } = useComment();
  const offerSteps = (error: unknown) => {
    // 409: too many values are tied to these.
    if (needs_steps || values.length <= step_operations || !hasStatus(error, 409, 413)) throw error;
    setNeedsSteps(true);
    throw new Error(too_large_text, { cause: error });
  };
  const [stage, setStage] = useState<"looking" | "asking" | "done">("looking");
  const run = async () => {
    let deleted = 0;
    const indexes: number[] = [];
    for (const part of parts) {
      const outcome = await deleteUnchanged(part, comment, (index) => indexes.push(index)).catch(offerSteps);
      if (typeof outcome === "string") {
        const state = deleted === 0 ? "Nothing was deleted." : `Stopped after deleting ${counted(deleted, "value")}.`;
        throw new Error(`${visibleName(outcome)} has changed meanwhile. ${state} Check it, and select it again.`);
      }
      deleted += outcome;
    }
    setStage("done");
    const gone = values.length - deleted;
    return { indexes, text: `${counted(deleted, "value")} deleted.${gone > 0 ? ` ${count(gone)} had ended already.` : ""}` };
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
      <p>
        {parts.length === 1
          ? "They are deleted in one transaction: all of them or none."
          : `They are deleted in ${parts.length} transactions.`}{" "}
        If one has changed meanwhile, the deletion stops. You can restore each one from its history.
      </p>
      {stage !== "done" && <EndsWith names={names} onShown={() => setStage("asking")} />}
      <CommentField {...field} />
      <button type="button" class="quiet" onClick={() => void copyAndTell(lines())}>
        Copy as curl
      </button>
    </Confirm>
  );
}
