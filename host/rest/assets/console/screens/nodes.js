// The table of all nodes. Only the rows in view are in the document.

import { html, useLayoutEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { NONE, compareTexts, count, nodeName, number, percent, roundTrip, short, splitList, time } from "../lib/format.js";
import { reload, status } from "../lib/live.js";
import { MAX_NODES, useFreshRows, useNodeList } from "../lib/node-list.js";
import { setQuery } from "../lib/router.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import {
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
  nodeLink,
  standingOf,
} from "../parts/basics.js";

/** The height of a row in `components.css`, px. */
const ROW_HEIGHT = 40;
/** Rows above and below the view. They also let the Tab key move through the whole table. */
const SPARE_ROWS = 6;
const ROLES = ["follower", "super", "validator", "bootstrap"];
const OUTCOMES = ["failed", "unknown", "passed"];

const hasChecks = () => Boolean(status.get().data?.service_checks);

function presenceOf(node) {
  if (node.role !== "follower") return node.connected ? "up" : "down";
  return conditionOf(node);
}

const field = (title, name, format, style) => ({
  title,
  style,
  value: (node) => node[name],
  cell: (node) => format(node[name]),
});
const COLUMNS = {
  name: { title: "Node", value: nodeName, cell: nodeLink },
  key: field("Key", "node", short, "wide mono optional"),
  role: field("Role", "role", String, "wide"),
  presence: { title: "Condition", value: presenceOf, cell: (node) => badge(presenceOf(node)) },
  standing: {
    title: "Standing",
    value: (node) => node.standing && STANDINGS.indexOf(standingOf(node)),
    cell: (node) => badge(standingOf(node)),
  },
  check: {
    title: "Check",
    style: "wide reason",
    value: ({ check }) => check && OUTCOMES.indexOf(check.outcome),
    cell: ({ check }) => html`<span title=${check?.text}>${badge(check?.outcome)} ${check?.text}</span>`,
  },
  risk: field("Risk, 24 h", "down_24h_percent", percent, "wide number optional"),
  rtt: field("Round trip", "rtt_us", roundTrip, "wide number optional"),
  version: field("Version", "software", (text) => text ?? NONE, "wide number"),
};

const shownColumns = () => Object.keys(COLUMNS).filter((name) => name !== "check" || hasChecks());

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

function filterNodes(nodes, search, role, standing) {
  const terms = splitList(search);
  const keysOf = (node) => [node.node, node.owner, node.next_key, ...node.former_keys.map(({ key }) => key)];
  const matches = (node, text) =>
    keysOf(node).some((key) => key?.startsWith(text)) ||
    [node.name, node.ip, node.software].some((field) => field?.includes(text));
  const isFound = (node) => terms.length === 0 || terms.some((text) => matches(node, text));
  return nodes.filter(
    (node) => (!role || node.role === role) && (!standing || standingOf(node) === standing) && isFound(node),
  );
}

function Heading({ name, sort }) {
  const order = sort === name ? "ascending" : sort === `-${name}` ? "descending" : undefined;
  return html`<div role="columnheader" class=${COLUMNS[name].style} aria-sort=${order}>
    <button onClick=${() => setQuery({ sort: sort === name ? `-${name}` : name })}>${COLUMNS[name].title}</button>
  </div>`;
}

function Row({ node, index }) {
  const build = () => html`
    <div role="row" aria-rowindex=${index + 2} style=${{ top: `${index * ROW_HEIGHT}px` }}>
      ${shownColumns().map((name) => html`<div role="cell" class=${COLUMNS[name].style}>${COLUMNS[name].cell(node)}</div>`)}
    </div>`;
  // Scrolling builds only the rows that come into view. Nodes change in place, so their values are compared.
  return useMemo(build, [index, hasChecks(), ...Object.values(node)]);
}

/** A row keeps its element while it is in view. After a jump, the new rows reuse the elements of the old ones. */
function useFirstKey(first, rowCount) {
  const last = useRef({ first, key: 0 }).current;
  if (Math.abs(first - last.first) < rowCount) last.key += first - last.first;
  last.first = first;
  return last.key;
}

function NodeTable({ rows, total, sort, query }) {
  const [topRow, setTopRow] = useState(0);
  const scroller = useRef();
  useLayoutEffect(() => void scroller.current.scrollTo(0, 0), [query]);
  const first = Math.max(0, topRow - SPARE_ROWS);
  const shown = rows.slice(first, topRow + Math.ceil(innerHeight / ROW_HEIGHT) + SPARE_ROWS);
  useFreshRows(shown, total);
  const firstKey = useFirstKey(first, shown.length);
  const row = (node, at) => html`<${Row} key=${firstKey + at} node=${node} index=${first + at} />`;
  return html`
    <div class="node-table ${hasChecks() ? "has-checks" : ""}" ref=${scroller} role="table" aria-label="Nodes"
      aria-rowcount=${rows.length + 1} tabindex="0" onScroll=${(event) => setTopRow(Math.floor(event.target.scrollTop / ROW_HEIGHT))}>
      <div role="row" aria-rowindex="1">
        ${shownColumns().map((name) => html`<${Heading} name=${name} sort=${sort} />`)}
      </div>
      <div role="rowgroup" style=${{ height: `${rows.length * ROW_HEIGHT}px` }}>${shown.map(row)}</div>
    </div>`;
}

export default function Nodes({ query }) {
  const { q = "", role = "", standing = "", owner = "", sort = "-standing" } = query;
  const list = useNodeList(owner);
  const { data, version } = list;
  const byName = useMemo(() => sortNodes([...(data?.nodes.values() ?? [])], "name"), [data]);
  const rows = useMemo(() => sortNodes(filterNodes(byName, q, role, standing), sort), [byName, version, query]);
  const filter = (name, value, words) => html`<${Select} label="Filter by ${name}" value=${value}
    options=${[["", `Any ${name}`], ...words.map((word) => [word, word])]} onChange=${(word) => setQuery({ [name]: word })} />`;
  const hasAddresses = useStore(session).shows_addresses;
  const actions = html`
    <${Search} label=${hasAddresses ? "Names, keys, IPs or versions" : "Names, keys or versions"} value=${q} onInput=${(event) => setQuery({ q: event.target.value })} />
    ${filter("role", role, ROLES)}${filter("standing", standing, [...STANDINGS, "retired", "expelled"])}`;
  const age = data?.isLoading
    ? "loading more…"
    : html`listed at ${time(data?.readMs)} · <button class="link" onClick=${reload}>Refresh</button>`;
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
          ? html`<${NodeTable} rows=${rows} total=${byName.length} sort=${sort} query=${query} />`
          : html`<div class="card">${empty("No node matches.")}<a href="#/nodes">Show all nodes</a></div>`}
    <//>
  <//>`;
}
