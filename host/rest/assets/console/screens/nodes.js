// The table of all nodes. Only the rows in view are in the document.

import { html, useLayoutEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { NONE, compareTexts, count, nodeName, number, percent, roundTrip, short, splitList, time } from "../lib/format.js";
import { reload, status } from "../lib/live.js";
import { MAX_NODES, useFreshRows, useNodeList } from "../lib/node-list.js";
import { setQuery } from "../lib/router.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import {
  ENDINGS,
  Loaded,
  Notice,
  Page,
  STANDINGS,
  Search,
  Select,
  badge,
  code,
  conditionOf,
  empty,
  labelValues,
  nodeLink,
  standingOf,
} from "../parts/basics.js";

/** The height of a row in `components.css`, px. */
const ROW_HEIGHT = 40;
/** Rows above and below the view. They also let the Tab key move through the whole table. */
const SPARE_ROWS = 6;
const ROLES = Object.entries({ "": "Nodes", super: "Supers", validator: "Validators", bootstrap: "Bootstrap nodes" });
const OUTCOMES = ["failed", "unknown", "passed"];

const hasChecks = () => Boolean(status.get().data?.service_checks);

function presenceOf(node) {
  if (node.role !== "follower") return node.connected ? "up" : "down";
  return conditionOf(node);
}

/** The filters by condition. `not-up` selects the nodes that the first page lists. */
const CONDITIONS = {
  up: (node) => presenceOf(node) === "up",
  "not-up": (node) => !["up", "unknown"].includes(presenceOf(node)) && !ENDINGS.includes(standingOf(node)),
};

const labelsText = ({ labels = {} }) => Object.entries(labels).map(([key, value]) => `${key}=${value}`).join(" ");

const field = (title, name, format, style) => ({
  title,
  style,
  value: (node) => node[name],
  cell: (node) => format(node[name]),
});
const COLUMNS = {
  name: { title: "Node", style: "grows", value: nodeName, cell: nodeLink },
  key: field("Key", "node", short, "wide mono optional"),
  presence: { title: "State", value: presenceOf, cell: (node) => badge(presenceOf(node)) },
  standing: {
    title: "Standing",
    style: "wide",
    value: (node) => node.standing && STANDINGS.indexOf(standingOf(node)),
    cell: (node) => badge(standingOf(node) === "banned" && node.ban_ended ? "ban ended" : standingOf(node)),
  },
  check: {
    title: "Check",
    style: "wide grows reason",
    value: ({ check }) => check && OUTCOMES.indexOf(check.outcome),
    cell: ({ check }) => html`<span title=${check?.text}>${badge(check?.outcome)} ${check?.text}</span>`,
  },
  labels: {
    title: "Labels",
    style: "wide grows",
    value: (node) => labelsText(node) || null,
    cell: (node) => html`<span title=${labelsText(node)}>${labelsText(node)}</span>`,
  },
  risk: field("Risk, 24 h", "down_24h_percent", percent, "wide number optional"),
  rtt: field("Round trip", "rtt_us", roundTrip, "wide number optional"),
  version: field("Version", "software", (text) => text ?? NONE, "wide number clipped"),
};

/** Leaves out the columns in which no node has a value, such as the round trip in a network of listed nodes. */
function columnsOf(nodes) {
  const hasValue = (name) => nodes.some((node) => COLUMNS[name].value(node) != null);
  return Object.keys(COLUMNS).filter((name) => (name === "check" ? hasChecks() : hasValue(name)));
}

/** Nodes without a value come last in both directions. Equal nodes stay in their order. */
function sortNodes(nodes, sort) {
  const value = COLUMNS[sort.replace("-", "")]?.value ?? nodeName;
  const direction = sort.startsWith("-") ? -1 : 1;
  const compare = ([a], [b]) => {
    if (a == null || b == null) return (a == null) - (b == null);
    return direction * (typeof a === "string" ? compareTexts(a, b) : a - b);
  };
  return nodes
    .map((node) => [value(node), node])
    .sort(compare)
    .map(([, node]) => node);
}

