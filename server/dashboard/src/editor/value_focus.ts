// Moves the keyboard focus into a value, which may still be loading.
import { useEffect } from "preact/hooks";
import { Store, useStore } from "../base/store";

/** Matches the editable text, before and after CodeMirror is loaded. */
export const text_selector = ".text-field :is(textarea, .cm-content)";

const requested_name = new Store<string | null>(null);
const written_name = new Store<string | null>(null);

export function focusValue(name: string): void {
  requested_name.set(name);
}

/** A write disables or removes the button that had the focus. The text doesn't get it: there, Ctrl+Z wouldn't undo the write. */
export function keepFocusInValue(name: string): void {
  written_name.set(name);
}

/** For the panel of a loaded value. With `takes_focus`, it gets the focus when it opens, even without focusValue(). */
export function useValueFocus(name: string, takes_focus: boolean): void {
  const requested = useStore(requested_name);
  useEffect(() => {
    if (takes_focus) document.querySelector<HTMLElement>(text_selector)?.focus();
  }, []);
  useEffect(() => {
    if (requested !== name) return;
    requested_name.set(null);
    // An image has no text field.
    (document.querySelector<HTMLElement>(text_selector) ?? document.querySelector<HTMLElement>(".side-panel button"))?.focus();
  }, [requested]);
  const written = useStore(written_name);
  useEffect(() => {
    if (written !== name) return;
    written_name.set(null);
    if (document.activeElement?.matches("body, :disabled")) document.querySelector<HTMLElement>(".side-panel .panel-body")?.focus();
  }, [written]);
}
