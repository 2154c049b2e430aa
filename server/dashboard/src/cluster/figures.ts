// The charts' figures: some of every member's metrics, asked every five seconds, as a row of points over time.
import { memberBase, type Cluster } from "../connection/api";
import { ageMs } from "../connection/clock";
import { connection } from "../connection/connection";
import { buckets, growth, parseMetrics, quantile, sum, type Samples } from "./metrics";
import { fetchNode } from "../connection/session";
import { Store } from "../base/store";

export interface NodeFigures {
  disk_ms: number;
  disk_p99_ms: number;
  commit_p50_ms: number;
  commit_p99_ms: number;
  applied_index: number;
  /** Those that succeeded. */
  writes_per_s: number;
  reads_per_s: number;
  /** By reason, such as no_leader. */
  failed_writes_per_s: Readonly<Record<string, number>>;
  failed_reads_per_s: number;
  streams: number;
  memory_bytes: number;
  disk_full: boolean;
  disk_stalled: boolean;
  /** Infinity: it has none. */
  certificate_expires_ms: number;
}

export interface Point {
  at_s: number;
  /** Who led then. */
  leader: number;
  nodes: ReadonlyMap<number, NodeFigures>;
}

const interval_ms = 5000;
const first_interval_ms = 1000;
const timeout_ms = 1500;
const points_max = 120; // ten minutes
/** After a longer pause, a figure says nothing about now, and two looks give no current rate. */
export const figure_age_max_ms = 3 * interval_ms;

export const figures = new Store<Point[]>([]);

interface Look {
  at_ms: number;
  samples: Samples;
}

/** Positions of figures between two that aren't known: no line leads to them. Pure. */
export function alone(row: (number | null | undefined)[]): number[] {
  const known = (position: number) => typeof row[position] === "number";
  return [...row.keys()].filter((position) => known(position) && !known(position - 1) && !known(position + 1));
}

const names = {
  disk: "cairn_disk_append_duration_seconds",
  commit: "cairn_commit_duration_seconds",
  applied: "cairn_raft_applied_index",
  writes: "cairn_writes_total",
  reads: "cairn_reads_total",
  failed_reads: "cairn_failed_reads_total",
  streams: "cairn_streams",
  memory: "cairn_process_resident_memory_bytes",
  disk_full: "cairn_disk_full",
  disk_stalled: "cairn_disk_stalled",
  certificate: "cairn_certificate_expiry_timestamp_seconds",
};

/** In a store other than the default one, these replace the series above. It has none for latency and failures. */
const store_names: Record<string, string | null> = {
  [names.applied]: "cairn_store_applied_index",
  [names.writes]: "cairn_store_writes_total",
  [names.reads]: "cairn_store_reads_total",
  [names.commit]: null,
  [names.failed_reads]: null,
};

/** Gives the store's series the names of the default store's. Pure. */
function ofStore(samples: Samples, store: string): Samples {
  const renamed = Object.entries(store_names).map(([name, own]) => {
    const found = samples.get(own ?? "")?.filter(({ labels }) => labels.store === store) ?? [];
    return [name, found.map(({ value }) => ({ labels: { result: "ok" }, value }))] as const;
  });
  return new Map([...samples, ...renamed]);
}

/** What happened between two looks at one node. Pure. */
export function compare(before: Look, after: Look): NodeFigures {
  const seconds = Math.max(0.001, (after.at_ms - before.at_ms) / 1000);
  const rate = (name: string, wanted?: (labels: Record<string, string>) => boolean) =>
    growth(sum(before.samples, name, wanted), sum(after.samples, name, wanted)) / seconds;
  const milliseconds = (name: string, q: number) =>
    quantile(buckets(before.samples, name), buckets(after.samples, name), q) * 1000;
  const now = (name: string) => sum(after.samples, name);
  const results = (after.samples.get(names.writes) ?? []).map(({ labels }) => labels.result ?? "");
  const writes = results.map((result) => [result, rate(names.writes, (labels) => labels.result === result)] as const);
  return {
    disk_ms: milliseconds(names.disk, 0.5),
    disk_p99_ms: milliseconds(names.disk, 0.99),
    commit_p50_ms: milliseconds(names.commit, 0.5),
    commit_p99_ms: milliseconds(names.commit, 0.99),
    applied_index: now(names.applied),
    writes_per_s: writes.find(([result]) => result === "ok")?.[1] ?? 0,
    reads_per_s: rate(names.reads),
    failed_writes_per_s: Object.fromEntries(writes.filter(([result, per_s]) => result !== "ok" && per_s > 0)),
    failed_reads_per_s: rate(names.failed_reads),
    streams: now(names.streams),
    memory_bytes: now(names.memory),
    disk_full: now(names.disk_full) > 0,
    disk_stalled: now(names.disk_stalled) > 0,
    certificate_expires_ms: now(names.certificate) * 1000 || Infinity,
  };
}

