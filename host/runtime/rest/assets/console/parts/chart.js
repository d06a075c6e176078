// Plots: lines over the time of rounds, and stacked bars for rounds, days or months.

import { html, useEffect, useRef } from "../vendor/preact.js";
import uPlot from "../vendor/uplot.js";
import { clock, compact, count, duration, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Select, empty } from "./basics.js";
import { theme } from "./shell.js";

/** Lines differ in their dashes as well as in their colours. */
const DASHES = [[], [7, 4], [2, 3], [12, 3], [1, 6]];
/** The parts of a bar that share a colour differ in their shades. */
const SHADES = ["white 0%", "black 40%", "white 50%", "black 65%"];
export const MAX_SHADES = SHADES.length;
const MAX_BAR_PIXELS = 64;
/** The first bars of a new network stay narrow. */
const MIN_ROUND_BARS = 30;
/** With rounds of 10 s, a plot covers 20 minutes, 1 hour, 6 hours or a day. */
const PERIOD_ROUNDS = [120, 360, 2_160, 8_640];
export const WHOLE_STEPS = Array.from({ length: 16 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();

/** A canvas cannot read CSS variables, so an element resolves them. */
function resolveColor(element, color) {
  element.style.outlineColor = color;
  return getComputedStyle(element).outlineColor;
}

const fillOf = ({ color, shade = 0 }) => `color-mix(in srgb, var(--${color}-fill), ${SHADES[shade]})`;

/** Where the part of a bar ends. Positive parts are stacked upwards from zero, and negative ones downwards. */
function stackedValue(lines, at, row) {
  const values = lines.slice(0, at + 1).map((line) => line.value(row));
  return values.filter((value) => Math.sign(value) === Math.sign(values[at])).reduce((sum, value) => sum + value, 0);
}

function barPaths(plot, ends, values) {
  const x = (at) => plot.valToPos(at, "x", true);
  const y = (value) => Math.round(plot.valToPos(value, "y", true));
  const width = Math.max(1, Math.floor(Math.min(0.8 * (x(1) - x(0)), MAX_BAR_PIXELS * devicePixelRatio)));

  const fill = new Path2D();
  values.forEach((value, at) => {
    if (!value) return;
    // One failing node among thousands must stay visible.
    const height = Math.max(Math.abs(y(ends[at] - value) - y(ends[at])), 2 * devicePixelRatio);
    fill.rect(Math.round(x(at) - width / 2), y(ends[at]), width, Math.sign(value) * height);
  });
  return { fill };
}

const bars = (least) => ({
  hasBars: true,
  x: (_, at) => at,
  scale: { time: false, range: (plot) => [-0.5, Math.max(plot.data[0]?.length ?? 0, least) - 0.5] },
  axis: { incrs: WHOLE_STEPS },
});

/** The kinds of x axis. `describe` names a row in the legend. */
const ROUNDS = {
  label: "Round",
  x: (row) => row.time_ms,
  describe: (row) => `${row.round}, ${time(row.time_ms)}${row.suspect_rounds ? ", suspect" : ""}`,
  tick: (ms) => (ms % 1000 ? "" : clock(ms)),
};
const ROUND_BARS = { ...ROUNDS, ...bars(MIN_ROUND_BARS), tick: (at, rows) => (rows[at] ? clock(rows[at].time_ms) : "") };
const PERIODS = { ...bars(1), label: "Period", describe: (row) => row.period, tick: (at, rows) => rows[at]?.period ?? "" };

/** The usual y axis, for amounts. `format` writes a value in the legend. */
const AMOUNTS = {
  format: number,
  scale: { range: (_, min, max) => [Math.min(0, min), Math.max(1, max * 1.1)] },
  axis: { incrs: WHOLE_STEPS, values: (_, ticks) => ticks.map(compact) },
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

/** An upright line with a label for each mark. A label that would cover the one before it is left out. */
function drawMarks(plot, marks, color) {
  const { ctx, bbox } = plot;
  const gap = 4 * devicePixelRatio;
  let freeFrom = -Infinity;
  ctx.save();
  Object.assign(ctx, { fillStyle: color, font: `${12 * devicePixelRatio}px system-ui`, textAlign: "left", textBaseline: "top" });
  for (const mark of marks) {
    const [x, { width }] = [plot.valToPos(mark.before - 0.5, "x", true), ctx.measureText(mark.label)];
    ctx.fillRect(x, 0, devicePixelRatio, bbox.top + bbox.height);
    const left = x + gap + width > ctx.canvas.width ? x - gap - width : x + gap;
    if (left > freeFrom) ctx.fillText(mark.label, left, 0);
    freeFrom = left + width;
  }
  ctx.restore();
}

function createPlot(element, kind, lines, height, rows, marks) {
  const y = kind.y ?? AMOUNTS;
  const color = (name) => () => resolveColor(element, `var(--${name})`);
  const axis = { stroke: color("muted"), font: "12px system-ui", ticks: { show: false } };
  // Without a cursor, the legend shows the latest row.
  const legend = (format) => (_plot, _value, _series, at) => format(rows.current[at] ?? rows.current.at(-1));
  const lineStyle = (line, at) => ({
    stroke: color(line.color),
    fill: at === 0 ? color(`${line.color}-soft`) : undefined,
    width: 2,
    dash: DASHES[at].map((length) => length * devicePixelRatio),
    gaps: (plot) => pauses(plot, rows.current),
  });
  const barStyle = (line) => ({
    fill: () => resolveColor(element, fillOf(line)),
    width: 0,
    paths: (plot, series) => barPaths(plot, plot.data[series], rows.current.map(line.value)),
  });

  const options = {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [14, 28, 0, 0],
    cursor: { y: false, drag: { x: false }, ...(kind.hasBars && { points: { show: false } }) },
    legend: {
      markers: {
        dash: (_, series) => ["solid", "dashed", "dotted", "dashed", "dotted"][series - 1],
        stroke: (_, series) => `var(--${lines[series - 1].color})`,
        fill: (_, series) => (kind.hasBars ? fillOf(lines[series - 1]) : null),
      },
    },
    scales: { x: { ...kind.scale }, y: { ...y.scale } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((x) => kind.tick(x, rows.current)),
        ...kind.axis,
      },
      { ...axis, size: 48, grid: { stroke: color("line"), width: 1 }, ...y.axis },
    ],
    series: [
      { label: kind.label, value: legend(kind.describe) },
      ...lines.map((line, at) => ({
        label: line.label,
        points: { show: false },
        value: legend((row) => y.format(line.value(row))),
        ...(kind.hasBars ? barStyle(line) : lineStyle(line, at)),
        ...kind.series,
      })),
    ],
    hooks: {
      drawAxes: [(plot) => kind.drawBehind?.(plot, rows.current, (name) => color(name)())],
      draw: [
        (plot) => shadeSuspect(plot, rows.current, resolveColor(element, "var(--shade)")),
        (plot) => drawMarks(plot, marks.current, resolveColor(element, "var(--text)")),
      ],
    },
  };
  return new uPlot(options, [], element);
}

/**
 * `kind` describes the x axis. It may also have another `y` axis, further options for each of the `series`, and
 * `drawBehind(plot, rows, color)`. `summary` replaces the usual text for screen readers.
 */
export function Plot({ kind, rows, lines, marks = [], height = 180, summary }) {
  const [element, plot, latest, latestMarks] = [useRef(), useRef(), useRef(), useRef()];
  [latest.current, latestMarks.current] = [rows, marks];
  useEffect(() => {
    plot.current = createPlot(element.current, kind, lines, height, latest, latestMarks);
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
    const column = (line, at) => rows.map((row) => (kind.hasBars ? stackedValue(lines, at, row) : line.value(row)));
    plot.current.setData([rows.map(kind.x), ...lines.map(column)]);
    // A full plot of bars keeps its scale, and uPlot would then keep the labels of the earlier rows.
    plot.current.redraw(false, true);
  }, [rows]);
  const describe = ({ label, value }) => {
    const values = rows.map(value);
    return `${label}: ${number(Math.min(...values))} to ${number(Math.max(...values))}, latest ${number(values.at(-1))}.`;
  };
  return html`<div class="chart ${kind.hasBars ? "stacked" : ""}" ref=${element} role="img" aria-label=${summary ?? lines.map(describe).join(" ")}></div>`;
}

/** `rows` have `round` and `time_ms`, and `lines` have `label`, `color` and `value(row)`. */
export const Chart = (props) =>
  props.rows.length < 2
    ? empty("There are too few rounds for a plot yet.")
    : html`<${Plot} kind=${ROUNDS} ...${props} />`;

/** Like `Chart`, with a bar for each row. `lines` may have a `shade`. `marks` have a `label`, and stand `before` the row with that index. */
export const StackedChart = (props) => html`<${Plot} kind=${ROUND_BARS} ...${props} />`;

/** One bar for each of the `rows`, which have a `period`. `lines` has one item. */
export const BarChart = (props) => html`<${Plot} kind=${PERIODS} ...${props} />`;

/** A line with the mean per round of a field of `/v1/rounds/series`. */
export const meanLine = (label, color, field) => ({ label, color, value: (bucket) => bucket[field] / bucket.rounds });

/** The period that the address selects for a plot with this number of buckets: its rounds per bucket, and a field to change it. */
export function usePeriod(query, buckets) {
  const steps = PERIOD_ROUNDS.map((rounds) => rounds / buckets);
  const step = steps.find((step) => step === Number(query.step)) ?? steps[0];
  const roundMs = useResource("v1/settings", { gapMs: 60_000 }).data?.settings["round.interval_ms"];
  const length = (rounds) => (roundMs ? duration(rounds * roundMs) : count(rounds, "round"));
  const select = html`<${Select} label="Period" value=${step} onChange=${(step) => setQuery({ step })}
    options=${steps.map((step) => [step, `Last ${length(step * buckets)}`])} />`;
  // Buckets from before a long pause of the supers would squeeze the others into a corner.
  const within = (rows) => rows.filter(({ time_ms: ms }) => !roundMs || rows.at(-1).time_ms - ms <= 2 * step * buckets * roundMs);
  return { step, select, within };
}
