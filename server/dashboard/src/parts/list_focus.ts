// Keeps the keyboard usable when the element with the focus goes away.

/** Call this after the element has gone. The list gets the focus, or else the view, unless something else has it. */
export function keepFocus(): void {
  const next = document.querySelector<HTMLElement>(".virtual") ?? document.getElementById("main");
  if (document.activeElement === document.body) next?.focus({ preventScroll: true });
}
