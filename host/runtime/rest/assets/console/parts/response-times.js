// The plot of a node's response times, with a mark for each round in which it failed.

import { html } from "../vendor/preact.js";
import { capitalize, clock, count, roundTrip, time } from "../lib/format.js";
import { Card, empty } from "./basics.js";
import { Plot, WHOLE_STEPS } from "./chart.js";
import { MIN_CELLS } from "./strip.js";

/** A missing time must be `null`, which leaves a gap in its line. */
const LINES = [
  { label: "Ping", color: "info", value: (round) => round.rtt_us ?? null },
  { label: "Check", color: "good", value: (round) => round.check_duration_us ?? null },
];

/** A round gets the first mark that applies. Each sign is the one that the style sheet gives to the tone. */
const MARKS = [
  { word: "down", tone: "bad", sign: "✕", applies: ({ state }) => state === "down" },
  { word: "doubtful", tone: "doubt", sign: "?", applies: ({ state }) => state === "doubtful" },
  { word: "maintenance", tone: "info", sign: "◆", applies: ({ state }) => state === "maintenance" },
  { word: "banned", tone: "plain", sign: "○", applies: ({ state, standing }) => state === "absent" && standing === "banned" },
  { word: "absent", tone: "plain", sign: "○", applies: ({ state }) => state === "absent" },
  // A check that is only observed can fail while the node is up.
  { word: "failed check", tone: "warn", sign: "▲", applies: (round) => round.check_outcome === "failed" },
];
const markOf = (round) => MARKS.find(({ applies }) => applies(round));
const SIGN_PIXELS = 11;

/** Shades each marked round, and puts its sign above the plot. A long failure has only as many signs as fit. */
function drawMarks(plot, rounds, color) {
  const { ctx, bbox } = plot;
  const x = (at) => Math.round(plot.valToPos(at, "x", true));
  const size = SIGN_PIXELS * devicePixelRatio;
  let signed = {};

  ctx.save();
  Object.assign(ctx, { font: `bold ${size}px system-ui`, textAlign: "center", textBaseline: "bottom" });
  rounds.map(markOf).forEach((mark, at) => {
    if (!mark) return;
    Object.assign(ctx, { fillStyle: color(`${mark.tone}-fill`), globalAlpha: 0.22 });
    ctx.fillRect(x(at - 0.5), bbox.top, x(at + 0.5) - x(at - 0.5), bbox.height);

    if (mark === signed.mark && x(at) - signed.x < size) return;
    Object.assign(ctx, { fillStyle: color(mark.tone), globalAlpha: 1 });
    ctx.fillText(mark.sign, x(at), bbox.top);
    signed = { mark, x: x(at) };
  });
  ctx.restore();
}

/** The positions of the times without a neighbour, which a line alone would not show. */
function lonePoints(plot, series) {
  const times = plot.data[series];
  return [...times.keys()].filter((at) => times[at] !== null && times[at - 1] == null && times[at + 1] == null);
}

/** The axis begins and ends at round numbers, which lie beyond all times. */
const timeRange = (_, min, max) => [WHOLE_STEPS.findLast((us) => us < min) ?? 1, WHOLE_STEPS.find((us) => us > max) ?? 2];

/** Steps of 1, 2 and 5 if few enough fit, and otherwise powers of ten. */
function timeTicks(_plot, _axis, min, max) {
  const steps = WHOLE_STEPS.filter((us) => us >= min && us <= max);
  return steps.length <= 6 ? steps : steps.filter((us) => String(us).startsWith("1"));
}

const tickText = (us) => (us < 1e6 ? `${us / 1e3} ms` : `${us / 1e6} s`);

/** Rounds are evenly spaced and end at the right, as in the strip. */
export const EACH_ROUND = {
  label: "Round",
  x: (_, at) => at,
  tick: (at, rounds) => (rounds[at] ? clock(rounds[at].time_ms) : ""),
  scale: { time: false, range: ({ data: [xs = []] }) => [Math.min(0, xs.length - MIN_CELLS) - 0.5, xs.length - 0.5] },
  axis: { incrs: WHOLE_STEPS },
};

/** A line with a gap for each `null`. */
export const GAPPED_LINE = { fill: undefined, gaps: (_plot, _series, _from, _to, gaps) => gaps, points: { show: false, size: 6, width: 3, filter: lonePoints } };

const KIND = {
  ...EACH_ROUND,
  describe: (round) => [round.round, time(round.time_ms), markOf(round)?.word].filter(Boolean).join(", "),
  // On a logarithmic scale, one timeout does not flatten the other rounds, nor a slow check the pings.
  y: {
    format: roundTrip,
    scale: { distr: 3, range: timeRange },
    axis: { size: 60, splits: timeTicks, filter: (_, ticks) => ticks, values: (_, ticks) => ticks.map(tickText) },
  },
  series: GAPPED_LINE,
  drawBehind: drawMarks,
};

function describeLine({ label, value }, rounds) {
  const times = rounds.map(value).filter((us) => us !== null).sort((a, b) => a - b);
  const range = `${roundTrip(times[0])} to ${roundTrip(times.at(-1))}, median ${roundTrip(times[(times.length - 1) >> 1])}`;
  const latest = value(rounds.at(-1));
  const last = latest === null ? "no time in the latest round" : `latest ${roundTrip(latest)}`;
  return `${label}: ${times.length > 1 ? range : `${roundTrip(times[0])} in one round`}, ${last}.`;
}

function describeMark(mark, rounds) {
  const marked = rounds.filter((round) => markOf(round) === mark);
  return `${capitalize(mark.word)} in ${count(marked.length, "round")}, last at ${time(marked.at(-1).time_ms)}.`;
}

export function ResponseTimes({ rounds = [] }) {
  if (rounds.length === 0) return null;

  const lines = LINES.filter(({ value }) => rounds.some((round) => value(round) !== null));
  if (lines.length === 0) return html`<${Card} title="Response times">${empty("No time was measured in these rounds.")}<//>`;

  const marks = MARKS.filter((mark) => rounds.some((round) => markOf(round) === mark));
  const legend = marks.map(({ tone, word }) => html`<span class="badge ${tone}" aria-hidden="true">${word}</span>`);
  const summary = [
    `Response times in the latest ${rounds.length > 1 ? count(rounds.length, "round") : "round"}.`,
    ...lines.map((line) => describeLine(line, rounds)),
    ...(marks.length > 0 ? marks.map((mark) => describeMark(mark, rounds)) : ["No failure."]),
  ];

  // A plot keeps the lines that it began with, so other lines need a new one.
  return html`<${Card} title="Response times" actions=${legend}>
    <${Plot} key=${lines.map(({ label }) => label).join()} kind=${KIND} rows=${rounds} lines=${lines} height=${150}
      summary=${summary.join(" ")} />
  <//>`;
}
