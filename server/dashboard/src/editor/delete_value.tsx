// The question before a value is deleted.
import { useRef, useState } from "preact/hooks";
import { hasStatus } from "cairn-client/error";
import { deleteRequest } from "cairn-client/requests";
import type { Value } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { cairn } from "../connection/connection";
import { CommentField, useComment } from "../parts/comment";
import { CopyButton } from "../parts/copy";
import { curlLine } from "../connection/curl";
import { EndsWith, useTiedCheck } from "../parts/ends_with";
import { Confirm } from "../parts/dialog";
import { mayBeApplied } from "../connection/leader";
import { tell } from "../parts/toast";
import { deleteValue } from "./own_write";

interface Props {
  /** As it was read: only this version is deleted. */
  value: Value;
  base: string;
  onClose(): void;
  onGone(): void;
  /** Somebody else has changed it meanwhile. */
  onConflict(comment: string): Promise<void>;
}

export function DeleteValue({ value, base, onClose, onGone, onConflict }: Props) {
  const [was_gone, setWasGone] = useState(false);
  const [stage, setStage] = useState<"looking" | "asking" | "done">("looking");
  const { comment, is_valid, field } = useComment();
  const is_uncertain = useRef(false);
  const tied = useTiedCheck({ names: [value.name] });
  const run = async () => {
    await tied.check();
    try {
      await deleteValue(value.name, value.index, comment);
      setStage("done");
    } catch (error) {
      is_uncertain.current ||= mayBeApplied(error);
      if (!hasStatus(error, 412)) throw error;
      if ((await cairn.get(value.name).catch(() => undefined)) === null) {
        setWasGone(true);
        // An attempt without a response may have deleted it, and stays the change that Undo takes back.
        tell("The value was already deleted or has expired.", is_uncertain.current ? undefined : []);
        return "";
      }
      await onConflict(field.typed);
      return "";
    }
    onGone();
    return "";
  };
  return (
    <Confirm
      title={`Delete ${visibleName(value.name)}?`}
      action="Delete"
      dangerous
      disabled={stage === "looking" || !is_valid}
      onClose={was_gone ? onGone : onClose}
      run={run}
    >
      <p>
        The value is deleted only if its index is still {value.index}. Clients that watch it are notified. <CopyButton
          text={() => curlLine(base, deleteRequest(value.name, value.index, comment))}
        />
      </p>
      {stage !== "done" && <EndsWith key={tied.key} seen={tied.seen} names={[value.name]} onShown={() => setStage("asking")} />}
      <CommentField {...field} />
    </Confirm>
  );
}
