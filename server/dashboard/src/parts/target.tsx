// Names the cluster and the store that an action applies to, or that a file comes from.
import { useStore } from "../base/store";
import { connection } from "../connection/connection";
import { storeName } from "../connection/session";

export type Scope = "store" | "cluster" | "none";

export function Target({ scope }: { scope: Scope }) {
  const { cluster } = useStore(connection);
  if (scope === "none") return null;
  return (
    <p class="note target">
      Cluster <b>{cluster?.cluster_name || location.host}</b>
      {scope === "store" && <> · store <b>{storeName()}</b></>}
    </p>
  );
}

/** The start of a downloaded file's name, such as "cairn-staging-shop". */
export function fileStem(): string {
  const { cluster } = connection.get();
  return ["cairn", cluster?.cluster_name || cluster?.cluster_id, storeName()].filter(Boolean).join("-").replace(/[^\w.-]+/g, "-");
}
