// All outages, by node, label, list and time.

import { html } from "../vendor/preact.js";
import { short } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { isOwnOnly, session } from "../lib/session.js";
import { Page, Select, nodeLink } from "../parts/basics.js";
import { outageColumns } from "../parts/outages.js";
import { History } from "../parts/table.js";

const COLUMNS = {
  Node: nodeLink,
  ...outageColumns(({ node, round }, text) => html`<a href="#/nodes/${node}?round=${round}">${text}</a>`),
};

/** Another filter has other pages. */
const filter = (changes) => setQuery({ ...changes, outages: "" });

/** The address has a time in RFC 3339, and the field shows it in the browser's zone. */
function TimeField({ label, name, value }) {
  const date = new Date(value);
  const local = new Date(date - date.getTimezoneOffset() * 60_000).toJSON()?.slice(0, 16) ?? "";
  function onChange({ target }) {
    // The field also reports a year of which only the first digits are typed.
    if (!target.value || target.value >= "2000") filter({ [name]: new Date(target.value).toJSON() });
  }
  return html`<label class="actions">${label}<input type="datetime-local" value=${local} onChange=${onChange} /></label>`;
}

/** Offers the groups of the first page. */
function GroupFilter({ label }) {
  const { groups = [], group_by: key } = useResource("v1/page/nodes", { gapMs: 60_000 }).data ?? {};
  const options = groups.filter(({ value }) => value).map(({ value }) => [`${key}=${value}`, value]);
  return (
    options.length > 0 &&
    html`<${Select} label="Filter by ${key}" value=${label} options=${[["", `Any ${key}`], ...options]}
      onChange=${(label) => filter({ label })} />`
  );
}

export default function Outages({ query: { node, label = "", list, from, to } }) {
  const parameters = Object.entries({ node, label, list, from, to }).filter(([, value]) => value);
  const actions = html`
    ${!isOwnOnly(session.get()) && html`<${GroupFilter} label=${label} />`}
    <${TimeField} label="From" name="from" value=${from} />
    <${TimeField} label="To" name="to" value=${to} />`;
  const limits = [
    node && `of the node ${node.length === 64 ? short(node) : node}`,
    label && `with ${label}`,
    list && `on the list ${list}`,
    (from || to) && "in this period",
  ].filter(Boolean);
  const none = limits.length > 0 ? "No outage matches." : "No outage is recorded.";
  return html`<${Page} title="Outages" about="Ongoing outages come first, then those that ended last." actions=${actions}>
    ${limits.length > 0 && html`<p>Only outages ${limits.join(", ")}. <a href="#/outages">Show all outages</a></p>`}
    <div class="card outages">
      <${History} path="v1/outages?${new URLSearchParams(parameters)}" field="outages" limit=${100} gapMs=${5_000}
        columns=${COLUMNS} rowKey=${(outage) => `${outage.node}/${outage.round}`} none=${none} />
    </div>
  <//>`;
}
