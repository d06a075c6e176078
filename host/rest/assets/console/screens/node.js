// One node, as a super sees it.

import { html, useEffect } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { actor, capitalize, count, nodeName, number, percent, roundTrip, short, time } from "../lib/format.js";
import { addToMyNodes, canAddToMyNodes, isInMyNodes, myNodes } from "../lib/my-nodes.js";
import { useResource } from "../lib/resource.js";
import { useStore } from "../lib/store.js";
import { readmit } from "../parts/access-actions.js";
import {
  Card,
  Facts,
  Loaded,
  Notice,
  Page,
  Stat,
  badge,
  code,
  conditionOf,
  connection,
  empty,
  standingOf,
  toneOf,
} from "../parts/basics.js";
import { Chart } from "../parts/chart.js";
import { CheckTable, checkNotice } from "../parts/checks.js";
import { NodeDays, uptimeNote, useDays } from "../parts/days.js";
import { actionButton } from "../parts/dialog.js";
import { Download } from "../parts/download.js";
import { Advice, Explanation, explain, explainButton, useExplanation } from "../parts/explanation.js";
import { causeOf, incidentNotice, maintenanceNotice } from "../parts/incident.js";
import { approveEndpoint, ban, expel, liftBan, withdrawEndpoint } from "../parts/node-actions.js";
import { objectionList } from "../parts/objection.js";
import { Payments } from "../parts/payments.js";
import { Strip } from "../parts/strip.js";
import { History } from "../parts/table.js";

const ROUNDS = 100;
const POINTS = [{ label: "Points", color: "info", value: (round) => round.points ?? 0 }];
const OBSERVATIONS = {
  failed_check: "fails its check",
  no_answer: "is connected, but does not answer",
  not_seen: "is not seen by any super",
};
const CONDITION_HINTS = {
  doubtful: "The supers may be the cause, so this is doubtful, and gives no strike.",
  maintenance: "Its owner has declared maintenance.",
};

const MOVE_COLUMNS = {
  Time: (move) => time(move.time_ms),
  Change: (move) => html`<span class="nowrap">${badge(move.from)} → ${badge(move.to)}</span>`,
  Cause: (move) => causeOf(move),
  By: (move) => actor(move.by),
  Explanation: ({ round }) => round && explainButton(round),
};

