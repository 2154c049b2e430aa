import { useLayoutEffect, type Inputs } from "preact/hooks";

/**
 * Calls `cleanup` as soon as the component is removed or `inputs` change. The cleanup of useEffect() waits for the next
 * paint. Until then, a timer or a response could still navigate or write for a view that is gone.
 */
export function useCleanup(cleanup: () => void, inputs: Inputs = []): void {
  useLayoutEffect(() => cleanup, inputs);
}
