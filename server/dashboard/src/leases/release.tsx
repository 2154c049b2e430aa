// The question before somebody else's lock is released, or another value of the Locks view is deleted.
import { hasStatus } from "cairn-client/error";
import { deleteRequest } from "cairn-client/requests";
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { cairn, connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { CommentField, useComment } from "../parts/comment";
import { CopyButton } from "../parts/copy";
import { Confirm } from "../parts/dialog";
import { EndsWith } from "../parts/ends_with";
import { holderText, type LockRow } from "./lock_rows";
import { isSecret } from "../base/secrets";

interface Props {
  /** As it was shown: only this version is deleted. */
  row: LockRow;
  onClose(is_gone: boolean): void;
}

export function Release({ row, onClose }: Props) {
  const { name, index, lock } = row;
  const [action, done] = lock ? ["Release", "released"] : ["Delete", "deleted"];
  const [stage, setStage] = useState<"looking" | "asking" | "changed" | "gone">("looking");
  const { comment, is_valid, field } = useComment();
  const run = async () => {
    let outcome = lock ? "Released." : "Deleted.";
    try {
      await cairn.delete(name, { index, comment });
    } catch (error) {
      if (!hasStatus(error, 412)) throw error;
      if (error.currentIndex) {
        setStage("changed");
        const holder = lock ? ", and may have another holder" : "";
        throw new Error(`Nothing was ${done}: it was written meanwhile${holder}. Check it first.`, { cause: error });
      }
      outcome = `It was already ${done} or has expired.`;
    }
    setStage("gone");
    return outcome;
  };
  return (
    <Confirm
      title={`${action} ${visibleName(name)}?`}
      action={action}
      dangerous
      disabled={stage !== "asking" || !is_valid}
      onClose={() => onClose(stage === "gone")}
      run={run}
    >
      {row.text && !isSecret(name, row.text) && <p class="mono cut">{row.masked ?? holderText(row)}</p>}
      {stage !== "gone" && (
        <p>
          This deletes the value if its index is still {index}.
          {lock && " Its holder keeps running until it notices, while another program can already take over."}
        </p>
      )}
      {(stage === "looking" || stage === "asking") && <EndsWith names={[name]} onShown={() => setStage("asking")} />}
      <CommentField {...field} />
      <CopyButton text={() => curlLine(connection.get().base, deleteRequest(name, index, comment))} />
    </Confirm>
  );
}
