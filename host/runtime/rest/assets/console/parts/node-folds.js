// The folded parts of a node's page.

import { html, useEffect } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { actor, count, percent, roundTrip, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { route } from "../lib/router.js";
import { isOwnOnly, session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Facts, Fold, Loaded, badge, code, connection, empty } from "./basics.js";
import { Chart } from "./chart.js";
import { CheckTable } from "./checks.js";
import { Embed } from "./days.js";
import { actionButton } from "./dialog.js";
import { Download } from "./download.js";
import { Explanation, explainButton } from "./explanation.js";
import { causeOf } from "./node-state.js";
import { approveEndpoint, withdrawEndpoint } from "./node-actions.js";
import { objectionList } from "./objection.js";
import { Payments } from "./payments.js";
import { History } from "./table.js";

const POINTS = [{ label: "Points", color: "good", value: (round) => round.points ?? 0 }];

const MOVE_COLUMNS = {
  Time: (move) => time(move.time_ms),
  Change: (move) => html`<span class="nowrap">${badge(move.from)} → ${badge(move.to)}</span>`,
  Cause: (move) => causeOf(move),
  By: (move) => actor(move.by),
  Explanation: ({ round }) => round && explainButton(round),
};

function noChecks(node, status) {
  // An owner's token in a private network cannot read whether checks are on.
  if (!status.service_checks && !isOwnOnly(session.get())) {
    return html`<p class="muted"><a href="#/policies/check">Checks</a> are off, so no super tests its service.</p>`;
  }
  return empty(node.queued ? "This super has no result of a check." : "A node is not checked while it is absent.");
}

function Service({ node, status }) {
  // The list decides the endpoint of a listed node.
  const actions = !node.list && [
    !node.expelled && actionButton(approveEndpoint(node)),
    node.endpoint_approved && actionButton(withdrawEndpoint(node)),
  ];
  const source = node.list ? "from its list" : node.endpoint_approved ? "approved by an operator" : "declared by the node";
  // Outside of the pool, an endpoint is as private as the node's address.
  const missing = node.ip ? "none: the node declares no service" : "not shown; sign in to see it, if there is one";
  const facts = {
    Endpoint: node.endpoint ? html`${code(node.endpoint)} <span class="muted">${source}</span>` : missing,
    "Server name": code(node.server_name),
    "In the pool": node.in_pool ? html`<a href="#/nodes?state=in-pool&q=${short(node.node)}">yes</a>` : "no",
  };
  return html`
    ${(status.service_checks || node.endpoint) && html`<${Facts} of=${facts} />`}
    ${node.checks ? html`<${CheckTable} checks=${node.checks} isListed=${Boolean(node.list)} />` : noChecks(node, status)}
    <div class="actions">${actions}</div>`;
}

/** A listed node gets no points until somebody proves ownership of it. */
export const hasAccount = (node) => Boolean(!node.list || node.owner || node.earned || node.paid_out);

function Earnings({ node, rounds }) {
  // A payout or a return changes this figure, and so reloads the list.
  const load = () => get(`v1/earnings?keys=${node.node}&by=month`);
  const payouts = useResource(`${node.node}/${node.paid_out}`, { load, gapMs: 60_000 }).data?.payouts;
  const facts = {
    "Payout address": node.payout_address_refused
      ? html`${code(node.payout_address)} is not paid: it must be an Ethereum address`
      : (code(node.payout_address) ?? "none"),
  };
  return html`
    <${Facts} of=${facts} />
    ${payouts?.length > 0 && html`<h3>Payouts of the last 12 months</h3><${Payments} payouts=${payouts} />`}
    <h3>Points per round</h3>
    <${Loaded} from=${rounds}>${(rows) => html`<${Chart} rows=${rows} lines=${POINTS} height=${140} />`}<//>
    <div class="actions">
      <a href="#/my-nodes?keys=${node.node}">By day and month</a>
      <${Download} path="v1/accounts/${node.node}/entries?format=csv" name="entries-${short(node.node)}.csv">All entries as CSV<//>
    </div>`;
}

/** A listed node runs no pingward, so it has none of these. */
const programFacts = (node) => ({
  Connection: connection(node.connected),
  "Round trip": roundTrip(node.rtt_us),
  Address: node.ip && `${node.ip}, port ${node.port}`,
  "Address in its pongs": node.role === "follower" && code(node.address),
  "REST address": code(node.rest),
  Version: node.software,
  Protocol: node.outdated ? `${node.version}; the cluster accepts ${node.outdated}` : node.version,
});

export function Details({ node }) {
  const former = ({ key, replaced_ms: ms }) => html`<p>${code(key)} <span class="muted">until ${time(ms)}</span></p>`;
  const noOwner = node.list ? "none yet" : "none: the node's own key claims its points";
  const facts = {
    Key: code(node.node),
    Role: node.role !== "follower" && node.role,
    Owner: node.owner
      ? html`${code(node.owner)} <a class="nowrap" href="#/nodes?owner=${node.owner}">Nodes of this owner</a>`
      : node.role === "follower" && noOwner,
    "Next key": code(node.next_key),
    "Former keys": node.former_keys.length > 0 && node.former_keys.toReversed().map(former),
    ...(node.list ? { "Id in its list": code(node.list.id) } : programFacts(node)),
    Joined: time(node.joined_ms),
    Class: node.class,
    "Risk of going down within 24 h": percent(node.down_24h_percent),
  };
  return html`<${Facts} of=${facts} />`;
}

export function Folds({ node, round, rounds, explanation, status }) {
  const { query } = useStore(route);
  // An address that names a round leads to its explanation.
  useEffect(() => void (round && (document.getElementById("why").open = true)), [query]);
  const objections = [...(node.earlier_objections ?? []), node.objection].filter(Boolean);
  return html`<div class="card folds">
    <${Fold} id="why" title="Explanation"><${Explanation} from=${explanation} round=${round} /><//>
    <${Fold} title="Service"><${Service} node=${node} status=${status} /><//>
    ${objections.length > 0 && html`<${Fold} title=${count(objections.length, "objection")}>${objectionList(objections)}<//>`}
    <${Fold} title="Changes of standing">
      <${History} path="v1/nodes/${node.node}/moves" field="moves" columns=${MOVE_COLUMNS} none="History has no change of its standing." />
      ${!isOwnOnly(session.get()) && html`<p><a href="#/changes?node=${node.node}">In the change log</a></p>`}
    <//>
    ${hasAccount(node) && html`<${Fold} title="Earnings and payouts"><${Earnings} node=${node} rounds=${rounds} /><//>`}
    <${Fold} title="Embed a badge"><${Embed} node=${node} /><//>
    <${Fold} title="Keys and details"><${Details} node=${node} /><//>
  </div>`;
}