/** Reads only the rounds that are new, and adds the standing after each round. */
async function readRounds(path, known = []) {
  const newer = known.length > 0 && (await get(`${path}/rounds?after=${known.at(-1).round}`));
  const rounds = newer && !newer.next ? [...known, ...newer.rounds] : (await get(`${path}/rounds`)).rounds;
  const { moves } = await get(`${path}/moves?limit=${2 * ROUNDS}`);
  const standingAfter = (round) => moves.findLast((move) => move.round <= round)?.to ?? moves[0]?.from;
  return rounds.slice(-ROUNDS).map((round) => ({ ...round, standing: standingAfter(round.round) }));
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

/** Says that a node does not serve, and since when, with or without blame. */
function outageOf(node, cause) {
  const fact = OBSERVATIONS[node.observation];
  if (!fact) return null;
  const since = node.last_served_ms ? `It last served at ${time(node.last_served_ms)}.` : "It has never served.";
  const excuse = CONDITION_HINTS[node.condition] ?? (node.excuse && "It gets no strike for now; the explanation below says why.");
  // The supers refuse a banned node, so its absence is no news.
  const isRefused = node.ban && !node.ban.over;
  const text = cause?.text ?? (!isRefused && fact);
  return { title: text && `${nodeName(node)} ${text}`, hint: [since, excuse].filter(Boolean).join(" ") };
}

function Notices({ node, cause }) {
  if (node.expelled) {
    return html`<${Notice} tone="bad" title="An operator has expelled this node"
      hint="The explanation below has the reason. Its earned points can still be claimed. An admin can take the expulsion back." />`;
  }
  if (node.retired)
    return html`<${Notice} tone="info" title="Its owner has retired this node" quote=${node.retirement?.reason} />`;
  const { standing, maintenance } = node;
  const back = node.ban?.over
    ? "The ban is over. The node returns on probation when it connects."
    : node.earliest_return && `It can return at about ${time(node.earliest_return)}.`;
  const isGood = standing === "good";
  const left = node.probation_left ? `${count(node.probation_left, "round")} left.` : back;
  const outage = outageOf(node, cause);
  const title = outage?.title || (cause ? `${nodeName(node)} ${cause.text}` : capitalize(standing));
  const conditionTone = ["up", "out", "unobserved"].includes(node.condition) ? "warn" : toneOf(conditionOf(node));
  return html`
    ${
      (!isGood || cause || outage) &&
      html`<${Notice} tone=${isGood ? conditionTone : toneOf(standing)} title=${title} quote=${node.reason}
      hint=${[outage?.hint, left].filter(Boolean).join(" ")} />`
    }
    ${cause?.kind !== "failed_check" && checkNotice(node.checks, "Its service")}
    ${node.warning && html`<${Notice} tone="warn" title=${capitalize(node.warning)} />`}
    ${maintenanceNotice(maintenance)}`;
}

function Objections({ node }) {
  const all = [...(node.earlier_objections ?? []), node.objection].filter(Boolean);
  return all.length > 0 && html`<${Card} title="Objections">${objectionList(all)}<//>`;
}

function Service({ node, hasChecks }) {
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
  const none = hasChecks ? empty(unchecked) : html`<p class="muted"><a href="#/policies/check">Checks</a> are off, so no super tests its service.</p>`;
  return html`<${Card} title="Service" actions=${actions}>
    ${(hasChecks || node.endpoint) && html`<${Facts} of=${facts} />`}
    ${node.checks ? html`<${CheckTable} checks=${node.checks} />` : none}
  <//>`;
}

function Payouts({ node }) {
  // A payout or a return changes this figure, and so reloads the list.
  const load = () => get(`v1/earnings?keys=${node.node}&by=month`);
  const payouts = useResource(`${node.node}/${node.paid_out}`, { load, gapMs: 60_000 }).data?.payouts;
  return payouts?.length > 0 && html`<${Card} title="Payouts of the last 12 months"><${Payments} payouts=${payouts} /><//>`;
}

function Member({ node, round, hasChecks }) {
  const path = `v1/nodes/${node.node}`;
  const history = useResource(path, { load: readRounds, gapMs: 1_000 });
  const days = useDays(node);
  const uptime = days.data?.total;
  const account = useResource(`v1/accounts/${node.node}`, { gapMs: 5_000 }).data;
  const explanation = useExplanation(node, round);
  const { advice = [], last_incident: incident } = explanation.data ?? {};
  // The explanation is more exact about a silent node, and the node's own cause is fresher.
  const cause = node.cause?.kind === "silent" ? (explanation.data?.cause ?? node.cause) : node.cause;
  const needsAction =
    standingOf(node) !== "good" || node.observation in OBSERVATIONS || !node.queued || node.check?.outcome === "failed";
  const adviceCard = html`<${Advice} advice=${advice} />`;
  const rounds = history.data
    ?.filter(({ round }) => round > node.joined_round)
    .map((round) => ({ ...round, standing: round.standing ?? node.standing }));
  const csv = html`<${Download} path="v1/accounts/${node.node}/entries?format=csv" name="entries-${short(node.node)}.csv">
    All entries as CSV
  <//>`;
  return html`
    <${Notices} node=${node} cause=${cause} />
    ${incidentNotice(node.standing, incident, incident && explainButton(incident.round, "Show why"))}
    ${needsAction && adviceCard}
    <div class="stats">
      <${Stat} label="Condition" value=${badge(conditionOf(node))} note="in the last round" />
      <${Stat} label="Uptime" value=${percent(uptime?.percent)} note=${uptime && (uptimeNote(uptime) || `on ${count(uptime.days, "day")}`)} />
      <${Stat} label="Standing" value=${badge(standingOf(node))} note=${node.ban?.over ? "the ban has ended" : count(node.strikes, "strike")} />
      <${Stat} label="Balance today" value=${number(node.earned)} note="${number(account?.penalties)} lost to penalties" />
      ${node.paid_out > 0 && html`<${Stat} label="Paid out" value=${number(node.paid_out)} note="points in all payouts" />`}
      <${Stat} label="Wallet" value=${number(node.wallet)} note="${number(account && account.claimed - account.paid_out)} claimed in all" />
    </div>
    <${Card} title="Latest rounds" actions=${html`<span class="muted">Select a round to explain it</span>`}>
      <${Loaded} from=${history}>${() => html`<${Strip} rounds=${rounds} selected=${round} onSelect=${explain} />`}<//>
    <//>
    <${NodeDays} node=${node} days=${days} />
    <${Explanation} from=${explanation} round=${round} />
    ${!needsAction && adviceCard}
    <${Objections} node=${node} />
    <${Payouts} node=${node} />
    <${Service} node=${node} hasChecks=${hasChecks} />
    <${Card} title="Changes of standing" actions=${html`<a href="#/changes?node=${node.node}">In the change log</a>`}>
      <${History} path="${path}/moves" field="moves" columns=${MOVE_COLUMNS} none="History has no change of its standing." />
    <//>
    <${Card} title="Earnings per round" actions=${[html`<a href="#/my-nodes?keys=${node.node}">By day and month</a>`, csv]}>
      <${Loaded} from=${history}>${() => html`<${Chart} rows=${rounds} lines=${POINTS} height=${140} />`}<//>
    <//>`;
}

function Keys({ node }) {
  const former = ({ key, replaced_ms: ms }) => html`<p>${code(key)} <span class="muted">until ${time(ms)}</span></p>`;
  const facts = {
    Owner: node.owner
      ? html`${code(node.owner)} <a class="nowrap" href="#/nodes?owner=${node.owner}">Nodes of this owner</a>`
      : "none: the node's own key claims its points",
    "Payout address": node.payout_address_refused
      ? html`${code(node.payout_address)} is not paid: it must be an Ethereum address`
      : (code(node.payout_address) ?? "none"),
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

function NoNode({ item, resource }) {
  const candidates = resource.error?.candidates;
  const link = (key) => html`<p><a class="mono" href="#/nodes/${key}">${key}</a></p>`;
  const problem =
    resource.error?.code === "unknown_node" && !/^[0-9a-f]{64}$/i.test(item)
      ? html`<${Notice} tone="warn" title="No node has the name or the key ${item}" />`
      : html`<${Loaded} from=${resource} />`;
  return html`<${Page} title="Node">
    ${candidates ? html`<${Card} title="Several nodes match ${item}">${candidates.map(link)}<//>` : problem}
    <a href="#/nodes">Show all nodes</a>
  <//>`;
}

function MyNodesButton({ node }) {
  useStore(myNodes);
  if (isInMyNodes(node)) return html`<a href="#/my-nodes">In my nodes</a>`;
  function onClick() {
    addToMyNodes(node);
    location.hash = "#/my-nodes";
  }
  return canAddToMyNodes() && html`<button onClick=${onClick}>Add to my nodes</button>`;
}

export default function Node({ status, item, query }) {
  // A name is looked up once: another node can take it at any time.
  const resource = useResource(item, { load: (_, known) => get(`v1/nodes/${known?.node ?? item}`), gapMs: 500 });
  const node = resource.data;
  if (useSuccessor(node?.node ?? item, query, resource.error)) return null;
  if (!node) return html`<${NoNode} item=${item} resource=${resource} />`;
  const isMember = node.role === "follower";
  const standing = standingOf(node);
  const actions = isMember && [
    html`<${MyNodesButton} key="mine" node=${node} />`,
    ["banned", "suspended"].includes(standing) && actionButton(liftBan(node), "primary"),
    !["banned", "retired", "expelled"].includes(standing) && actionButton(ban(node)),
    actionButton(node.expelled ? readmit(node.node) : expel(node)),
  ];
  const facts = {
    Role: node.role,
    Connection: connection(node.connected),
    "Round trip": roundTrip(node.rtt_us),
    Address: node.ip && `${node.ip}, port ${node.port}`,
    "Address in its pongs": isMember && code(node.address),
    "REST address": code(node.rest),
    Version: node.software,
    Protocol: node.outdated ? `${node.version}; the cluster accepts ${node.outdated}` : node.version,
    Joined: time(node.joined_ms),
    Class: node.class,
    "Risk of going down within 24 h": percent(node.down_24h_percent),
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
