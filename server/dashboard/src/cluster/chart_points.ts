// What the charts draw: the figures that the nodes have kept, and after them those that this page has collected. Pure.

/** A figure that isn't known is NaN. */
export interface ChartFigures {
  writes_per_s: number;
  reads_per_s: number;
  failures_per_s: number;
  /** As the node's clients saw it. A leader without clients of its own has the time to commit instead. */
  write_p50_ms: number;
  write_p99_ms: number;
  lag: number;
  disk_p99_ms: number;
  streams: number;
  memory_bytes: number;
}

/** No line leads over a point without nodes. */
export interface ChartPoint {
  at_s: number;
  nodes: ReadonlyMap<number, ChartFigures>;
}

/** One of the samples of GET /metrics/recent. */
export interface RecentSample {
  age_seconds: number;
  duration_seconds: number;
  node?: {
    writes_per_second: number;
    reads_per_second: number;
    failures_per_second: number;
    commit_p50_seconds: number | null;
    commit_p99_seconds: number | null;
    write_p50_seconds?: number | null;
    write_p99_seconds?: number | null;
    disk_p99_seconds: number | null;
    streams: number;
    memory_bytes: number | null;
  };
  store?: {
    state: "leader" | "follower" | "idle";
    writes_per_second?: number;
    reads_per_second?: number;
    lag_entries?: Record<string, number | null>;
  };
}

/** For an election, `node` is the new leader. */
export type RecentEvent = { age_seconds: number; node: number } & ({ type: "election"; term: number } | { type: "restart" });

/** A node's samples, and the browser's time when they arrived. Ages need no agreement between clocks. */
export interface Recent {
  received_s: number;
  samples: readonly RecentSample[];
  events: readonly RecentEvent[];
}

export const interval_s = 5;
export const shown_s = 15 * 60;
/** After a longer pause, a figure says nothing about now, and two readings give no current rate. */
export const pause_max_s = 3 * interval_s;
// A page that is hidden and shown again collects more often than the interval.
const points_max = (2 * shown_s) / interval_s;

/** Returns the positions of figures between two that aren't known: no line leads to them. */
export function alone(row: (number | null | undefined)[]): number[] {
  const known = (position: number) => typeof row[position] === "number";
  return [...row.keys()].filter((position) => known(position) && !known(position - 1) && !known(position + 1));
}

/** Adds the newest point, and before it a gap if nothing is known of the time since the last one. */
export function withPoint(points: readonly ChartPoint[], point: ChartPoint): ChartPoint[] {
  const last = points[points.length - 1];
  const gap = last && point.at_s - last.at_s > pause_max_s ? [{ at_s: last.at_s + interval_s, nodes: new Map() }] : [];
  // Points are in the future after the browser's clock was set back.
  return [...points, ...gap, point].filter(({ at_s }) => at_s <= point.at_s && at_s >= point.at_s - shown_s).slice(-points_max);
}

/** A long sample means that the node was paused, so its averages describe no moment. */
function sampleAt({ received_s, samples }: Recent, at_s: number): RecentSample | undefined {
  const age_s = received_s - at_s;
  const found = samples.find(({ age_seconds }) => age_seconds <= age_s);
  return found && age_s <= found.age_seconds + found.duration_seconds && found.duration_seconds <= pause_max_s ? found : undefined;
}

/** The leader knows the lag of a member best. Two leaders mean a change, or a partition. Without any, the member's own figure counts. */
function recordedLag(id: number, samples: ReadonlyMap<number, RecentSample>): number {
  const own = samples.get(id);
  if (own?.store?.state === "idle") return 0;
  const leaders = [...samples.values()].filter(({ store }) => store?.state === "leader");
  const witnesses = leaders.length === 0 && own?.store ? [own] : leaders;
  const lags = witnesses.map(({ store }) => store?.lag_entries?.[id]).map((lag) => (lag === undefined ? 0 : (lag ?? NaN)));
  return lags.length === 0 ? NaN : Math.max(...lags);
}

function recordedFigures({ node, store }: RecentSample, lag: number, is_default_store: boolean): ChartFigures {
  const milliseconds = (seconds: number | null | undefined) => (seconds ?? NaN) * 1000;
  const rates = is_default_store ? node : store;
  const leader = store?.state === "leader" ? node : undefined;
  return {
    writes_per_s: rates?.writes_per_second ?? NaN,
    reads_per_s: rates?.reads_per_second ?? NaN,
    failures_per_s: node?.failures_per_second ?? NaN,
    write_p50_ms: milliseconds(node?.write_p50_seconds ?? leader?.commit_p50_seconds),
    write_p99_ms: milliseconds(node?.write_p99_seconds ?? leader?.commit_p99_seconds),
    lag,
    disk_p99_ms: milliseconds(node?.disk_p99_seconds),
    streams: node?.streams ?? NaN,
    memory_bytes: node?.memory_bytes ?? NaN,
  };
}

/** Returns a point for every interval before `now_s` of which some node has a sample. */
export function recordedPoints(recents: ReadonlyMap<number, Recent>, is_default_store: boolean, now_s: number): ChartPoint[] {
  const points: ChartPoint[] = [];
  // A node's newest sample is one interval old at most, plus a late tick.
  const newest_s = now_s - interval_s - 0.5;
  for (let at_s = newest_s; at_s >= now_s - shown_s; at_s -= interval_s) {
    const samples = new Map<number, RecentSample>();
    for (const [id, recent] of recents) {
      const sample = sampleAt(recent, at_s);
      if (sample) samples.set(id, sample);
    }
    const nodes = [...samples].map(([id, sample]) => [id, recordedFigures(sample, recordedLag(id, samples), is_default_store)] as const);
    if (nodes.length > 0) points.unshift({ at_s, nodes: new Map(nodes) });
  }
  return points;
}

/** Fills the times without figures. What the page already has stays, since a node that has restarted has lost it. */
export function withRecorded(points: readonly ChartPoint[], recorded: readonly ChartPoint[]): ChartPoint[] {
  const isNear = (point: ChartPoint, others: readonly ChartPoint[]) => others.some(({ at_s }) => Math.abs(at_s - point.at_s) <= interval_s / 2);
  const kept = points.filter((point) => point.nodes.size > 0 || !isNear(point, recorded));
  const all = [...kept, ...recorded.filter((point) => !isNear(point, kept))];
  return all.sort((a, b) => a.at_s - b.at_s).reduce<ChartPoint[]>(withPoint, []);
}
