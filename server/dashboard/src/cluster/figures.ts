// Collects some of every member's metrics every five seconds, and at the start what the members have kept of them.
import { inStore } from "cairn-client/requests";
import { memberBase, type Cluster } from "../connection/api";
import { ageMs } from "../connection/clock";
import { connection } from "../connection/connection";
import { interval_s, pause_max_s, recordedPoints, withPoint, withRecorded, type ChartFigures, type ChartPoint, type Recent } from "./chart_points";
import { noteRecorded } from "./history_log";
import { lagOf } from "./lag";
import { buckets, growth, parseMetrics, quantile, sum, type Samples } from "./metrics";
import { fetchNode } from "../connection/session";
import { Store } from "../base/store";

export interface NodeFigures {
  disk_ms: number;
  disk_p99_ms: number;
  commit_p50_ms: number;
  commit_p99_ms: number;
  /** As the node's own clients saw it. NaN: they wrote nothing. */
  write_p50_ms: number;
  write_p99_ms: number;
  /** Log entries behind the leader; NaN: not known. */
  lag: number;
  /** Those that succeeded. */
  writes_per_s: number;
  reads_per_s: number;
  /** By reason, such as no_leader. */
  failed_writes_per_s: Readonly<Record<string, number>>;
  failed_reads_per_s: number;
  streams: number;
  memory_bytes: number;
}

export interface Point {
  at_s: number;
  /** Who led then. */
  leader: number;
  nodes: ReadonlyMap<number, NodeFigures>;
}

const interval_ms = interval_s * 1000;
const first_interval_ms = 1000;
const timeout_ms = 1500;
// The charts can do without these meanwhile, and a slow link needs longer for them.
const recent_timeout_ms = 4000;
export const figure_age_max_ms = pause_max_s * 1000;

export const newest_figures = new Store<Point | undefined>(undefined);
export const chart_points = new Store<ChartPoint[]>([]);

interface Look {
  at_ms: number;
  samples: Samples;
}

const names = {
  disk: "cairn_disk_append_duration_seconds",
  commit: "cairn_commit_duration_seconds",
  write: "cairn_write_duration_seconds",
  writes: "cairn_writes_total",
  reads: "cairn_reads_total",
  failed_reads: "cairn_failed_reads_total",
  streams: "cairn_streams",
  memory: "cairn_process_resident_memory_bytes",
  started: "cairn_started_timestamp_seconds",
};

/** In a store other than the default one, these replace the series above. It has none for latency and failures. */
const store_names: Record<string, string | null> = {
  [names.writes]: "cairn_store_writes_total",
  [names.reads]: "cairn_store_reads_total",
  [names.commit]: null,
  [names.write]: null,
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
export function compare(before: Look, after: Look): Omit<NodeFigures, "lag"> {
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
    write_p50_ms: milliseconds(names.write, 0.5),
    write_p99_ms: milliseconds(names.write, 0.99),
    writes_per_s: writes.find(([result]) => result === "ok")?.[1] ?? 0,
    reads_per_s: rate(names.reads),
    failed_writes_per_s: Object.fromEntries(writes.filter(([result, per_s]) => result !== "ok" && per_s > 0)),
    failed_reads_per_s: rate(names.failed_reads),
    streams: now(names.streams),
    memory_bytes: now(names.memory),
  };
}

/** Requests that a node couldn't serve. Pure. */
export function failuresPerSecond({ failed_writes_per_s, failed_reads_per_s }: NodeFigures): number {
  return Object.values(failed_writes_per_s).reduce((total, per_s) => total + per_s, failed_reads_per_s);
}

/** Returns the figures that the charts draw. Pure. */
export function chartPointOf(point: Point): ChartPoint {
  const figuresOf = (id: number, node: NodeFigures): ChartFigures => ({
    writes_per_s: node.writes_per_s,
    reads_per_s: node.reads_per_s,
    failures_per_s: failuresPerSecond(node),
    write_p50_ms: node.write_p50_ms || (id === point.leader ? node.commit_p50_ms : NaN),
    write_p99_ms: node.write_p99_ms || (id === point.leader ? node.commit_p99_ms : NaN),
    lag: point.nodes.has(point.leader) ? node.lag : NaN,
    disk_p99_ms: node.disk_p99_ms,
    streams: node.streams,
    memory_bytes: node.memory_bytes,
  });
  return { at_s: point.at_s, nodes: new Map([...point.nodes].map(([id, node]) => [id, figuresOf(id, node)])) };
}

