// Keys for the whole page, such as "Escape", "/" or "Control+k" (on a Mac also with Command).
import { useLayoutEffect, useRef } from "preact/hooks";

function isTyping(target: EventTarget | null): boolean {
  return target instanceof Element && target.closest("input, textarea, select, [contenteditable]") !== null;
}

/** What lies over the page has its own keys. */
function isCovered(): boolean {
  return document.querySelector("dialog[open], :popover-open") !== null;
}

export function useKey(key: string, act: () => void): void {
  const latest = useRef(act);
  latest.current = act;
  // Before the component is painted: a busy browser runs other effects much later.
  useLayoutEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      const is_control = event.ctrlKey || event.metaKey;
      const pressed = is_control ? `Control+${event.key.toLowerCase()}` : event.key;
      if (pressed !== key || event.defaultPrevented || isCovered()) return;
      if ((key.length === 1 || key === "Control+z") && isTyping(event.target)) return;
      event.preventDefault();
      latest.current();
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, [key]);
}
