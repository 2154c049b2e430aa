// Writes need a leader. Without one, the client would retry for 10 seconds before anybody learns why.
import { CairnError, maySucceedLater } from "cairn-client/error";
import { useStore } from "../base/store";
import type { Cluster } from "./api";
import { cairn, connection, type ConnectionState } from "./connection";

const no_leader = "The cluster has no leader.";

export const waiting_text = `${no_leader} Still trying…`;

/** The page uses a node without a leader only if it has found no better one. */
function lacksLeader({ status, cluster }: ConnectionState): boolean {
  return status === "connected" && cluster?.leader === 0;
}

export function useLacksLeader(): boolean {
  return lacksLeader(useStore(connection));
}

/** An election may have ended since the last poll. */
async function hasNewLeader(): Promise<boolean> {
  const answer = await cairn.request({ method: "GET", path: "/v1/cluster" }, { timeout: "1s" }).catch(() => null);
  return answer !== null && (answer as Cluster).leader !== 0;
}

export function mayBeApplied(error: unknown): boolean {
  return error instanceof CairnError && error.outcome === "unknown";
}

/**
 * Runs `write`, or throws at once if there is no leader. `is_repeat`: an earlier attempt at the same change may have
 * been applied. Errors are for problemText().
 */
export async function withLeader<Result>(write: () => Promise<Result>, is_repeat = false): Promise<Result> {
  const about = { status: 503, code: "UNAVAILABLE" };
  if (lacksLeader(connection.get()) && !(await hasNewLeader())) {
    const fate = is_repeat ? "Your earlier attempt may still be applied." : "The change was not sent.";
    throw new CairnError(`${no_leader} ${fate} Try again when a majority of the nodes is up.`, about);
  }
  try {
    return await write();
  } catch (error) {
    if (!maySucceedLater(error) || !lacksLeader(connection.get())) throw error;
    throw new CairnError(no_leader, { ...about, outcome: (error as CairnError).outcome, cause: error });
  }
}
