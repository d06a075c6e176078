// The first page. It is for visitors, so its texts need no knowledge of pingward.

import { html } from "../vendor/preact.js";
import { NONE, capitalize, count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { HEALTH_TONES } from "../lib/states.js";
import { Attention } from "../parts/attention.js";
import { Card, Loaded, Notice, Page, badge, labelLink, nodeLink, siteLink } from "../parts/basics.js";
import { NetworkDays } from "../parts/days.js";
import { LatestDecisions } from "../parts/decisions.js";
import { actionButton } from "../parts/dialog.js";
import { Figures, Health } from "../parts/health.js";
import { RecentOutages } from "../parts/outages.js";
import { editPage } from "../parts/page-actions.js";
import { Table } from "../parts/table.js";

/** A link leads to the other nodes that are not up. */
const SHOWN_NODES = 10;

function NotUp({ not_up: notUp, not_up_total: total, group_by: label }) {
  const nodes = notUp.slice(0, SHOWN_NODES);
  // A label can have the name of another column.
  const heading = ["node", "cause", "since"].includes(label) ? `Label ${label}` : capitalize(label ?? "");
  const columns = {
    Node: nodeLink,
    ...(label && { [heading]: (node) => node.group ?? NONE }),
    Cause: (node) => html`${badge(node.state)} ${capitalize(node.state_cause ?? "")}`,
    Since: (node) => html`<span class="nowrap">${time(node.state_since_ms)}</span>`,
  };
  return html`<${Card} title="${count(total, "node is", "nodes are")} not up">
    <div class="outages"><${Table} rows=${nodes} columns=${columns} essential=${["Node", "Cause"]} rowKey=${(node) => node.node} /></div>
    ${total > nodes.length && html`<p><a href="#/nodes?state=not-up">Show all ${number(total)}</a></p>`}
  <//>`;
}

const IDLE_COLUMNS = {
  Node: nodeLink,
  Cause: (node) => html`${badge(node.state)} ${capitalize(node.state_cause ?? "")}`,
  Until: (node) => (node.until_ms ? html`<span class="nowrap">about ${time(node.until_ms)}</span>` : NONE),
};

function Idle({ idle, idle_total: total }) {
  const nodes = idle.slice(0, SHOWN_NODES);
  return html`<${Card} title="${count(total, "node works but gets", "nodes work but get")} no traffic">
    <div class="outages"><${Table} rows=${nodes} columns=${IDLE_COLUMNS} stacks rowKey=${(node) => node.node} /></div>
    ${total > nodes.length && html`<p><a href="#/nodes?state=idle">Show all ${number(total)}</a></p>`}
  <//>`;
}

const sum = (conditions) => Object.values(conditions).reduce((all, nodes) => all + nodes);

function Groups({ groups, groups_total: total, group_by: label }) {
  const tile = (group) => html`<li key=${group.value} class=${HEALTH_TONES[group.health]}>
    <strong>${group.value === null ? "Others" : labelLink(label, group.value, group.value)}</strong>
    <span>${number(group.conditions.up)} of ${number(sum(group.conditions))} up${group.idle > 0 && `, ${number(group.idle)} without traffic`}</span>
  </li>`;
  return html`<${Card} title="Nodes by ${label}" actions=${html`<a href="#/nodes">All nodes</a>`}>
    <ul class="groups">${groups.map(tile)}</ul>
    ${total > groups.length && html`<p class="muted">And ${count(total - groups.length, "other")}.</p>`}
  <//>`;
}

export default function Status({ status, page }) {
  const isSignedIn = useRole("auditor");
  const summary = useResource("v1/followers/summary");
  const nodes = useResource("v1/page/nodes");
  const { title, text, notice, notice_ms: noticeMs } = page.data ?? {};
  const fallback = status.cluster ? `Status of ${status.cluster.split("#")[0]}` : "Status";
  // The fallback must not show for a moment before the network's own title.
  if (!page.data && !page.error) return html`<${Loaded} from=${page} />`;
  const actions = page.data && [siteLink(page.data), actionButton(editPage(page.data))];
  // The visitors of a network that only checks services come for those, so only operators see its policies.
  const isWholeSystem = summary.data?.pays || status.validators > 0;
  const decisions = html`<${LatestDecisions} status=${status} />`;
  return html`<${Page} title=${title ?? fallback} actions=${actions}>
    ${text && html`<p class="own-text">${text}</p>`}
    ${
      notice &&
      html`<section aria-label="Notice">
        <${Notice} tone="info" title=${html`<span class="own-text">${notice}</span>`} hint=${noticeMs && `Posted at ${time(noticeMs)}`} />
      </section>`
    }
    <${Health} summary=${summary} isPlain=${!isSignedIn} />
    ${isSignedIn && html`<${Attention} status=${status} /><${Figures} status=${status} summary=${summary.data} hidesPoints />`}
    ${isWholeSystem && decisions}
    <${Loaded} from=${nodes}>${(data) => data.groups.length > 0 && html`<${Groups} ...${data} />`}<//>
    <${NetworkDays} />
    <${RecentOutages} nowMs=${status.settled_ms} />
    ${nodes.data?.not_up_total > 0 && html`<${NotUp} ...${nodes.data} />`}
    ${nodes.data?.idle_total > 0 && html`<${Idle} ...${nodes.data} />`}
    ${isSignedIn && summary.data && !isWholeSystem && decisions}
  <//>`;
}
