// The whole network at a glance.

import { html } from "../vendor/preact.js";
import { NONE, actor, count, duration, number, percent, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { useRole } from "../lib/session.js";
import { Attention } from "../parts/attention.js";
import { Card, Loaded, Page, STANDINGS, Select, Stat, badge, nodeLink, toneOf } from "../parts/basics.js";
import { Chart, meanLine } from "../parts/chart.js";
import { actionButton } from "../parts/dialog.js";
import { liftBan } from "../parts/node-actions.js";
import { History } from "../parts/table.js";

const BUCKETS = 120;
/** Rounds per bucket. With rounds of 10 s, a plot covers 20 minutes, 1 hour, 6 hours or a day. */
const STEPS = [1, 3, 18, 72];
const PRESENCE = [
  meanLine("Up", "good", "up"),
  // A ban takes a dead node out of the queue. Without the banned nodes, that would look like a recovery.
  { label: "Down or banned", color: "bad", value: (bucket) => (bucket.down + bucket.banned) / bucket.rounds },
  meanLine("Unknown", "muted", "unknown"),
];
const LiftButton = ({ ban }) => (useRole("operator") ? actionButton(liftBan(ban), "link") : "in force");
const banColumns = (status, roundMs) => ({
  Node: nodeLink,
  Time: (ban) => time(ban.time_ms),
  Reason: (ban) => ban.reason,
  By: (ban) => actor(ban.by),
  Ends: ({ active, over, until_round: round }) =>
    active && !over && roundMs
      ? html`<span title="after round ${round}">about ${time(status.settled_ms + (round - status.round) * roundMs)}</span>`
      : NONE,
  State: (ban) =>
    ban.active && !ban.over ? html`<${LiftButton} ban=${ban} />` : html`<span class="muted">ended</span>`,
});
const OTHER_STATES = ["down", "unknown", "banned", "retired", "expelled", "outdated", "left"];

function Stats({ status, counts }) {
  const round = useResource("v1/rounds?limit=1", { gapMs: 500 }).data?.rounds[0];
  const treasury = useResource("v1/accounts/treasury").data;
  const uptime = useResource("v1/forecast", { gapMs: 60_000 }).data?.uptime.find(({ period }) => period === "day");
  const checks = status.service_checks;
  const others = OTHER_STATES.filter((state) => counts?.[state] > 0);
  return html`<div class="stats">
    <${Stat} label="Nodes up" value=${counts ? `${number(counts.up)} of ${number(counts.total)}` : NONE}
      note=${others.map((state) => `${number(counts[state])} ${state}`).join(", ")} />
    <${Stat} label="Round" value=${status.round} note=${status.settled_ms && `settled at ${time(status.settled_ms)}`} />
    <${Stat} label="Points issued" value=${number(treasury && 0 - treasury.balance)}
      note=${round && `${number(round.issued)} in the last round`} />
    <${Stat} label="Median uptime" value=${percent(uptime?.median_percent)} note="over the last day" />
    ${
      checks &&
      html`<${Stat} label=${html`<a href="#/pool">Pool</a>`} value=${number(checks.pool)}
      note="checks: ${checks.mode}${checks.last?.failed ? `, ${number(checks.last.failed)} failed` : ""}" />`
    }
  </div>`;
}

function Standings({ counts: { total }, shown_standings: standings }) {
  const row = (name, members) => html`<a href="#/nodes?standing=${name}">
    <span>${badge(name)}</span>
    <span class="bar ${toneOf(name)}"><i style=${{ width: `${(100 * members) / (total || 1)}%` }}></i></span>
    <strong>${number(members)}</strong>
  </a>`;
  const names = [...STANDINGS, ...["retired", "expelled"].filter((name) => standings[name] > 0)];
  return html`<div class="bars">${names.map((name) => row(name, standings[name]))}</div>`;
}

export default function Network({ status, query }) {
  const step = STEPS.find((step) => step === Number(query.step)) ?? 1;
  const series = useResource(`v1/rounds/series?step=${step}&limit=${BUCKETS}`, { gapMs: step * 1_000 });
  const roundMs = useResource("v1/settings", { gapMs: 60_000 }).data?.settings["round.interval_ms"];
  const summary = useResource("v1/followers/summary");
  const length = (rounds) => (roundMs ? duration(rounds * roundMs) : count(rounds, "round"));
  const period = html`<${Select} label="Period" value=${step} onChange=${(step) => setQuery({ step })}
    options=${STEPS.map((step) => [step, `Last ${length(step * BUCKETS)}`])} />`;
  const chart = (lines, height) => html`<${Loaded} from=${series}>
    ${({ buckets }) => html`<${Chart} rows=${buckets} lines=${lines} height=${height} />`}
  <//>`;
  const sizes = [
    count(summary.data?.counts.total ?? status.members, "follower"),
    count(status.voters, "super"),
    count(status.validators, "validator"),
  ];
  const closed = status.closed ? ". The network is closed: only invited or admitted nodes can join." : "";
  const about = status.cluster
    ? `Cluster ${status.cluster.split("#")[0]}: ${sizes.join(", ")}${closed}`
    : "Not in a cluster yet";
  const legend = html`<div class="legend"><span><i class="shade"></i>suspect rounds</span></div>`;
  return html`<${Page} title="Network" about=${about} actions=${period}>
    <${Attention} status=${status} />
    <${Stats} status=${status} counts=${summary.data?.counts} />
    <${Card} title="Presence" actions=${legend}>${chart(PRESENCE, 200)}<//>
    <div class="columns">
      <${Card} title="Points issued per round">${chart([meanLine("Points", "info", "issued")], 150)}<//>
      <${Card} title="Standing"><${Loaded} from=${summary}>${(data) => html`<${Standings} ...${data} />`}<//><//>
    </div>
    <${Card} title="Bans"><${History} path="v1/bans" field="bans" columns=${banColumns(status, roundMs)} none="No node has been banned." /><//>
  <//>`;
}
