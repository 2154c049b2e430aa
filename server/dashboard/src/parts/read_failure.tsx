// Says why a read has failed, and offers to repeat it where that can help.
import { hasStatus } from "cairn-client/error";
import { problemText } from "../connection/api";

export function ReadFailure({ error, again }: { error?: unknown; again(): void }) {
  return (
    <div role="status">
      <p class="bad">{problemText(error)}</p>
      {!hasStatus(error, 400, 403, 410) && (
        <button type="button" onClick={again}>
          Try again
        </button>
      )}
    </div>
  );
}
