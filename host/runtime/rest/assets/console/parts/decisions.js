// What the policies decide: in words for the first page, and over time for a policy's screen.

import { html } from "../vendor/preact.js";
import { capitalize, count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Loaded, Stat, empty, nodeLink, toneOf } from "./basics.js";
import { MAX_SHADES, StackedChart, usePeriod } from "./chart.js";
import { Table } from "./table.js";

const SHOWN_DECISIONS = 4;
const BUCKETS = 60;

const nodes = (value) => count(value, "node");
const because = (reason) => reason && html`: <q>${reason}</q>`;
/** Why the answer of the reward policy did not apply. */
const WITHHELD_WORDS = {
  no_owner: "listed without an owner",
  suspect_round: "not up in a suspect round",
  outdated: "outdated",
  retired: "retired",
  away: "stopped by the owner",
  outage: "not seen since an outage of the supers",
  points_withheld: "suspended or banned",
  points_limited: "at a limit of points",
};
/** Our own words for a decision that the policy's reason does not explain. */
const ownReason = ({ outcome, reason, withheld }) => WITHHELD_WORDS[withheld] ?? (outcome === "unpaid" && !reason && "no reason was recorded");
const ROUND_WORDS = {
  paid: (one) => `${nodes(one.nodes)} earned ${count(one.points, "point")}`,
  unpaid: (one) => `${nodes(one.nodes)} earned nothing`,
  charged: (one) => `${nodes(one.nodes)} lost ${count(-one.points, "point")}`,
  passed: (one) => `${count(one.nodes, "service")} passed`,
  failed: (one) => `${count(one.nodes, "service")} failed`,
  unknown: (one) => `No result for ${count(one.nodes, "service")}`,
};
const MOVE_WORDS = {
  good: "was back in good standing",
  warned: "was warned",
  suspended: "was suspended",
  banned: "was banned",
  probation: "returned on probation",
};

function roundLines(decisions) {
  const others = decisions.slice(SHOWN_DECISIONS).reduce((sum, one) => sum + one.nodes, 0);
  const line = (one) => html`${ROUND_WORDS[one.outcome](one)}${ownReason(one) ? `: ${ownReason(one)}` : because(one.reason)}`;
  return [...decisions.slice(0, SHOWN_DECISIONS).map(line), ...(others ? [`Other decisions for ${nodes(others)}`] : [])];
}

function moveLine(move, total) {
  const reason = ["banned", "suspended", "warned"].includes(move.to) && because(move.reason);
  const others = total > 1 && `, along with ${count(total - 1, "other node")}`;
  return html`${nodeLink(move)} ${MOVE_WORDS[move.to]} at ${time(move.time_ms)}${others}${reason}`;
}

const recordLines = (records) => [
  ...(records?.signed ? [`Admitted ${count(records.signed, "record")}, which validators signed`] : []),
  ...(records?.refused ? [`Refused ${count(records.refused, "record")}`] : []),
];

const SLOT_PARTS = {
  check: { job: "Checks services", when: "In the last round", lines: (policy) => roundLines(policy.decisions) },
  reward: { job: "Pays nodes", when: "In the last round", lines: (policy) => roundLines(policy.decisions) },
  ban: { job: "Bans nodes", when: "Lately", lines: (policy) => policy.moves.map((move) => moveLine(move, policy.move_counts[move.to])) },
  signing: { job: "Admits users' data", when: "So far", lines: (_, records) => recordLines(records) },
};

function PolicyTile({ policy, records }) {
  const { job, when, lines } = SLOT_PARTS[policy.slot];
  const decided = lines(policy, records);
  return html`<div>
    <h3>${job}: <a href="#/policies/${policy.slot}">${policy.name ?? "unnamed"}</a></h3>
    <p class="muted">${when}:${decided.length === 0 && " no decision"}</p>
    <ul class="decided">${decided.map((line) => html`<li>${line}</li>`)}</ul>
  </div>`;
}

function Totals({ points, records, status }) {
  const top = points?.top.map((one, at) => html`${at > 0 && ", "}${nodeLink(one)} ${number(one.points)}`);
  return html`<div class="stats totals">
    ${
      points &&
      html`<${Stat} label=${html`<a href="#/nodes?sort=-points">Points earned</a>`} value=${number(points.issued)} note=${top} />
      <${Stat} label="Points claimed" value=${number(points.claimed_to_wallets)} note="into wallets" />
      ${points.paid_out > 0 && html`<${Stat} label=${html`<a href="#/payouts">Points paid out</a>`} value=${number(points.paid_out)} note="by payouts" />`}`
    }
    ${
      records &&
      html`<${Stat} label=${html`<a href="#/records">Records sealed</a>`} value=${number(records.copies?.sealed)}
      note="signed by ${number(status.quorum)} of ${count(status.validators, "validator")}" />`
    }
  </div>`;
}

