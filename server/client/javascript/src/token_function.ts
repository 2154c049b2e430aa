// Calls the program's function that returns a token. It may hang or throw, and neither is a node's fault.
import { ArgumentError } from "./arguments.js";
import { Attempt, pause, type TokenSource } from "./attempt.js";

/** If the function has thrown, `cause` has that error. */
export class TokenFailure extends Error {}

/** The same source, but each call ends with `signal`, or after `limit_ms()`. */
export function limitedSource(source: TokenSource, signal: AbortSignal, limit_ms: () => number): TokenSource {
  return (refused) => {
    const result = source(refused);
    if (typeof result !== "object") return result;
    return new Promise((resolve, reject) => {
      const waiting = new Attempt(signal);
      const fail = (cause: unknown) => {
        const message = (cause as Error | null)?.message ?? String(cause);
        reject(cause instanceof ArgumentError ? cause : new TokenFailure(`The token function failed: ${message}`, { cause }));
      };
      void result.then(resolve, fail).finally(() => waiting.end());
      void pause(limit_ms(), waiting.signal).then(() => {
        reject(signal.aborted ? signal.reason : new TokenFailure("The token function didn't return in time."));
        waiting.end();
      });
    });
  };
}
