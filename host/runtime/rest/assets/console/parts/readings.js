// The plots of a node's readings. Each has its own, because their units differ.

import { html, useState } from "../vendor/preact.js";
import { time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Loaded, Select, code, empty } from "./basics.js";
import { Plot } from "./chart.js";
import { EACH_ROUND, GAPPED_LINE } from "./response-times.js";

const STEPS = [
  [1, "Every round"],
  [10, "Every 10th round"],
  [100, "Every 100th round"],
];

const show = (value) => (value === null ? "missing" : value.toLocaleString("en", { maximumFractionDigits: 6 }));

/** Leaves room above and below, also for a reading that never changes. */
function valueRange(_plot, min, max) {
  const margin = (max - min) / 10 || Math.abs(max) / 10 || 1;
  return [min - margin, max + margin];
}

/** The axis is as wide as its longest number. */
const axisSize = (_plot, texts) => 16 + 7 * Math.max(4, ...(texts ?? []).map((text) => text.length));

const KIND = {
  ...EACH_ROUND,
  describe: (round) => `${round.round}, ${time(round.time_ms)}`,
  y: {
    format: show,
    scale: { range: valueRange },
    axis: { size: axisSize, values: (_, ticks) => ticks.map(show) },
  },
  series: GAPPED_LINE,
};

/** A name such as `constructor` must not find a property that every object has. */
const valueOf = ({ readings }, name) => (readings && Object.hasOwn(readings, name) ? readings[name] : null);
const namesIn = (rounds) => [...new Set(rounds.flatMap(({ readings }) => Object.keys(readings ?? {})))].sort();

function plots(rounds) {
  const plot = (name) => {
    const line = { label: name, color: "info", value: (round) => valueOf(round, name) };
    const values = rounds.map(line.value).filter((value) => value !== null);
    const summary = `${name}: ${show(Math.min(...values))} to ${show(Math.max(...values))}, latest ${show(line.value(rounds.at(-1)))}.`;
    return html`<${Plot} key=${name} kind=${KIND} rows=${rounds} lines=${[line]} height=${130} summary=${summary} />`;
  };
  const names = namesIn(rounds);
  return names.length > 0 ? names.map(plot) : empty("The node has no reading in these rounds.");
}

/** `rounds` are the node's latest ones. The card appears if one of them has a reading that the reader may see. */
export function Readings({ node, rounds = [] }) {
  const [step, setStep] = useState(1);
  const sampled = useResource(step > 1 ? `v1/nodes/${node.node}/rounds?step=${step}` : null, { gapMs: 60_000 });
  if (namesIn(rounds).length === 0) return null;

  const select = html`<${Select} label="Rounds" value=${step} options=${STEPS} onChange=${(step) => setStep(Number(step))} />`;
  return html`<${Card} title="Readings" actions=${select}>
    ${step > 1 ? html`<${Loaded} from=${sampled}>${(page) => plots(page.rounds)}<//>` : plots(rounds)}
    ${node.data && html`<p class="muted">Its latest data is ${code(node.data)}.</p>`}
  <//>`;
}
