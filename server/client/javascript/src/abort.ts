// Lets any number of calls share a signal. Node.js 18 and 20 warn of a memory leak at its eleventh listener.

const listeners = new WeakMap<AbortSignal, { callbacks: Set<() => void>; callAll(): void }>();

/** Calls `callback` when the signal aborts, unless it has already. Returns a function that cancels this. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (!signal) return () => {};
  const listener = listeners.get(signal) ?? { callbacks: new Set(), callAll: (): void => callbacks.forEach((each) => each()) };
  const callbacks: Set<() => void> = listener.callbacks;
  listeners.set(signal, listener);
  if (callbacks.size === 0) signal.addEventListener("abort", listener.callAll);
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (callbacks.size === 0) signal.removeEventListener("abort", listener.callAll);
  };
}
