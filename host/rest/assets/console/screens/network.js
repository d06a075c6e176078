// The network's status page.

import { html } from "../vendor/preact.js";
import { NONE, count, duration, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Attention } from "../parts/attention.js";
import { Bans } from "../parts/bans.js";
import { Card, Loaded, Notice, Page, STANDINGS, Select, Stat, badge, toneOf } from "../parts/basics.js";
import { Chart, meanLine } from "../parts/chart.js";
import { NetworkDays } from "../parts/days.js";

const BUCKETS = 120;
/** Rounds per bucket. With rounds of 10 s, a plot covers 20 minutes, 1 hour, 6 hours or a day. */
const STEPS = [1, 3, 18, 72];
const conditionLine = (label, color, ...names) => ({
  label,
  color,
  value: ({ conditions, rounds }) => names.reduce((sum, name) => sum + conditions[name], 0) / rounds,
});
const PRESENCE = [
  conditionLine("Up", "good", "up"),
  // A ban or a goodbye takes a node out of the queue. Without those nodes, that would look like a recovery.
  conditionLine("Down, banned or left", "bad", "down", "out"),
  conditionLine("Doubtful", "doubt", "doubtful"),
  conditionLine("Maintenance", "info", "maintenance"),
  conditionLine("Unknown", "muted", "unobserved"),
];
const HEALTH_TONES = { healthy: "good", degraded: "warn", down: "bad", unknown: "plain", empty: "plain" };

function Health({ summary }) {
  const { state, text, caveat, active } = summary.data.health;
  const isDoubtful = ["degraded", "down"].includes(state) && active.doubtful > active.down + active.out;
  // Old data cannot show that all is well.
  const notice = summary.error
    ? html`<${Notice} tone="plain" title="The state of the network is unknown: this super does not report it." />`
    : html`<${Notice} tone=${isDoubtful ? "doubt" : HEALTH_TONES[state]} title=${text} hint=${caveat} />`;
  return html`<section class="health" aria-label="Health">${notice}</section>`;
}

function Stats({ status, counts, health }) {
  const round = useResource("v1/rounds?limit=1", { gapMs: 500 }).data?.rounds[0];
  const treasury = useResource("v1/accounts/treasury").data;
  const checks = status.service_checks;
  const { up, down, doubtful, maintenance, unobserved, out } = health?.active ?? {};
  const list = (states) => Object.entries(states).flatMap(([word, nodes]) => (nodes > 0 ? `${number(nodes)} ${word}` : [])).join(", ");
  const missing = list({ down, doubtful, unknown: unobserved, "banned or gone": out });
  const gone = list({ "in maintenance": maintenance, inactive: health?.inactive, retired: counts?.retired, expelled: counts?.expelled });
  const expected = () => (health.inactive === health.nodes ? health.nodes : health.nodes - health.inactive - maintenance);
  const ofAll = (value) => (value == null ? NONE : `${number(value)} of ${number(expected())}`);
  return html`<div class="stats">
    <${Stat} label="Nodes up" value=${ofAll(up)} note=${[missing, gone && `not counting ${gone}`].filter(Boolean).join("; ")} />
    ${
      checks &&
      html`<${Stat} label=${html`<a href="#/pool">In the pool</a>`} value=${ofAll(health?.pool)}
      note="checks: ${checks.mode}${checks.last?.failed ? `, ${number(checks.last.failed)} failed` : ""}" />`
    }
    <${Stat} label="Round" value=${status.round} note=${status.settled_ms && `settled at ${time(status.settled_ms)}`} />
    <${Stat} label="Points issued" value=${number(treasury && 0 - treasury.balance)}
      note=${round && `${number(round.issued)} in the last round`} />
  </div>`;
}

/** Leaves out the buckets from before a long pause of the supers, which would squeeze the others into a corner. */
const within = (buckets, periodMs) => buckets.filter(({ time_ms: ms }) => !periodMs || buckets.at(-1).time_ms - ms <= 2 * periodMs);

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
    ${({ buckets }) => html`<${Chart} rows=${within(buckets, step * BUCKETS * roundMs)} lines=${lines} height=${height} />`}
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
  return html`<${Page} title="Network" about=${about}>
    ${summary.data ? html`<${Health} summary=${summary} />` : html`<${Loaded} from=${summary} />`}
    <${Stats} status=${status} ...${summary.data} />
    <${NetworkDays} />
    <${Attention} status=${status} />
    <${Card} title="Presence" actions=${[legend, period]}>${chart(PRESENCE, 200)}<//>
    <div class="columns">
      <${Card} title="Points issued per round">${chart([meanLine("Points", "info", "issued")], 150)}<//>
      <${Card} title="Standing"><${Loaded} from=${summary}>${(data) => html`<${Standings} ...${data} />`}<//><//>
    </div>
    <${Card} title="Bans"><${Bans} status=${status} /><//>
  <//>`;
}
