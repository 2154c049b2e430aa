// A line that says what has just been done, and goes. After a change of values it offers Undo.
import type { ComponentType } from "preact";
import { useKey } from "../base/keys";
import { Store, useStore } from "../base/store";

export interface Done {
  text: string;
  /** The writes that Undo takes back, oldest first; empty: there are none. */
  indexes: readonly number[];
  /** Takes the change back, in place of an undo from the history. */
  undo?: () => void;
}

const shown_ms = 6000;
const undo_shown_ms = 20_000;
const failure_shown_ms = 20_000;
const told = new Store<(Done & { is_failure?: boolean }) | null>(null);
const undoing = new Store<Done | null>(null);
let timer: ReturnType<typeof setTimeout> | undefined;

/** The palette offers to undo this change, also after its line has gone. */
export const last_change = new Store<Done | null>(null);

/** A change passes its `indexes`, even if they are empty: Undo must not take back an earlier change in its place. */
export function tell(text: string, indexes?: readonly number[], undo?: () => void): void {
  clearTimeout(timer);
  told.set({ text, indexes: indexes ?? [], undo });
  if (indexes) last_change.set(indexes.length > 0 ? told.get() : null);
  timer = setTimeout(() => told.set(null), indexes?.length ? undo_shown_ms : shown_ms);
}

/** For a failed change that has no dialog or form to show its error. With `undo`, the message offers Undo. */
export function tellFailure(text: string, undo?: () => void): void {
  clearTimeout(timer);
  told.set({ text, indexes: [], undo, is_failure: true });
  timer = setTimeout(() => told.set(null), failure_shown_ms);
}

export function undoLastChange(): void {
  told.set(null);
  const change = last_change.get();
  if (change?.undo) change.undo();
  else undoing.set(change);
}

function UndoButton() {
  useKey("Control+z", undoLastChange);
  return (
    <button type="button" title="Ctrl+Z" onClick={undoLastChange}>
      Undo
    </button>
  );
}

export function Toast({ UndoDialog }: { UndoDialog: ComponentType<{ change: Done; onClose(): void }> }) {
  const done = useStore(told);
  const undone = useStore(undoing);
  return (
    <>
      <div class="toast" role="status">
        {done && (
          <p class={done.is_failure ? "failure" : ""}>
            <span>{done.text}</span>
            {done.indexes.length > 0 && <UndoButton />}
            {done.is_failure && done.undo && <button type="button" onClick={done.undo}>Undo</button>}
          </p>
        )}
      </div>
      {undone && <UndoDialog change={undone} onClose={() => undoing.set(null)} />}
    </>
  );
}
