// Says how to write the first value, while the store has none.
import type { JSX } from "preact";
import { setRequest } from "cairn-client/requests";
import { goTo } from "../base/place";
import { useStore } from "../base/store";
import type { Cluster } from "../connection/api";
import { connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { mayWrite } from "../connection/rights";
import { useGrants } from "../connection/session";
import { storeUsage } from "../folders/limits";
import { Command } from "../parts/command";

const example_name = "greeting";

export function FirstValue({ cluster }: { cluster: Cluster }): JSX.Element | null {
  const { base, has_stores } = useStore(connection);
  const may_write = mayWrite(useGrants(), example_name);
  // Beside other stores, the default one often stays empty for good.
  const is_unused = has_stores && !cluster.store;
  // A node that isn't ready may only lack the values.
  if (storeUsage(cluster)?.values !== 0 || !cluster.ready || !may_write || is_unused) return null;
  return (
    <div class="panel first-value">
      <h2>No values yet</h2>
      <p>Write the first one here, or with this command.</p>
      <Command text={curlLine(base, setRequest(example_name, "hello"))} />
      <button type="button" class="primary" onClick={() => goTo({ view: "values", prefix: "", search: "", name: "" })}>
        Create value
      </button>
    </div>
  );
}
