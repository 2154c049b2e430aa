// Figures over the last 15 minutes: of the whole cluster, then of each node.
import { useMemo } from "preact/hooks";
import type { Cluster } from "../connection/api";
import { sizeText } from "../base/bytes";
import { Chart, type Line } from "./chart";
import type { ChartFigures, ChartPoint } from "./chart_points";
import { chart_points, chartPointOf, type Point } from "./figures";
import { clock, count, milliseconds, rate } from "../base/format";
import { session } from "../connection/session";
import { useStore } from "../base/store";

// Lines are drawn at round numbers of them.
const mebibyte = 1 << 20;

type Row = (number | null)[];
type Pick = (node: ChartFigures) => number;

const colours = ["--series-1", "--series-2", "--series-3", "--series-4", "--series-5", "--series-6", "--series-7"];

function known({ nodes }: ChartPoint, pick: Pick): number[] {
  return [...nodes.values()].map(pick).filter((value) => !Number.isNaN(value));
}

/** Combines the figures of those nodes that have one. */
function combined(points: ChartPoint[], pick: Pick, combine: (a: number, b: number) => number): Row {
  return points.map((point) => known(point, pick)).map((values) => (values.length === 0 ? null : values.reduce((a, b) => combine(a, b))));
}

function nodeRow(points: ChartPoint[], id: number, pick: Pick): Row {
  return points.map((point) => {
    const node = point.nodes.get(id);
    const value = node ? pick(node) : NaN;
    return Number.isNaN(value) ? null : value;
  });
}

/** Says that a sum lacks nodes: at `point`, or else at the last of the `earlier` points where it did. Pure. */
export function missingNodesText(point: ChartPoint | undefined, earlier: ChartPoint[], members: number): string {
  const counted = (each: ChartPoint) => known(each, (node) => node.writes_per_s).length;
  const isPartial = (each: ChartPoint) => counted(each) > 0 && counted(each) < members;
  if (point && isPartial(point)) return ` (${counted(point)} of ${members} nodes)`;
  const last = earlier.filter(isPartial).pop();
  return last ? ` (not all nodes until ${clock(last.at_s * 1000)})` : "";
}

function two(first: string, second: string): Line[] {
  return [
    { label: first, colour: "--series-1" },
    { label: second, colour: "--series-3", dash: true },
  ];
}

/** For each chart: the times, then one row per line. */
function rowsOf(points: ChartPoint[], ids: number[], has_failures: boolean) {
  const time = points.map((point) => point.at_s);
  const each = (pick: Pick) => [time, ...ids.map((id) => nodeRow(points, id, pick))];
  const total = (pick: Pick) => combined(points, pick, (a, b) => a + b);
  // The latency is that of the node whose clients wait longest.
  const highest = (pick: Pick) => combined(points, pick, Math.max);
  return {
    rates: [time, total((node) => node.writes_per_s), total((node) => node.reads_per_s), ...(has_failures ? [total((node) => node.failures_per_s)] : [])],
    latency: [time, highest((node) => node.write_p50_ms), highest((node) => node.write_p99_ms)],
    lag: each((node) => node.lag),
    disk: each((node) => node.disk_p99_ms),
    streams: each((node) => node.streams),
    memory: each((node) => node.memory_bytes / mebibyte),
  };
}

export function ClusterCharts({ cluster, present }: { cluster: Cluster; present: Point }) {
  const points = useStore(chart_points);
  const ids = cluster.members.map((member) => member.id);
  const nodes: Line[] = ids.map((id, i) => ({ label: `node ${id}`, colour: colours[i % colours.length] ?? "--series-1" }));
  // Only the default store has metrics for latency and failures, and only its tokens get those of the nodes.
  const is_default = !cluster.store;
  const sees_nodes = !useStore(session).session?.store;
  const data = useMemo(() => rowsOf(points, ids, is_default), [points, ids.join()]);
  const newest = chartPointOf(present);
  const now = rowsOf([newest], ids, is_default);
  const figuresOf = (chart: keyof typeof data) => ({ data: data[chart], now: now[chart].slice(1).map((row) => row[0] ?? null) });
  const remark = (position: number | null) => (position === null ? missingNodesText(newest, points, ids.length) : missingNodesText(points[position], [], ids.length));
  return (
    <div class={`charts ${(ids.length === 1) === is_default || !sees_nodes ? "of-one" : ""}`} role="group" aria-label="Metrics for the last 15 minutes">
      <Chart
        title="Requests per second"
        remark={remark}
        lines={[...two("writes", "reads"), ...(is_default ? [{ label: "failed", colour: "--bad" }] : [])]}
        {...figuresOf("rates")}
        format={rate}
        top_min={10}
      />
      {is_default && <Chart title="Write latency" lines={two("median", "p99")} {...figuresOf("latency")} format={milliseconds} />}
      {ids.length > 1 && <Chart title="Lag, log entries" lines={nodes} {...figuresOf("lag")} format={count} top_min={10} />}
      {sees_nodes && (
        <>
          <Chart title="Disk latency, p99" lines={nodes} {...figuresOf("disk")} format={milliseconds} />
          <Chart title="Open streams" lines={nodes} {...figuresOf("streams")} format={count} top_min={10} />
          <Chart title="Memory" lines={nodes} {...figuresOf("memory")} format={(value) => sizeText(value * mebibyte)} top_min={32} />
        </>
      )}
    </div>
  );
}
