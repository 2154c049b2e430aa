// Delays work on large values until typing pauses.
import { useEffect, useState } from "preact/hooks";

const typing_pause_ms = 400;

/** Returns `value` as it was at the last pause, and null before the first one. */
export function useSettled<T>(value: T): T | null {
  const [settled, setSettled] = useState<T | null>(null);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), typing_pause_ms);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}
