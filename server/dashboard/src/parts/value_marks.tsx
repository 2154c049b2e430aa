// Shows what the node has recorded about a value or a change.
import type { Moved } from "cairn-client/values";
import { visibleName } from "../base/bytes";

export function LockBadge() {
  return (
    <span class="badge lock-badge" title="Undo, revert, copy and rename leave locks alone">
      lock
    </span>
  );
}

/** Such as "moved from old/x"; empty: the change is no half of a move. */
export function movedText({ movedFrom, movedTo }: Moved): string {
  const from = movedFrom === undefined ? [] : [`moved from ${visibleName(movedFrom)}`];
  // In a folder that moves up, a name can lose one value and get another.
  const to = movedTo === undefined ? [] : [`${from.length > 0 ? "its old value " : ""}moved to ${visibleName(movedTo)}`];
  return [...from, ...to].join(", ");
}