/** `label` is `KEY` or `KEY=VALUE`. As in the API, capitals do not matter, and any item of a list matches. */
function hasLabel(node, label) {
  const [key, ...rest] = label.toLowerCase().split("=");
  const values = Object.hasOwn(node.labels ?? {}, key) ? labelValues(node.labels[key].toLowerCase()) : [];
  const wanted = labelValues(rest.join("="));
  return values.some((value) => wanted.length === 0 || wanted.includes(value));
}

function filterNodes(nodes, { q = "", condition, standing, list, label }) {
  const terms = splitList(q);
  const keysOf = (node) => [node.node, node.owner, node.next_key, ...node.former_keys.map(({ key }) => key)];
  const matches = (node, text) =>
    keysOf(node).some((key) => key?.startsWith(text)) ||
    [node.name, node.ip, node.endpoint, node.software].some((field) => field?.toLowerCase().includes(text));
  const isFound = (node) => terms.length === 0 || terms.some((text) => matches(node, text));
  return nodes.filter(
    (node) =>
      (!Object.hasOwn(CONDITIONS, condition) || CONDITIONS[condition](node)) &&
      (!standing || standingOf(node) === standing) &&
      (!list || node.list?.name === list) &&
      (!label || hasLabel(node, label)) &&
      isFound(node),
  );
}

function Heading({ name, sort }) {
  const order = sort === name ? "ascending" : sort === `-${name}` ? "descending" : undefined;
  return html`<div role="columnheader" class=${COLUMNS[name].style} aria-sort=${order}>
    <button onClick=${() => setQuery({ sort: sort === name ? `-${name}` : name })}>${COLUMNS[name].title}</button>
  </div>`;
}

function Row({ node, index, columns }) {
  const build = () => html`
    <div role="row" aria-rowindex=${index + 2} style=${{ top: `${index * ROW_HEIGHT}px` }}>
      ${columns.map((name) => html`<div role="cell" class=${COLUMNS[name].style}>${COLUMNS[name].cell(node)}</div>`)}
    </div>`;
  // Scrolling builds only the rows that come into view. Nodes change in place, so their values are compared.
  return useMemo(build, [index, columns.join(), ...Object.values(node)]);
}

/** A row keeps its element while it is in view. After a jump, the new rows reuse the elements of the old ones. */
function useFirstKey(first, rowCount) {
  const last = useRef({ first, key: 0 }).current;
  if (Math.abs(first - last.first) < rowCount) last.key += first - last.first;
  last.first = first;
  return last.key;
}

function NodeTable({ rows, columns, total, sort, query }) {
  const [topRow, setTopRow] = useState(0);
  const scroller = useRef();
  useLayoutEffect(() => void scroller.current.scrollTo(0, 0), [query]);
  const first = Math.max(0, topRow - SPARE_ROWS);
  const shown = rows.slice(first, topRow + Math.ceil(innerHeight / ROW_HEIGHT) + SPARE_ROWS);
  useFreshRows(shown, total);
  const firstKey = useFirstKey(first, shown.length);
  const row = (node, at) => html`<${Row} key=${firstKey + at} node=${node} index=${first + at} columns=${columns} />`;
  return html`
    <div class="node-table ${hasChecks() ? "has-checks" : ""}" ref=${scroller} role="table" aria-label="Nodes"
      aria-rowcount=${rows.length + 1} tabindex="0" onScroll=${(event) => setTopRow(Math.floor(event.target.scrollTop / ROW_HEIGHT))}>
      <div role="row" aria-rowindex="1">
        ${columns.map((name) => html`<${Heading} name=${name} sort=${sort} />`)}
      </div>
      <div role="rowgroup" style=${{ height: `${rows.length * ROW_HEIGHT}px` }}>${shown.map(row)}</div>
    </div>`;
}

