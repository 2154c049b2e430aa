// Says that the page's store is suspended, and how to resume it.
import { hasReason } from "cairn-client/error";
import { useStore } from "../base/store";
import { Command } from "../parts/command";
import { connection } from "../connection/connection";
import { endpointOption, shellWord } from "../connection/curl";
import { currentStore, session } from "../connection/session";
import { all_stores, suspensionText } from "../stores/all_stores";

export function SuspendedNotice() {
  const { base, cluster } = useStore(connection);
  const { status, failure } = useStore(session);
  const name = currentStore();
  // Only the cluster's administrators have the list, and so know of a move.
  const store = useStore(all_stores).stores.find((each) => each.name === name);
  // Without a session, the page learns of the suspension only from the refused sign-in.
  if (!cluster?.suspended && !(status === "stranded" && hasReason(failure, "store_suspended"))) return null;
  const is_for_move = store?.move && store.move.stage !== "arrived";
  return (
    <div class="incident waiting suspended" role="status">
      <span class="incident-title">
        The store {name} is suspended{is_for_move && `: ${suspensionText(store)}`}
      </span>
      <p>
        It keeps its data, but serves no reads or writes.{" "}
        {is_for_move ? "This command cancels a move, but refuses if the store may serve elsewhere:" : "Unless it has moved, a cluster administrator can resume it:"}
      </p>
      <Command text={`cairn store resume ${shellWord(name ?? "NAME")}${endpointOption(base)}`} />
    </div>
  );
}
