// The first page. It is for visitors, so its texts need no knowledge of pingward.

import { html, useState } from "../vendor/preact.js";
import { NONE, capitalize, count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { Attention } from "../parts/attention.js";
import { Card, Loaded, Notice, Page, badge, conditionOf, labelLink, nodeLink } from "../parts/basics.js";
import { NetworkDays } from "../parts/days.js";
import { actionButton } from "../parts/dialog.js";
import { Figures, Health } from "../parts/health.js";
import { editPage } from "../parts/page-actions.js";
import { Table } from "../parts/table.js";

/** More groups appear after a click. */
const FIRST_GROUPS = 24;

function NotUp({ not_up: nodes, not_up_total: total, group_by: label }) {
  // A label can have the name of another column.
  const heading = ["node", "cause"].includes(label) ? `Label ${label}` : capitalize(label ?? "");
  const columns = {
    Node: nodeLink,
    ...(label && { [heading]: (node) => node.group ?? NONE }),
    Cause: (node) => html`${badge(node.banned ? "banned" : conditionOf(node))} ${node.cause && capitalize(node.cause)}`,
    "Last up": ({ last_served_ms: ms }) => html`<span class="nowrap">${ms ? time(ms) : "never"}</span>`,
  };
  return html`<${Card} title="${count(total, "node is", "nodes are")} not up">
    <div class="not-up"><${Table} rows=${nodes} columns=${columns} essential=${["Node", "Cause"]} rowKey=${(node) => node.node} /></div>
    ${total > nodes.length && html`<p><a href="#/nodes?condition=not-up">Show all ${number(total)}</a></p>`}
  <//>`;
}

const sum = (conditions) => Object.values(conditions).reduce((all, nodes) => all + nodes);

function toneOfGroup({ conditions: { up, down, doubtful, out, maintenance } }) {
  if (down + doubtful + out > 0) return up > 0 ? "warn" : "bad";
  return maintenance > 0 ? "info" : up > 0 ? "good" : "plain";
}

function Groups({ groups, groups_total: total, group_by: label }) {
  const [limit, setLimit] = useState(FIRST_GROUPS);
  const tile = (group) => html`<li key=${group.value} class=${toneOfGroup(group)}>
    <strong>${group.value === null ? "Others" : labelLink(label, group.value, group.value)}</strong>
    <span>${number(group.conditions.up)} of ${number(sum(group.conditions))} up</span>
  </li>`;
  const more =
    groups.length > limit
      ? html`<button class="link" onClick=${() => setLimit(Infinity)}>Show more</button>`
      : total > groups.length && html`<p class="muted">And ${count(total - groups.length, "other")}.</p>`;
  return html`<${Card} title="Nodes by ${label}">
    <ul class="groups">${groups.slice(0, limit).map(tile)}</ul>${more}
  <//>`;
}

export default function Status({ status }) {
  const isSignedIn = useRole("auditor");
  const page = useResource("v1/page", { gapMs: 5_000 });
  const summary = useResource("v1/followers/summary");
  const nodes = useResource("v1/page/nodes");
  const { title, text, notice, notice_ms: noticeMs } = page.data ?? {};
  const fallback = status.cluster ? `Status of ${status.cluster.split("#")[0]}` : "Status";
  // The fallback must not show for a moment before the network's own title.
  if (!page.data && !page.error) return html`<${Loaded} from=${page} />`;
  return html`<${Page} title=${title ?? fallback} actions=${page.data && actionButton(editPage(page.data))}>
    ${text && html`<p class="own-text">${text}</p>`}
    ${
      notice &&
      html`<section aria-label="Notice">
        <${Notice} tone="info" title=${html`<span class="own-text">${notice}</span>`} hint=${noticeMs && `Posted at ${time(noticeMs)}`} />
      </section>`
    }
    <${Health} summary=${summary} isPlain=${!isSignedIn} />
    ${isSignedIn && html`<${Attention} status=${status} /><${Figures} status=${status} health=${summary.data?.health} />`}
    <${NetworkDays} />
    <${Loaded} from=${nodes}>
      ${(data) => html`
        ${data.not_up_total > 0 && html`<${NotUp} ...${data} />`}
        ${data.groups.length > 0 && html`<${Groups} ...${data} />`}`}
    <//>
  <//>`;
}