/** The selected word is an option even if no node has it, so that the filter shows why no node matches. */
function Filter({ name, value = "", words, onChange = (word) => setQuery({ [name]: word }) }) {
  const options = [...new Set([...words, value])].filter(Boolean).map((word) => [word, word]);
  return (
    options.length > 0 &&
    html`<${Select} label="Filter by ${name}" value=${value} options=${[["", `Any ${name}`], ...options]} onChange=${onChange} />`
  );
}

function ListFilters({ nodes, list, label = "" }) {
  const [key, ...rest] = label.split("=");
  const [lists, keys, values] = useMemo(() => {
    const all = (wordsOf) => [...new Set(nodes.flatMap(wordsOf))].sort(compareTexts);
    const labels = (node) => Object.entries(node.labels ?? {});
    return [
      all((node) => node.list?.name ?? []),
      all((node) => labels(node).map(([name]) => name)),
      all((node) => labels(node).flatMap(([name, text]) => (name === key ? labelValues(text) : []))),
    ];
  }, [nodes, key]);
  const setValue = (value) => setQuery({ label: value ? `${key}=${value}` : key });
  return html`
    <${Filter} name="list" value=${list} words=${lists} />
    <${Filter} name="label" value=${key} words=${keys} />
    ${key && html`<${Filter} name=${key} value=${rest.join("=")} words=${values} onChange=${setValue} />`}`;
}

export default function Nodes({ query }) {
  const { q = "", role = "", condition = "", owner = "", sort = "-standing" } = query;
  const list = useNodeList(owner);
  const { data, version } = list;
  const byName = useMemo(
    () => sortNodes([...(data?.nodes.values() ?? [])].filter((node) => node.role === (role || "follower")), "name"),
    [data, role],
  );
  const columns = useMemo(() => columnsOf(byName), [byName, hasChecks()]);
  const rows = useMemo(() => sortNodes(filterNodes(byName, query), sort), [byName, version, query]);
  const hasAddresses = useStore(session).shows_addresses;
  const actions = html`
    <${Search} label=${hasAddresses ? "Names, keys, IPs or versions" : "Names, keys or versions"} value=${q} onInput=${(event) => setQuery({ q: event.target.value })} />
    <${Select} label="Filter by state" value=${condition} onChange=${(condition) => setQuery({ condition })}
      options=${[["", "Any state"], ["up", "up"], ["not-up", "not up"]]} />
    <${Filter} name="standing" value=${query.standing} words=${[...STANDINGS, ...ENDINGS]} />
    <${ListFilters} nodes=${byName} list=${query.list} label=${query.label} />
    <${Select} label="Role" value=${role} options=${ROLES} onChange=${(role) => setQuery({ role })} />`;
  const age = data?.isLoading
    ? "loading more…"
    : html`as of ${time(data?.readMs)} · <button class="link" onClick=${reload}>Refresh</button>`;
  const about = data && html`${number(rows.length)} of ${count(byName.length, "node")} · ${age}`;
  return html`<${Page} title=${owner ? "Nodes of one owner" : "Nodes"} about=${about} actions=${actions}>
    ${
      owner &&
      html`<p>Owner ${code(owner)} <a class="nowrap" href="#/my-nodes?owner=${owner}">Show the earnings</a>
      ${" · "}<a class="nowrap" href="#/nodes">Show all nodes</a></p>`
    }
    ${
      data?.isCut &&
      html`<${Notice} tone="warn" title="This table has only the first ${number(MAX_NODES)} nodes"
      hint=${"`pingward nodes` finds the others."} />`
    }
    <${Loaded} from=${list}>
      ${() =>
        rows.length > 0
          ? html`<${NodeTable} rows=${rows} columns=${columns} total=${byName.length} sort=${sort} query=${query} />`
          : html`<div class="card">${empty("No node matches.")}<a href="#/nodes">Show all nodes</a></div>`}
    <//>
  <//>`;
}
