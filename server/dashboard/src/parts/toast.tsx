// A line that says what has just been done, and goes. After a change of values it offers Undo.
import type { ComponentType } from "preact";
import { useEffect } from "preact/hooks";
import { useKey } from "../base/keys";
import { Store, useStore } from "../base/store";
import { serverNow } from "../connection/clock";
import { last_change, restoreLastChange, setLastChange, type Done, type UndoDetails } from "./last_change";

const shown_ms = 6000;
const undo_shown_ms = 20_000;
const failure_shown_ms = 20_000;
const told = new Store<(Done & { is_failure?: boolean }) | null>(null);
const undoing = new Store<Done | null>(null);
let timer: ReturnType<typeof setTimeout> | undefined;

const offersUndo = ({ indexes, settle }: Done) => indexes.length > 0 || settle !== undefined;

function show(message: Done & { is_failure?: boolean }, duration_ms: number): void {
  clearTimeout(timer);
  told.set(message);
  timer = setTimeout(() => told.set(null), duration_ms);
}

/** A change passes its `indexes`, even if they are empty: Undo must not take back an earlier change in its place. */
export function tell(text: string, indexes?: readonly number[], details?: UndoDetails): void {
  const done = { text, indexes: indexes ?? [], ...details };
  show(done, offersUndo(done) ? undo_shown_ms : shown_ms);
  if (indexes) setLastChange(offersUndo(done) ? done : null);
}

/** For a failed change that has no dialog or form to show its error. */
export function tellFailure(text: string): void {
  show({ text, indexes: [], is_failure: true }, failure_shown_ms);
}

/** After a reload, the message stays for the rest of its time. */
function showAgain(change: Done): void {
  const left_ms = Math.min(undo_shown_ms, (change.made_ms ?? 0) + undo_shown_ms - serverNow());
  if (left_ms > 0) show(change, left_ms);
}

export function undoLastChange(): void {
  told.set(null);
  undoing.set(last_change.get());
}

function UndoButton() {
  useKey("Control+z", undoLastChange);
  return (
    <button type="button" title="Ctrl+Z" onClick={undoLastChange}>
      Undo
    </button>
  );
}

interface Props {
  UndoDialog: ComponentType<{ change: Done; onClose(): void }>;
}

export function Toast({ UndoDialog }: Props) {
  const done = useStore(told);
  const undone = useStore(undoing);
  useEffect(() => restoreLastChange(showAgain), []);
  return (
    <>
      <div class="toast" role="status">
        {done && (
          <p class={done.is_failure ? "failure" : ""}>
            <span>{done.text}</span>
            {offersUndo(done) && <UndoButton />}
          </p>
        )}
      </div>
      {undone && <UndoDialog change={undone} onClose={() => undoing.set(null)} />}
    </>
  );
}
