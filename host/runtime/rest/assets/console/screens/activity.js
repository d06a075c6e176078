// Rounds, points and bans, and what waits for an operator.

import { html } from "../vendor/preact.js";
import { capitalize, count } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Attention } from "../parts/attention.js";
import { Bans } from "../parts/bans.js";
import { Card, Loaded, Page, toneOf } from "../parts/basics.js";
import { Chart, meanLine, usePeriod } from "../parts/chart.js";
import { Figures, Health } from "../parts/health.js";

const BUCKETS = 120;
const stateLine = (state) => ({ label: capitalize(state), color: toneOf(state), value: ({ nodes, rounds }) => nodes[state] / rounds });
const PRESENCE = ["up", "down", "doubtful", "maintenance", "unknown"].map(stateLine);

export default function Activity({ status, query }) {
  const { step, select: period, within } = usePeriod(query, BUCKETS);
  const series = useResource(`v1/rounds/series?step=${step}&limit=${BUCKETS}`, { gapMs: step * 1_000 });
  const summary = useResource("v1/followers/summary");
  const chart = (lines, height) => html`<${Loaded} from=${series}>
    ${({ buckets }) => html`<${Chart} rows=${within(buckets)} lines=${lines} height=${height} />`}
  <//>`;
  const sizes = [
    count(summary.data?.counts.total ?? status.members, "node"),
    count(status.voters, "super"),
    count(status.validators, "validator"),
  ];
  const closed = status.closed && !status.admits_loopback ? ". The network is closed: only invited or admitted nodes can join." : "";
  const about = status.cluster
    ? `Cluster ${status.cluster.split("#")[0]}: ${sizes.join(", ")}${closed}`
    : "Not in a cluster yet";
  const hasPoints = summary.data?.pays || series.data?.buckets.some((bucket) => bucket.issued !== 0);
  const legend = html`<div class="legend"><span><i class="shade"></i>suspect rounds</span></div>`;
  return html`<${Page} title="Activity" about=${about}>
    <${Health} summary=${summary} />
    <${Attention} status=${status} />
    <${Figures} status=${status} summary=${summary.data} />
    <${Card} title="Nodes per round" actions=${[legend, period]}>${chart(PRESENCE, 200)}<//>
    ${hasPoints && html`<${Card} title="Points earned per round">${chart([meanLine("Points", "good", "issued")], 150)}<//>`}
    <${Bans} status=${status} query=${query} />
  <//>`;
}
