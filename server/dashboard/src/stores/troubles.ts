// What can be wrong with a store, for the list of stores and for the incidents of every view. Pure.
import { sizeText } from "../base/bytes";
import { count } from "../base/format";
import { endpointOf, type Step } from "../connection/commands";
import type { Incident } from "../parts/incident";
import type { Cluster } from "../connection/api";
import { endpointOption } from "../connection/curl";
import { nearly_full_share, percentText } from "../folders/limits";
import type { ListedStore } from "./all_stores";

interface Trouble extends Pick<Incident, "severity" | "effect"> {
  label: string;
  /** The kind of problem that a node reports for it. */
  kind?: string;
  applies(store: ListedStore): boolean;
  step(name: string, cluster: Cluster): Step;
}

export function usedShare({ bytes, maxBytes }: ListedStore): number {
  return maxBytes ? bytes / maxBytes : 0;
}

const cluster_space_step = { text: "Delete values, or give every voter more memory. If you have set --max-data-bytes, raise it too." };

function spaceStep(name: string, cluster: Cluster): Step {
  if (name === "default") return cluster_space_step;
  return { text: `Delete values of ${name}, or raise its quota:`, command: `cairn store update ${name} --max-bytes SIZE${endpointOption(endpointOf(cluster))}` };
}

function statusStep(name: string, cluster: Cluster): Step {
  return { text: `Read the nodes' logs, and check ${name}:`, command: `cairn status --store ${name}${endpointOption(endpointOf(cluster))}` };
}

/** The worst comes first. */
const troubles: Trouble[] = [
  {
    label: "no leader",
    kind: "store_no_leader",
    severity: "outage",
    effect: "Reads and writes wait for an election, which usually takes less than a second.",
    applies: ({ leader }) => leader === 0,
    step: statusStep,
  },
  {
    label: "full",
    severity: "outage",
    effect: "Writes were refused for lack of space. Reads and deletes still work.",
    applies: ({ full, suspended }) => full === true && !suspended,
    step: spaceStep,
  },
  {
    label: "over quota",
    severity: "outage",
    effect: "Values take more than the limit, so writes that add data fail. Reads and deletes still work.",
    applies: (store) => !store.full && !store.suspended && usedShare(store) > 1,
    step: spaceStep,
  },
  {
    label: "damaged",
    kind: "store_damaged",
    severity: "warning",
    effect: "A node has a damaged copy. The leader repairs it if a majority is intact. Otherwise, restore a backup.",
    applies: ({ damagedOn = [] }) => damagedOn.length > 0,
    step: statusStep,
  },
  {
    label: "nearly full",
    severity: "warning",
    effect: `Values take at least ${percentText(nearly_full_share)} of the limit. At the limit, writes that add data fail.`,
    applies: (store) => !store.full && !store.suspended && usedShare(store) >= nearly_full_share && usedShare(store) <= 1,
    step: spaceStep,
  },
  {
    label: "short history",
    kind: "history_short",
    severity: "warning",
    effect: "The history lacks disk space, so older changes can't be undone.",
    applies: ({ short_history_seconds }) => short_history_seconds !== undefined,
    step: (name) => ({ text: `To keep more changes of ${name}, enlarge the disk or raise --history-bytes.` }),
  },
];

export function troublesOf(store: ListedStore): Trouble[] {
  return troubles.filter((trouble) => trouble.applies(store));
}

/** Returns the kinds of problems for which the list of stores shows which stores have them. */
export function kindsNamingStores(stores: readonly ListedStore[]): string[] {
  return stores.flatMap(troublesOf).flatMap(({ kind }) => kind ?? []);
}

/** The default store has no quota, so its limit is that of the cluster. */
function findFullCluster(stores: readonly ListedStore[]): Incident[] {
  const bytes_max = stores.find(({ name }) => name === "default")?.maxBytes;
  const bytes = stores.reduce((sum, store) => sum + store.bytes, 0);
  if (stores.length < 2 || !bytes_max || bytes < nearly_full_share * bytes_max) return [];
  const effect = `All stores together take ${sizeText(bytes)} of ${sizeText(bytes_max)}. At the limit, none can grow.`;
  return [{ severity: "warning", title: `The cluster is ${percentText(bytes / bytes_max)} full`, since_ms: null, effect, steps: [cluster_space_step] }];
}

const named_max = 5;

/** Returns one incident for each kind of trouble. */
export function findStoreTroubles(stores: readonly ListedStore[], cluster: Cluster): Incident[] {
  const found = troubles.flatMap(({ label, severity, effect, applies, step }): Incident[] => {
    // The page has newer figures of its own store, and reports these from them.
    const skipped = ["no leader", "nearly full", "over quota"].includes(label) ? (cluster.store ?? "default") : "";
    const names = stores.filter((store) => store.name !== skipped && applies(store)).map(({ name }) => name);
    if (names.length === 0) return [];
    const named = names.slice(0, named_max);
    const more = names.length > named_max ? ` and ${count(names.length - named_max)} more` : "";
    const title = `${names.length > 1 ? "Stores" : "Store"} ${named.join(", ")}${more}: ${label}`;
    return [{ severity, title, since_ms: null, effect, steps: named.map((name) => step(name, cluster)) }];
  });
  return [...found, ...findFullCluster(stores)];
}
