// One node, as a super sees it.

import { html, useEffect } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { actor, capitalize, count, nodeName, number, percent, roundTrip, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { objectionNotice } from "../parts/attention.js";
import { Card, Facts, Loaded, Notice, Page, Stat, badge, code, connection, empty, toneOf } from "../parts/basics.js";
import { Chart } from "../parts/chart.js";
import { CheckTable, checkNotice } from "../parts/checks.js";
import { actionButton } from "../parts/dialog.js";
import { Download } from "../parts/download.js";
import { approveEndpoint, ban, expel, liftBan, withdrawEndpoint } from "../parts/node-actions.js";
import { Strip } from "../parts/strip.js";
import { History, Table } from "../parts/table.js";

const ROUNDS = 100;
const POINTS = [{ label: "Points", color: "info", value: (round) => round.points ?? 0 }];
const uptimeColumns = (node) => ({
  Period: (row) => `Last ${row.period}`,
  "This node": (row) => percent(node[`uptime_${row.period}_percent`]),
  "Median of all": (row) => percent(row.median_percent),
});

function explain(round) {
  setQuery({ round });
  document.getElementById("explanation").focus();
}

const MOVE_COLUMNS = {
  Time: (move) => time(move.time_ms),
  Change: (move) => html`<span class="nowrap">${badge(move.from)} → ${badge(move.to)}</span>`,
  Reason: (move) => move.reason,
  By: (move) => actor(move.by),
  Explanation: ({ round }) =>
    round && html`<button class="link" onClick=${() => explain(round)}>Round ${round}</button>`,
};

/** Reads only the rounds that are new, and adds the standing after each round. */
async function readRounds(path, known = []) {
  const newer = known.length > 0 && (await get(`${path}/rounds?after=${known.at(-1).round}`));
  const rounds = newer && !newer.next ? [...known, ...newer.rounds] : (await get(`${path}/rounds`)).rounds;
  const { moves } = await get(`${path}/moves?limit=${2 * ROUNDS}`);
  const standingAfter = (round) => moves.findLast((move) => move.round <= round)?.to ?? moves[0]?.from;
  return rounds.slice(-ROUNDS).map((round) => ({ ...round, standing: standingAfter(round.round) }));
}

/** An explanation runs the ban policy, so it is read again only after a minute, or if the node's state changes. */
function Explanation({ node, round }) {
  const path = `v1/nodes/${node.node}/explain${round ? `?round=${round}` : ""}`;
  const explanation = useResource(`${path} ${node.standing} ${node.expelled} ${node.owner}`, { load: () => get(path), gapMs: 60_000 });
  const paragraph = ({ title, sentences }) =>
    html`<div><h3>${title}</h3>${sentences.map((text) => html`<p>${text}</p>`)}</div>`;
  const reset = round && html`<button onClick=${() => setQuery({ round: "" })}>Explain the current standing</button>`;
  const asOf = explanation.data && html`<span class="muted">as of round ${explanation.data.now.round}</span>`;
  return html`<div id="explanation" tabindex="-1">
    <${Card} title=${round ? `Explanation of round ${round}` : "Explanation"} actions=${[asOf, reset]}>
      <${Loaded} from=${explanation}>${({ text }) => html`<div class="columns">${text.map(paragraph)}</div>`}<//>
    <//>
  </div>`;
}

function KeyNotices({ node, replaced }) {
  const former = node.former_keys.find(({ key }) => replaced && key.startsWith(replaced));
  return html`
    ${
      former &&
      html`<${Notice} tone="info" title="The key ${short(former.key)} was replaced at ${time(former.replaced_ms)}"
      hint="This is the same node, with its current key." />`
    }
    ${
      node.next_key &&
      html`<${Notice} tone="info" title="The key ${short(node.next_key)} replaces this node's key at the next settlement"
      hint="The node keeps its standing and its points, and must then connect with the new key." />`
    }`;
}

function Notices({ node }) {
  if (node.expelled) {
    return html`<${Notice} tone="bad" title="An operator has expelled this node"
      hint=${`The explanation below has the reason. Its earned points can still be claimed. An admin can take the expulsion back: \`pingward nodes admit ${node.node}\`.`} />`;
  }
  const { standing, maintenance } = node;
  const back = node.ban?.over
    ? "The ban is over. The node returns on probation when it connects."
    : node.earliest_return && `It can return at about ${time(node.earliest_return)}.`;
  return html`
    ${checkNotice(node.checks, "Its service")}
    ${node.warning && html`<${Notice} tone="warn" title=${capitalize(node.warning)} />`}
    ${
      standing !== "good" &&
      html`<${Notice} tone=${toneOf(standing)} title=${capitalize(standing)} quote=${node.reason}
      hint=${node.probation_left ? `${count(node.probation_left, "round")} left.` : back} />`
    }
    ${[...(node.earlier_objections ?? []), node.objection].filter((one) => one?.status === "open").map(objectionNotice)}
    ${node.retired && html`<${Notice} tone="info" title="Its owner has retired this node" quote=${node.retirement?.reason} />`}
    ${
      maintenance &&
      html`<${Notice} tone="info"
      title="Maintenance from ${time(maintenance.start_ms)} to ${time(maintenance.end_ms)}" />`
    }`;
}

function Service({ node }) {
  const actions = [
    !node.expelled && actionButton(approveEndpoint(node)),
    node.endpoint_approved && actionButton(withdrawEndpoint(node)),
  ];
  const source = node.endpoint_approved ? "approved by an operator" : "declared by the node";
  // Outside of the pool, an endpoint is as private as the node's address.
  const missing = node.ip ? "none: the node declares no service" : "not shown; sign in to see it, if there is one";
  const facts = {
    Endpoint: node.endpoint ? html`${code(node.endpoint)} <span class="muted">${source}</span>` : missing,
    "Server name": code(node.server_name),
    "In the pool": node.in_pool ? html`<a href="#/pool?q=${short(node.node)}">yes</a>` : "no",
  };
  const unchecked = node.queued ? "This super has no result yet." : "It is not checked while it is not pinged.";
  return html`<${Card} title="Service" actions=${actions}>
    <${Facts} of=${facts} />
    ${node.checks ? html`<${CheckTable} checks=${node.checks} />` : empty(unchecked)}
  <//>`;
}

function Member({ node, round, hasChecks }) {
  const path = `v1/nodes/${node.node}`;
  const history = useResource(path, { load: readRounds, gapMs: 1_000 });
  const forecast = useResource(`${path}/forecast`, { gapMs: 30_000 });
  const account = useResource(`v1/accounts/${node.node}`, { gapMs: 5_000 }).data;
  const median = forecast.data?.uptime.find(({ period }) => period === "day")?.median_percent;
  const rounds = history.data
    ?.filter(({ round }) => round > node.joined_round)
    .map((round) => ({ ...round, standing: round.standing ?? node.standing }));
  const csv = html`<${Download} path="v1/accounts/${node.node}/entries?format=csv" name="entries-${short(node.node)}.csv">
    All entries as CSV
  <//>`;
  return html`
    <${Notices} node=${node} />
    <div class="stats">
      <${Stat} label="Standing" value=${badge(node.expelled ? "expelled" : node.standing)} note=${count(node.strikes, "strike")} />
      <${Stat} label="Uptime, last day" value=${percent(node.uptime_day_percent)} note="median ${percent(median)}" />
      <${Stat} label="Earned, not claimed" value=${number(node.earned)} note="${number(account?.penalties)} lost to penalties" />
      <${Stat} label="Wallet" value=${number(node.wallet)} note="${number(account?.claimed)} claimed in all" />
    </div>
    <${Card} title="Latest rounds" actions=${html`<span class="muted">Select a round to explain it</span>`}>
      <${Loaded} from=${history}>${() => html`<${Strip} rounds=${rounds} selected=${round} onSelect=${explain} />`}<//>
    <//>
    ${hasChecks && html`<${Service} node=${node} />`}
    <${Explanation} node=${node} round=${round} />
    <${Card} title="Changes of standing">
      <${History} path="${path}/moves" field="moves" columns=${MOVE_COLUMNS} none="History has no change of its standing." />
    <//>
    <div class="columns">
      <${Card} title="Earnings per round" actions=${csv}>
        <${Loaded} from=${history}>${() => html`<${Chart} rows=${rounds} lines=${POINTS} height=${140} />`}<//>
      <//>
      <${Card} title="Uptime">
        <${Loaded} from=${forecast}>
          ${({ uptime }) => html`<${Table} rows=${uptime} columns=${uptimeColumns(node)} none="No round has been counted yet." />`}
        <//>
        <${Facts} of=${{ "Risk of going down within 24 h": percent(node.down_24h_percent) }} />
      <//>
    </div>`;
}

function Keys({ node }) {
  const former = ({ key, replaced_ms: ms }) => html`<p>${code(key)} <span class="muted">until ${time(ms)}</span></p>`;
  const facts = {
    Owner: node.owner
      ? html`${code(node.owner)} <a class="nowrap" href="#/nodes?owner=${node.owner}">Nodes of this owner</a>`
      : "none: the node's own key claims its points",
    "Next key": code(node.next_key),
    "Former keys": node.former_keys.length > 0 && node.former_keys.toReversed().map(former),
  };
  return html`<${Card} title="Keys"><${Facts} of=${facts} /><//>`;
}

/** Leads from a replaced key to its successor. The new address names the old key, so that the page can say what happened. */
function useSuccessor(item, query, error) {
  const successor = error?.code === "key_replaced" && error.successor;
  useEffect(() => {
    if (successor) location.replace(`#/nodes/${successor}?${new URLSearchParams({ replaced: item, ...query })}`);
  }, [successor]);
  return successor;
}

export default function Node({ status, item, query }) {
  const resource = useResource(`v1/nodes/${item}`, { gapMs: 500 });
  const node = resource.data;
  if (useSuccessor(item, query, resource.error)) return null;
  if (!node) return html`<${Page} title="Node"><${Loaded} from=${resource} /><a href="#/nodes">Show all nodes</a><//>`;
  const isMember = node.role === "follower";
  const actions = isMember && !node.expelled && [
    ["banned", "suspended"].includes(node.standing) && actionButton(liftBan(node), "primary"),
    node.standing !== "banned" && actionButton(ban(node)),
    actionButton(expel(node)),
  ];
  const facts = {
    Role: node.role,
    Connection: connection(node.connected),
    "Round trip": roundTrip(node.rtt_us),
    Address: node.ip && `${node.ip}, port ${node.port}`,
    "REST address": code(node.rest),
    Version: node.software,
    Protocol: node.outdated ? `${node.version}; the cluster accepts ${node.outdated}` : node.version,
    Joined: time(node.joined_ms),
    Class: node.class,
  };
  return html`<${Page} title=${nodeName(node)} about=${code(node.node)} actions=${actions}>
    <${KeyNotices} node=${node} replaced=${query.replaced} />
    <${Loaded} from=${resource}>
      ${() => isMember && html`<${Member} node=${node} round=${Number(query.round) || null} hasChecks=${status.service_checks} />`}
    <//>
    ${isMember && html`<${Keys} node=${node} />`}
    <${Card} title="Details"><${Facts} of=${facts} /><//>
  <//>`;
}
