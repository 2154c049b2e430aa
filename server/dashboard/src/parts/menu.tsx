// "⋯": what is seldom used, or dangerous. The browser closes it on Escape and on a click elsewhere.
import { useId, useRef } from "preact/hooks";
import { Sign } from "./sign";

export interface MenuItem {
  label: string;
  danger?: boolean;
  disabled?: boolean;
  onSelect(): void;
}

const edge_px = 8;

/** Under the button where there is room, else over it. */
function placeBy(button: HTMLElement, menu: HTMLElement): void {
  const { left, right, top, bottom } = button.getBoundingClientRect();
  const { width, height } = menu.getBoundingClientRect();
  const is_below = bottom + height + edge_px <= innerHeight;
  menu.style.top = `${is_below ? bottom + 4 : Math.max(edge_px, top - height - 4)}px`;
  menu.style.left = `${Math.max(edge_px, right - width < edge_px ? left : right - width)}px`;
}

function moveFocus(menu: HTMLElement, key: string): boolean {
  const items = [...menu.querySelectorAll<HTMLElement>("button:not(:disabled)")];
  const at = items.indexOf(document.activeElement as HTMLElement);
  const moves: Record<string, number> = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: -1 };
  const target = moves[key];
  if (target === undefined) return false;
  items[(target + items.length) % items.length]?.focus();
  return true;
}

/** `label` says what the actions are for, such as "Actions for node 2". */
export function Menu({ label, items }: { label: string; items: readonly MenuItem[] }) {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const menu = useRef<HTMLDivElement>(null);
  return (
    <>
      <button
        type="button"
        class="quiet icon"
        ref={button}
        aria-label={label}
        title={label}
        aria-haspopup="menu"
        popovertarget={id}
      >
        <Sign name="more" />
      </button>
      <div
        id={id}
        class="menu"
        role="menu"
        aria-label={label}
        popover="auto"
        ref={menu}
        onToggle={(event) => {
          if (event.newState !== "open" || !button.current || !menu.current) return;
          placeBy(button.current, menu.current);
          moveFocus(menu.current, "Home");
        }}
        onKeyDown={(event) => {
          if (moveFocus(event.currentTarget, event.key)) event.preventDefault();
        }}
      >
        {items.map(({ label: text, danger, disabled, onSelect }) => (
          <button
            key={text}
            type="button"
            role="menuitem"
            class={danger ? "danger" : ""}
            disabled={disabled}
            onClick={() => {
              menu.current?.hidePopover();
              onSelect();
            }}
          >
            {text}
          </button>
        ))}
      </div>
    </>
  );
}
