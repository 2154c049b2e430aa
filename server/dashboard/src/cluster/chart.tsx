// A live line chart (uPlot) with a title, a legend and, for those who don't see it, its newest figures as text.
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { alone } from "./chart_points";
import { clock } from "../base/format";
import { Store, useStore } from "../base/store";

export interface Line {
  label: string;
  colour: string;
  dash?: boolean;
}

interface Props {
  title: string;
  lines: Line[];
  /** Seconds, then one row per line; gaps are null. */
  data: (number | null)[][];
  /** The figure of each line now; null: not known. */
  now: (number | null)[];
  format(value: number): string;
  /** The vertical axis goes at least up to that. */
  top_min?: number;
  /** Returns what follows the title, for the position that the mouse points at, or for now (null). */
  remark?(position: number | null): string;
}

const height_px = 128;
const shown_min_s = 60;

/** The moment that the mouse points at, in all charts: its position in their data. */
const pointed = new Store<number | null>(null);

function styleOf(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(name).trim() || "#888";
}

/** At least a minute. */
function timeRange(_: uPlot, first: number | null, last: number | null): [number, number] {
  const end = last ?? Date.now() / 1000;
  return [Math.min(first ?? end, end - shown_min_s), end];
}

/** Before there are two moments uPlot chooses a day of its own: it gets the last minute's two ends. */
function drawn({ data, lines }: Props): uPlot.AlignedData {
  const times = data[0] ?? [];
  if (times.length >= 2) return data as uPlot.AlignedData;
  const end_s = times[0] ?? Date.now() / 1000;
  return [[end_s - shown_min_s, end_s], ...lines.map((_, i) => [null, data[i + 1]?.[0] ?? null])];
}

/** Figures that no line leads to are dots. */
function dots(plot: uPlot, series: number, show: boolean): number[] | null {
  return show ? alone([...(plot.data[series] ?? [])]) : null;
}

function optionsFor(props: Props, width: number): uPlot.Options {
  const axis = {
    stroke: styleOf("--muted"),
    font: `11px ${styleOf("--sans")}`,
    grid: { stroke: styleOf("--line"), width: 1 },
    ticks: { show: false },
  };
  return {
    width,
    height: height_px,
    // Room for half of a time at the right end.
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 }, sync: { key: "cluster" } },
    hooks: { setCursor: [({ cursor }) => pointed.set(cursor.idx ?? null)] },
    scales: { x: { time: true, range: timeRange }, y: { range: (_, __, most) => [0, Math.max((most ?? 0) * 1.15, props.top_min ?? 1)] } },
    axes: [
      { ...axis, space: 80, size: 24, grid: { show: false }, values: (_, ticks) => ticks.map((tick) => clock(tick * 1000)) },
      { ...axis, space: 32, size: 56, values: (_, ticks) => ticks.map((tick) => props.format(tick)) },
    ],
    series: [
      {},
      ...props.lines.map((line) => ({
        label: line.label,
        stroke: styleOf(line.colour),
        width: 1.5,
        spanGaps: false,
        points: { show: true, size: 5, fill: styleOf(line.colour), filter: dots },
        ...(line.dash ? { dash: [5, 4] } : {}),
      })),
    ],
  };
}

export function Chart(props: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  // Drawn anew with another theme, it is to have what it shows by then.
  const latest = useRef(props);
  latest.current = props;
  const shape = props.lines.map((line) => line.label + line.colour).join("|");

  useEffect(() => {
    const element = box.current;
    if (!element) return undefined;
    const make = () => {
      plot.current?.destroy();
      plot.current = new uPlot(optionsFor(latest.current, element.clientWidth), drawn(latest.current), element);
    };
    make();
    const resized = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height: height_px }));
    resized.observe(element);
    const theme = new MutationObserver(make);
    theme.observe(document.documentElement, { attributes: true, attributeFilter: ["data-theme"] });
    return () => {
      resized.disconnect();
      theme.disconnect();
      plot.current?.destroy();
      plot.current = null;
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(drawn(props)), [props.data]);

  const position = useStore(pointed);
  const times = props.data[0] ?? [];
  const at_s = position === null ? undefined : times[position];
  const figureOf = (row: number) => {
    const value = at_s === undefined ? props.now[row] : props.data[row + 1]?.[position ?? 0];
    return typeof value === "number" ? props.format(value) : "–";
  };
  return (
    <figure class="chart">
      <figcaption>
        {props.title}
        {props.remark?.(at_s === undefined ? null : position)} {typeof at_s === "number" && <time>{clock(at_s * 1000)}</time>}
      </figcaption>
      <div class="legend">
        {props.lines.map((line, row) => (
          <span key={line.label} title={line.label}>
            <svg width="14" height="4" aria-hidden="true">
              <line
                x1="0"
                y1="2"
                x2="14"
                y2="2"
                stroke={`var(${line.colour})`}
                stroke-width="3"
                stroke-dasharray={line.dash ? "4 2" : undefined}
              />
            </svg>
            <span class="label">{line.label}</span> <b>{figureOf(row)}</b>
          </span>
        ))}
      </div>
      <div ref={box} aria-hidden="true" />
    </figure>
  );
}
