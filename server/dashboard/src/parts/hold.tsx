// A list holds still while somebody aims at its rows: with the pointer, a finger or the keys.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { own_writes } from "../connection/connection";

export interface Hold {
  is_held: boolean;
  /** Handlers for the list, and for the element around its rows. */
  list: { onKeyDownCapture(): void; onFocus(event: FocusEvent): void; onBlur(): void };
  rows: Record<"onPointerMove" | "onPointerDown" | "onPointerLeave", (event: PointerEvent) => void>;
}

// A pointer that was left on a list must not stop it for good. A finger is gone as soon as it is lifted.
const rest_ms = 15_000;
const touch_rest_ms = 5000;

/** The hold ends when the view shows another `list`, and when this page changes something. */
export function useHold(list: object): Hold {
  const [by, setBy] = useState<"pointer" | "touch" | "keys" | null>(null);
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useLayoutEffect(() => setBy(null), [list]);
  useEffect(() => {
    const unsubscribe = own_writes.subscribe(() => setBy(null));
    return () => {
      unsubscribe();
      clearTimeout(timer.current);
    };
  }, []);
  const handlers = useMemo(() => {
    const begin = (next: typeof by) => {
      setBy(next);
      clearTimeout(timer.current);
      timer.current = setTimeout(() => setBy(null), next === "touch" ? touch_rest_ms : rest_ms);
    };
    const end = (ended: typeof by) => setBy((now) => (now === ended ? null : now));
    const point = ({ pointerType }: PointerEvent) => begin(pointerType === "touch" ? "touch" : "pointer");
    const onFocus = ({ target }: FocusEvent) => {
      if ((target as Element).matches(":focus-visible")) begin("keys");
    };
    return {
      list: { onKeyDownCapture: () => begin("keys"), onFocus, onBlur: () => end("keys") },
      rows: { onPointerMove: point, onPointerDown: point, onPointerLeave: () => end("pointer") },
    };
  }, []);
  return { is_held: by !== null, ...handlers };
}

/** Above a list. `waiting` is what it holds back, such as "3 new events"; empty: nothing. The note moves no row. */
export function HoldNote({ waiting }: { waiting: string }) {
  return (
    <div class="hold-note">
      <p class={waiting ? "" : "sr"}>
        {/* The number changes too often to be read aloud. */}
        <span role="status">{waiting && "Holding still"}</span>
        {waiting && ` · ${waiting}`}
      </p>
    </div>
  );
}
