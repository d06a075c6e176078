// Plots: lines over the time of rounds, and bars for days or months.

import { html, useEffect, useRef } from "../vendor/preact.js";
import uPlot from "../vendor/uplot.js";
import { clock, compact, number, time } from "../lib/format.js";
import { empty } from "./basics.js";
import { theme } from "./shell.js";

/** Lines differ in their dashes as well as in their colours. */
const DASHES = [[], [7, 4], [2, 3], [12, 3], [1, 6]];
const WHOLE_STEPS = Array.from({ length: 16 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();

/** A canvas cannot read CSS variables, so an element resolves them. */
function resolveColor(element, name) {
  element.style.outlineColor = `var(--${name})`;
  return getComputedStyle(element).outlineColor;
}

/** The two kinds of x axis. `describe` names a row in the legend. */
const ROUNDS = {
  label: "Round",
  x: (row) => row.time_ms,
  describe: (row) => `${row.round}, ${time(row.time_ms)}${row.suspect_rounds ? ", suspect" : ""}`,
  tick: (ms) => (ms % 1000 ? "" : clock(ms)),
};
const PERIODS = {
  label: "Period",
  x: (_, at) => at,
  describe: (row) => row.period,
  tick: (at, rows) => rows[at]?.period ?? "",
  scale: { time: false, range: (plot) => [-0.5, (plot.data[0]?.length ?? 1) - 0.5] },
  axis: { incrs: WHOLE_STEPS },
  series: (color) => ({ paths: uPlot.paths.bars({ size: [0.7, 64] }), width: 0, fill: color }),
};

/** Whether the cluster settled no rounds for a while after a row. A line across that time would invent values. */
function isBeforePause(rows, at) {
  const step = (from) => rows[from + 1]?.time_ms - rows[from]?.time_ms || 0;
  return step(at) > 5 * (Math.max(step(at - 1), step(at + 1)) || Infinity);
}

const pixelOf = (plot, row) => plot.valToPos(row.time_ms, "x", true);
const pauses = (plot, rows) =>
  rows.flatMap((row, at) => (isBeforePause(rows, at) ? [[pixelOf(plot, row), pixelOf(plot, rows[at + 1])]] : []));

function shadeSuspect(plot, rows, color) {
  const { ctx, bbox } = plot;
  const x = (row) => pixelOf(plot, row);
  ctx.save();
  ctx.fillStyle = color;
  rows.forEach((row, at) => {
    if (!row.suspect_rounds) return;
    const neighbours = [!isBeforePause(rows, at - 1) && rows[at - 1], !isBeforePause(rows, at) && rows[at + 1]];
    const [from, to] = neighbours.map((next) => Math.round((x(next || row) + x(row)) / 2));
    ctx.fillRect(from, bbox.top, Math.max(to - from, 2), bbox.height);
  });
  ctx.restore();
}

function createPlot(element, kind, lines, height, rows) {
  const color = (name) => () => resolveColor(element, name);
  const axis = { stroke: color("muted"), font: "12px system-ui", ticks: { show: false } };
  // Without a cursor, the legend shows the latest row.
  const legend = (format) => (_plot, _value, _series, at) => format(rows.current[at] ?? rows.current.at(-1));
  const options = {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [10, 28, 0, 0],
    cursor: { y: false, drag: { x: false } },
    legend: {
      markers: {
        dash: (_, series) => ["solid", "dashed", "dotted", "dashed", "dotted"][series - 1],
        stroke: (_, series) => `var(--${lines[series - 1].color})`,
        fill: () => null,
      },
    },
    scales: { x: { ...kind.scale }, y: { range: (_, min, max) => [Math.min(0, min), Math.max(1, max * 1.1)] } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((x) => kind.tick(x, rows.current)),
        ...kind.axis,
      },
      {
        ...axis,
        size: 48,
        incrs: WHOLE_STEPS,
        grid: { stroke: color("line"), width: 1 },
        values: (_, ticks) => ticks.map(compact),
      },
    ],
    series: [
      { label: kind.label, value: legend(kind.describe) },
      ...lines.map((line, at) => ({
        label: line.label,
        stroke: color(line.color),
        fill: at === 0 ? color(`${line.color}-soft`) : undefined,
        width: 2,
        dash: DASHES[at].map((length) => length * devicePixelRatio),
        points: { show: false },
        gaps: (plot) => pauses(plot, rows.current),
        value: legend((row) => number(line.value(row))),
        ...kind.series?.(color(line.color)),
      })),
    ],
    hooks: { draw: [(plot) => shadeSuspect(plot, rows.current, resolveColor(element, "shade"))] },
  };
  return new uPlot(options, [], element);
}

function Plot({ kind, rows, lines, height = 180 }) {
  const [element, plot, latest] = [useRef(), useRef(), useRef()];
  latest.current = rows;
  useEffect(() => {
    plot.current = createPlot(element.current, kind, lines, height, latest);
    const resizes = new ResizeObserver(([{ contentRect }]) => {
      requestAnimationFrame(() => plot.current.setSize({ width: contentRect.width, height }));
    });
    resizes.observe(element.current);
    const redraw = () => plot.current.redraw();
    const [system, unsubscribe] = [matchMedia("(prefers-color-scheme: dark)"), theme.subscribe(redraw)];
    system.addEventListener("change", redraw);
    return () => {
      system.removeEventListener("change", redraw);
      unsubscribe();
      resizes.disconnect();
      plot.current.destroy();
    };
  }, []);
  useEffect(() => {
    plot.current.setData([rows.map(kind.x), ...lines.map((line) => rows.map(line.value))]);
  }, [rows]);
  const describe = ({ label, value }) => {
    const values = rows.map(value);
    return `${label}: ${number(Math.min(...values))} to ${number(Math.max(...values))}, latest ${number(values.at(-1))}.`;
  };
  return html`<div class="chart" ref=${element} role="img" aria-label=${lines.map(describe).join(" ")}></div>`;
}

/** `rows` have `round` and `time_ms`. Each of up to three `lines` has `label`, `color` and `value(row)`. */
export const Chart = (props) =>
  props.rows.length < 2
    ? empty("There are too few rounds for a plot yet.")
    : html`<${Plot} kind=${ROUNDS} ...${props} />`;

/** One bar for each of the `rows`, which have a `period`. `lines` has one item. */
export const BarChart = (props) => html`<${Plot} kind=${PERIODS} ...${props} />`;

/** A line with the mean per round of a field of `/v1/rounds/series`. */
export const meanLine = (label, color, field) => ({ label, color, value: (bucket) => bucket[field] / bucket.rounds });