/** A token of one store doesn't get the time of the start, so for it only falling counters show a restart. Pure. */
export function hasRestarted(before: Samples, after: Samples): boolean {
  const hasFallen = (name: string) => sum(after, name) < sum(before, name);
  return sum(before, names.started) !== sum(after, names.started) || hasFallen(names.writes) || hasFallen(names.reads);
}

/** Returns null if the node doesn't respond in time, or refuses. The charts then have a gap. */
async function readFromNode<Result>(url: string, limit_ms: number, read: (response: Response) => Promise<Result>): Promise<Result | null> {
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(), limit_ms);
  try {
    const response = await fetchNode(url, { signal: abort.signal });
    return response.ok ? await read(response) : null;
  } catch {
    return null;
  } finally {
    clearTimeout(timer);
  }
}

function look(base: string, store: string | undefined): Promise<Look | null> {
  const wanted = Object.values(names).flatMap((name) => (store && name in store_names ? (store_names[name] ?? []) : name));
  return readFromNode(`${base}/metrics?names=${wanted.join()}`, timeout_ms, async (response) => {
    const at_ms = performance.now();
    const samples = parseMetrics(await response.text());
    return { at_ms, samples: store ? ofStore(samples, store) : samples };
  });
}

function baseOf(cluster: Cluster, id: number): string | null {
  if (id === cluster.node) return connection.get().base;
  const address = cluster.members.find((member) => member.id === id)?.http;
  return address ? memberBase(address) : null;
}

async function addRecorded(cluster: Cluster): Promise<void> {
  const now_s = Date.now() / 1000;
  const recents = new Map<number, Recent>();
  const earlier = chart_points.get();
  const read = async (response: Response): Promise<Recent> => ({ received_s: Date.now() / 1000, ...((await response.json()) as Pick<Recent, "samples" | "events">) });
  await Promise.all(
    cluster.members.map(async ({ id }) => {
      const base = baseOf(cluster, id);
      const recent = base === null ? null : await readFromNode(base + inStore("/metrics/recent", cluster.store), recent_timeout_ms, read);
      if (!recent) return;
      recents.set(id, recent);
      noteRecorded(recent);
      // Each response is drawn at once, so that a node that hangs doesn't delay the others' figures.
      const collected = chart_points.get().filter(({ at_s }) => at_s >= now_s);
      chart_points.set(withRecorded([...earlier, ...collected], recordedPoints(recents, !cluster.store, now_s)));
    }),
  );
}

export function startFigures(): () => void {
  const last = new Map<number, Look>();
  let collected_ms = 0;
  const collect = async () => {
    const { cluster, status, views } = connection.get();
    if (!cluster || status !== "connected" || document.visibilityState !== "visible") return;
    const nodes = new Map<number, NodeFigures>();
    const is_first = ageMs(collected_ms) > figure_age_max_ms;
    collected_ms = Date.now();
    if (is_first) {
      last.clear();
      void addRecorded(cluster);
    }
    await Promise.all(
      cluster.members.map(async ({ id }) => {
        const base = baseOf(cluster, id);
        const now = base === null ? null : await look(base, cluster.store);
        const before = last.get(id);
        if (!now) last.delete(id);
        else {
          last.set(id, now);
          if (before && !hasRestarted(before.samples, now.samples)) nodes.set(id, { ...compare(before, now), lag: lagOf(id, cluster, views) ?? NaN });
        }
      }),
    );
    const point = { at_s: Date.now() / 1000, leader: cluster.leader, nodes };
    newest_figures.set(point);
    // Figures are between two looks: the first ones shouldn't need the whole interval.
    if (is_first) setTimeout(() => void collect(), first_interval_ms);
    else chart_points.set(withPoint(chart_points.get(), chartPointOf(point)));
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
