// The nodes by the label of the first page. Both parts take the answer of `/v1/page/nodes`.

import { html } from "../vendor/preact.js";
import { count, number, time } from "../lib/format.js";
import { HEALTH_TONES } from "../lib/states.js";
import { Card, labelLink } from "./basics.js";
import { SHOWN_NODES } from "./node-strips.js";

const sum = (conditions) => Object.values(conditions).reduce((all, nodes) => all + nodes);

const tile = (label, group, note) => html`<li key=${group.value} class=${HEALTH_TONES[group.health]}>
  <strong>${group.value === null ? "Others" : labelLink(label, group.value, group.value)}</strong>
  <span>${number(group.conditions.up)} of ${number(sum(group.conditions))} up${group.idle > 0 && `, ${number(group.idle)} without traffic`}</span>
  ${note && html`<small>${note}</small>`}
</li>`;

const others = (total, shown) => total > shown.length && html`<p class="muted">And ${count(total - shown.length, "other")}.</p>`;

export function Groups({ groups, groups_total: total, group_by: label }) {
  return html`<${Card} title="Nodes by ${label}" actions=${html`<a href="#/nodes">All nodes</a>`}>
    <ul class="groups">${groups.map((group) => tile(label, group))}</ul>
    ${others(total, groups)}
  <//>`;
}

/** The groups that are not healthy, if the page cannot name all nodes in trouble. */
export function TroubledGroups({ troubled_groups: groups = [], troubled_groups_total: total, group_by: label, ...nodes }) {
  const namesFit = nodes.others || Math.max(nodes.not_up_total, nodes.idle_total) <= SHOWN_NODES;
  if (namesFit || groups.length === 0) return null;

  const since = (group) => group.since_ms && `since ${time(group.since_ms)}`;
  return html`<${Card} title="Outages by ${label}">
    <ul class="groups troubled">${groups.map((group) => tile(label, group, since(group)))}</ul>
    ${others(total, groups)}
  <//>`;
}
