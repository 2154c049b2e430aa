// What is open beside a list; on a phone in front of it. Escape closes it.
import type { ComponentChildren } from "preact";
import { useCleanup } from "../base/cleanup";
import { useKey } from "../base/keys";
import { keepFocus } from "./list_focus";
import { Sign } from "./sign";

interface Props {
  title: string;
  /** In place of the title, which then is only its name. */
  heading?: ComponentChildren;
  /** Beside the button that closes it. */
  actions?: ComponentChildren;
  onClose(): void;
  children: ComponentChildren;
}

/** What had the focus may be gone with the panel, unless another one has come in its place. */
function keepFocusAfterPanel(): void {
  if (!document.querySelector(".side-panel")) keepFocus();
}

export function SidePanel({ title, heading, actions, onClose, children }: Props) {
  useKey("Escape", onClose);
  useCleanup(() => setTimeout(keepFocusAfterPanel));
  return (
    <aside class="side-panel" aria-label={title}>
      <header>
        <h2 class={heading ? "cut mono" : "cut"} title={title}>
          {heading ?? title}
        </h2>
        {actions}
        <button type="button" class="quiet icon" aria-label="Close" title="Close (Escape)" onClick={onClose}>
          <Sign name="close" />
        </button>
      </header>
      {children}
    </aside>
  );
}