/** A part that the network does not use is left out. */
export function LatestDecisions({ status }) {
  const hasRecords = status.validators > 0;
  const latest = useResource("v1/page/decisions");
  const records = useResource(hasRecords ? "v1/validators" : null).data;
  function content({ policies, points }) {
    const used = policies.filter(({ slot }) => slot !== "signing" || hasRecords);
    const isPlain = !points && !hasRecords;
    return html`${!isPlain && html`<${Totals} points=${points} records=${records} status=${status} />`}
      ${
        used.length > 0 &&
        html`<${Card} title="Policies and their latest decisions">
        <div class="columns">${used.map((policy) => html`<${PolicyTile} key=${policy.slot} policy=${policy} records=${records} />`)}</div>
      <//>`
      }`;
  }
  return html`<${Loaded} from=${latest}>${content}<//>`;
}

/** The parts of a bar, from its base. */
const OUTCOME_LABELS = {
  paid: "earned",
  passed: "passed",
  good: "good",
  probation: "probation",
  unpaid: "earned nothing",
  unknown: "unknown",
  warned: "warned",
  suspended: "suspended",
  banned: "banned",
  failed: "failed",
  charged: "lost points",
};

function labelOf(decision) {
  const outcome = OUTCOME_LABELS[decision.outcome];
  const reason = ownReason(decision) || decision.reason || outcome;
  return capitalize(reason.startsWith(outcome) ? reason : `${outcome}: ${reason}`);
}

const sumOf = (decisions, field) => decisions.reduce((sum, one) => sum + one[field], 0);

/** An outcome has one colour, with a shade for each of its most frequent reasons. The last shade has all others. */
function partsOf(outcome, buckets, field) {
  const decisionsIn = (bucket) => bucket.decisions.filter((one) => one.outcome === outcome);
  const groups = [...Map.groupBy(buckets.flatMap(decisionsIn), labelOf)];
  const weight = ([, decisions]) => Math.abs(sumOf(decisions, field));
  const ranked = groups.filter(weight).sort((a, b) => weight(b) - weight(a)).map(([label]) => label);
  const frequent = ranked.slice(0, ranked.length > MAX_SHADES ? MAX_SHADES - 1 : MAX_SHADES);

  // In the order of their appearance, reasons keep their shades when one overtakes another.
  const named = groups.map(([label]) => label).filter((label) => frequent.includes(label));
  const selections = named.map((label) => [label, (one) => labelOf(one) === label]);
  if (named.length < ranked.length) selections.push([labelOf({ outcome, reason: "other reasons" }), (one) => !named.includes(labelOf(one))]);

  return selections.map(([label, selects], shade) => ({
    label,
    color: toneOf(outcome),
    shade,
    value: (bucket) => sumOf(decisionsIn(bucket).filter(selects), field),
  }));
}

const SWAP_COLUMNS = {
  Swap: (swap) => time(swap.time_ms),
  "From round": (swap) => swap.round,
  "New policy": (swap) => (swap.digest ? (swap.name ?? "unnamed") : "none"),
};
const PLOTS = {
  reward: { "Points in a round": "points", "Nodes in a round": "nodes" },
  ban: { "Changes of standing": "nodes" },
  check: { "Services in a round": "nodes" },
};

export function DecisionsOverTime({ slot, query }) {
  const { step, select, within } = usePeriod(query, BUCKETS);
  const series = useResource(`v1/policies/${slot}/decisions?step=${step}&limit=${BUCKETS}`, { gapMs: step * 1_000 });
  function content({ buckets, swaps }) {
    const rows = within(buckets);
    const marks = swaps
      .map((swap) => ({ before: rows.findIndex((row) => row.round >= swap.round), label: swap.name ?? "" }))
      .filter((mark) => mark.before > 0);
    const plots = Object.entries(PLOTS[slot]).flatMap(([title, field]) => {
      const lines = Object.keys(OUTCOME_LABELS).flatMap((outcome) => partsOf(outcome, rows, field));
      // A plot keeps the lines with which it was created.
      const key = `${title}${lines.map((line) => line.label)}`;
      return lines.length > 0 ? [html`<h3>${title}</h3><${StackedChart} key=${key} rows=${rows} lines=${lines} marks=${marks} height=${160} />`] : [];
    });
    return html`${plots.length > 0 ? plots : empty("It decided nothing in this period.")}
      <${Table} rows=${swaps.toReversed()} columns=${SWAP_COLUMNS} />`;
  }
  return html`<${Card} title="Decisions by reason" actions=${select}><${Loaded} from=${series}>${content}<//><//>`;
}

const REFUSAL_COLUMNS = { Reason: (row) => row.reason, Records: (row) => number(row.records) };

/** `summary` is the resource `/v1/records/summary`. */
export function Refusals({ summary }) {
  const examined = summary.data?.examined;
  const note = examined > 0 && html`<span class="muted">among the latest ${count(examined, "record")}</span>`;
  return html`<${Card} title="Refused, by reason" actions=${note}>
    <${Loaded} from=${summary}>
      ${({ refusals }) => html`<${Table} rows=${refusals} columns=${REFUSAL_COLUMNS} none="No recent record was refused." />`}
    <//>
  <//>`;
}
