// A line that says what has just been done, and goes. After a change of values it offers Undo.
import type { ComponentType } from "preact";
import { useKey } from "../base/keys";
import { Store, useStore } from "../base/store";

export interface Done {
  text: string;
  /** The writes that Undo takes back, oldest first; empty: there are none. */
  indexes: readonly number[];
}

const shown_ms = 6000;
const undo_shown_ms = 20_000;
const told = new Store<Done | null>(null);
const undoing = new Store<Done | null>(null);
let timer: ReturnType<typeof setTimeout> | undefined;

/** The palette offers to undo this change, also after its line has gone. */
export const last_change = new Store<Done | null>(null);

/** A change passes its `indexes`, even if they are empty: Undo must not take back an earlier change in its place. */
export function tell(text: string, indexes?: readonly number[]): void {
  clearTimeout(timer);
  told.set({ text, indexes: indexes ?? [] });
  if (indexes) last_change.set(indexes.length > 0 ? told.get() : null);
  timer = setTimeout(() => told.set(null), indexes?.length ? undo_shown_ms : shown_ms);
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

export function Toast({ UndoDialog }: { UndoDialog: ComponentType<{ change: Done; onClose(): void }> }) {
  const done = useStore(told);
  const undone = useStore(undoing);
  return (
    <>
      <div class="toast" role="status">
        {done && (
          <p>
            <span>{done.text}</span>
            {done.indexes.length > 0 && <UndoButton />}
          </p>
        )}
      </div>
      {undone && <UndoDialog change={undone} onClose={() => undoing.set(null)} />}
    </>
  );
}
