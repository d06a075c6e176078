// All outages, by node, label, list and time.

import { html, useLayoutEffect, useRef } from "../vendor/preact.js";
import { clock, day, short } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { isOwnOnly, session } from "../lib/session.js";
import { Notice, Page, Search, Select, nodeLink } from "../parts/basics.js";
import { outageColumns } from "../parts/outages.js";
import { History } from "../parts/table.js";

const COLUMNS = {
  Node: nodeLink,
  ...outageColumns(({ node, round }, text) => html`<a href="#/nodes/${node}?round=${round}">${text}</a>`),
};

/** Another filter has other pages. */
const filter = (changes) => setQuery({ ...changes, outages: "" });

/** The address has a time in RFC 3339, and the fields show it in the browser's zone. A date alone means that whole day. */
function TimeFields({ label, name, value }) {
  const [date, hour] = [useRef(), useRef()];
  const isEnd = name === "to";
  // The fields are not controlled, because each new round would reset a date that is half typed.
  useLayoutEffect(() => {
    const ms = Date.parse(value);
    const isMidnight = clock(ms) === "00:00:00";
    date.current.value = Number.isNaN(ms) ? "" : day(isEnd && isMidnight ? ms - 1 : ms);
    hour.current.value = Number.isNaN(ms) || isMidnight ? "" : clock(ms).slice(0, 5);
  }, [value]);
  function onChange() {
    // The field also reports a year of which only the first digits are typed.
    if (date.current.value && date.current.value < "2000") return;
    filter({ [name]: new Date(`${date.current.value}T${hour.current.value || (isEnd ? "24:00" : "00:00")}`).toJSON() });
  }
  return html`<div class="actions">
    <label class="actions">${label}<input ref=${date} name=${name} type="date" onChange=${onChange} /></label>
    <input ref=${hour} type="time" aria-label="${label}: time of day, if any" onChange=${onChange} />
  </div>`;
}

function NodeFilter({ node = "" }) {
  function onSubmit(event) {
    event.preventDefault();
    filter({ node: event.target.elements.node.value.trim().toLowerCase() });
  }
  return html`<form class="actions" role="search" onSubmit=${onSubmit}>
    <${Search} key=${node} name="node" label="Name or key of a node" defaultValue=${node} /><button>Find</button>
  </form>`;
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
    <${NodeFilter} node=${node} />
    ${!isOwnOnly(session.get()) && html`<${GroupFilter} label=${label} />`}
    <${TimeFields} label="From" name="from" value=${from} />
    <${TimeFields} label="To" name="to" value=${to} />`;
  const limits = [
    node && `of the node ${node.length === 64 ? short(node) : node}`,
    label && `with ${label}`,
    list && `on the list ${list}`,
    (from || to) && "in this period",
  ].filter(Boolean);
  const none = limits.length > 0 ? "No outage matches." : "No outage is recorded.";
  const table = html`<div class="card outages">
    <${History} path="v1/outages?${new URLSearchParams(parameters)}" field="outages" limit=${100} gapMs=${5_000}
      columns=${COLUMNS} rowKey=${(outage) => `${outage.node}/${outage.round}`} none=${none} />
  </div>`;
  return html`<${Page} title="Outages" about="Ongoing outages come first, then those that ended last." actions=${actions}>
    ${limits.length > 0 && html`<p>Only outages ${limits.join(", ")}. <a href="#/outages">Show all outages</a></p>`}
    ${Date.parse(from) >= Date.parse(to) ? html`<${Notice} tone="warn" title="The period ends before it begins" />` : table}
  <//>`;
}