/** Requests that a node couldn't serve. Pure. */
export function failuresPerSecond({ failed_writes_per_s, failed_reads_per_s }: NodeFigures): number {
  return Object.values(failed_writes_per_s).reduce((total, per_s) => total + per_s, failed_reads_per_s);
}

/** Log entries behind the node that is farthest; null: not known, as without the leader's figures. Pure. */
export function lagOf({ nodes, leader }: Omit<Point, "at_s">, id: number): number | null {
  const node = nodes.get(id);
  return node && nodes.has(leader) ? Math.max(...[...nodes.values()].map((other) => other.applied_index)) - node.applied_index : null;
}

const no_nodes: ReadonlyMap<number, NodeFigures> = new Map();

/** With one more; where nobody was asked for a while a point without figures stands, so that no line leads over it. Pure. */
export function withPoint(points: Point[], point: Point): Point[] {
  const last = points[points.length - 1];
  const pause = last && point.at_s - last.at_s > figure_age_max_ms / 1000;
  const between = pause ? [{ ...last, at_s: last.at_s + interval_ms / 1000, nodes: no_nodes }] : [];
  // Points are in the future after the browser's clock was set back.
  return [...points.filter(({ at_s }) => at_s <= point.at_s), ...between, point].slice(-points_max);
}

async function look(base: string, store: string | undefined): Promise<Look | null> {
  const wanted = Object.values(names).flatMap((name) => (store && name in store_names ? (store_names[name] ?? []) : name));
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), timeout_ms);
  try {
    const response = await fetchNode(`${base}/metrics?names=${wanted.join()}`, { signal: abort.signal });
    if (!response.ok) return null;
    const at_ms = performance.now();
    const samples = parseMetrics(await response.text());
    return { at_ms, samples: store ? ofStore(samples, store) : samples };
  } catch {
    return null;
  } finally {
    clearTimeout(timer);
  }
}

function baseOf(cluster: Cluster, id: number): string | null {
  if (id === cluster.node) return connection.get().base;
  const address = cluster.members.find((member) => member.id === id)?.http;
  return address ? memberBase(address) : null;
}

export function startFigures(): () => void {
  const last = new Map<number, Look>();
  let collected_ms = 0;
  const collect = async () => {
    const { cluster, status } = connection.get();
    if (!cluster || status !== "connected" || document.visibilityState !== "visible") return;
    const nodes = new Map<number, NodeFigures>();
    const is_first = ageMs(collected_ms) > figure_age_max_ms;
    collected_ms = Date.now();
    if (is_first) last.clear();
    await Promise.all(
      cluster.members.map(async ({ id }) => {
        const base = baseOf(cluster, id);
        const now = base === null ? null : await look(base, cluster.store);
        const before = last.get(id);
        if (!now) last.delete(id);
        else {
          last.set(id, now);
          if (before) nodes.set(id, compare(before, now));
        }
      }),
    );
    figures.set(withPoint(figures.get(), { at_s: Date.now() / 1000, leader: cluster.leader, nodes }));
    // Figures are between two looks: the first ones shouldn't need the whole interval.
    if (is_first) setTimeout(() => void collect(), first_interval_ms);
  };
  let timer: ReturnType<typeof setInterval> | undefined;
  // Also after a pause: the page was hidden, or no node responded.
  const begin = () => {
    if (ageMs(collected_ms) <= figure_age_max_ms || connection.get().status !== "connected") return;
    clearInterval(timer);
    timer = setInterval(() => void collect(), interval_ms);
    void collect();
  };
  const unsubscribe = connection.subscribe(begin);
  begin();
  return () => {
    unsubscribe();
    clearInterval(timer);
  };
}
