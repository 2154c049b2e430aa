// A read that a view repeats whenever its subject changes.
import { useEffect, useState } from "preact/hooks";

export interface ReadState<Result> {
  /** The result is undefined during the read, and after a failure. */
  result?: Result;
  error?: unknown;
  again(): void;
}

/** Calls `read` once, and again when `key` changes. */
export function useRead<Result>(key: unknown, read: (signal: AbortSignal) => Promise<Result>): ReadState<Result> {
  const [round, setRound] = useState(0);
  const [outcome, setOutcome] = useState<{ key: unknown; round: number; result?: Result; error?: unknown } | null>(null);
  useEffect(() => {
    const abort = new AbortController();
    const end = (ended: { result: Result } | { error: unknown }) =>
      abort.signal.aborted || setOutcome({ key, round, ...ended });
    read(abort.signal).then(
      (result) => end({ result }),
      (error: unknown) => end({ error }),
    );
    return () => abort.abort();
  }, [key, round]);
  const current = outcome !== null && outcome.key === key && outcome.round === round ? outcome : undefined;
  return { result: current?.result, error: current?.error, again: () => setRound(round + 1) };
}
