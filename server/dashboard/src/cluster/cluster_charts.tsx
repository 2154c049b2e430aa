// Figures over the last ten minutes: of the whole cluster, then of each node.
import { useMemo } from "preact/hooks";
import type { Cluster } from "../connection/api";
import { sizeText } from "../base/bytes";
import { Chart, type Line } from "./chart";
import { failuresPerSecond, figures, lagOf, type NodeFigures, type Point } from "./figures";
import { count, milliseconds, rate } from "../base/format";
import { session } from "../connection/session";
import { useStore } from "../base/store";

// Lines are drawn at round numbers of them.
const mebibyte = 1 << 20;

type Row = (number | null)[];
type Pick = (node: NodeFigures) => number;

const colours = ["--series-1", "--series-2", "--series-3", "--series-4", "--series-5", "--series-6", "--series-7"];

/** Of all that could be asked. */
function total(points: Point[], pick: Pick): Row {
  const sum = (nodes: Iterable<NodeFigures>) => [...nodes].reduce((so_far, node) => so_far + pick(node), 0);
  return points.map(({ nodes }) => (nodes.size === 0 ? null : sum(nodes.values())));
}

function ofNode(points: Point[], id: (point: Point) => number, pick: Pick): Row {
  return points.map((point) => {
    const node = point.nodes.get(id(point));
    const value = node ? pick(node) : NaN;
    return Number.isNaN(value) ? null : value;
  });
}

function two(first: string, second: string): Line[] {
  return [
    { label: first, colour: "--series-1" },
    { label: second, colour: "--series-3", dash: true },
  ];
}

/** For each chart: the times, then one row per line. */
function rowsOf(points: Point[], ids: number[], has_failures: boolean) {
  const time = points.map((point) => point.at_s);
  const each = (pick: Pick) => [time, ...ids.map((id) => ofNode(points, () => id, pick))];
  const ofLeader = (pick: Pick) => ofNode(points, (point) => point.leader, pick);
  return {
    rates: [
      time,
      total(points, (node) => node.writes_per_s),
      total(points, (node) => node.reads_per_s),
      ...(has_failures ? [total(points, failuresPerSecond)] : []),
    ],
    latency: [time, ofLeader((node) => node.commit_p50_ms), ofLeader((node) => node.commit_p99_ms)],
    lag: [time, ...ids.map((id) => points.map((point) => lagOf(point, id)))],
    disk: each((node) => node.disk_p99_ms),
    streams: each((node) => node.streams),
    memory: each((node) => node.memory_bytes / mebibyte),
  };
}

export function ClusterCharts({ cluster, present }: { cluster: Cluster; present: Point }) {
  const points = useStore(figures);
  const ids = cluster.members.map((member) => member.id);
  const nodes: Line[] = ids.map((id, i) => ({ label: `node ${id}`, colour: colours[i % colours.length] ?? "--series-1" }));
  // Only the default store has metrics for latency and failures, and only its tokens get those of the nodes.
  const is_default = !cluster.store;
  const sees_nodes = !useStore(session).session?.store;
  const data = useMemo(() => rowsOf(points, ids, is_default), [points, ids.join()]);
  const now = rowsOf([present], ids, is_default);
  const figuresOf = (chart: keyof typeof data) => ({ data: data[chart], now: now[chart].slice(1).map((row) => row[0] ?? null) });
  const asked = present.nodes.size;
  const of_some = asked > 0 && asked < ids.length ? ` (${asked} of ${ids.length} nodes)` : "";
  return (
    <div class={`charts ${(ids.length === 1) === is_default || !sees_nodes ? "of-one" : ""}`} role="group" aria-label="Metrics for the last 10 minutes">
      <Chart
        title={`Requests per second${of_some}`}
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
