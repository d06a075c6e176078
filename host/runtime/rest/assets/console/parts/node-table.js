// The table of nodes: its columns and orders. Only the rows in view are in the document.

import { html, useLayoutEffect, useMemo, useRef, useState } from "../vendor/preact.js";
import { NONE, compareTexts, nodeName, number, percent, roundTrip, short, withLocalTimes } from "../lib/format.js";
import { useFreshRows } from "../lib/node-list.js";
import { setQuery } from "../lib/router.js";
import { STATES, STATE_TONES, hasLeft } from "../lib/states.js";
import { badge, connection, nodeLink, urlLink } from "./basics.js";

/** The least height of a row, px. */
const MIN_ROW_HEIGHT = 40;
/** Rows above and below the view. They also let the Tab key move through the whole table. */
const SPARE_ROWS = 6;
/** Up to this number of rows, the table scrolls with the page. */
const SHORT_ROWS = 50;
const SEVERITY = ["good", "plain", "info", "warn", "doubt", "severe", "bad"];
const OUTCOMES = ["failed", "unknown", "passed"];

const labelsText = ({ labels }) => Object.entries(labels).map(([key, value]) => `${key}=${value}`).join(" ");
/** A text that may be cut off. */
const titled = (text, style) => (text ? html`<span class=${style} title=${text}>${text}</span>` : NONE);

function causeOf({ state_cause: stateCause, warnings = [] }) {
  const further = warnings.filter(({ detail }) => !detail).map(({ text }) => text);
  return [stateCause, ...further].filter(Boolean).join("; ") || null;
}

/** A passed check does not explain why a node gets no traffic, so the cause of its state follows, with its warnings. */
function checkCell(node) {
  const { check, warnings } = node;
  const join = (...texts) => withLocalTimes(texts.filter(Boolean).join("; "));
  if (check?.outcome === "failed") return titled(join(check.text ?? check.outcome, causeOf({ warnings })), "problem");
  if (check?.outcome === "unknown") return titled(join(node.state_cause ?? check.text, causeOf({ warnings })));
  return titled(join(check?.text ?? check?.outcome, causeOf(node)));
}

/** From the best state to the worst. A node that has left has no rank, so it comes last in both directions. */
function stateRank(node) {
  if (!node.state || hasLeft(node)) return null;
  return SEVERITY.indexOf(STATE_TONES[node.state]) * STATES.length + STATES.indexOf(node.state);
}

const field = (title, name, format, style) => ({
  title,
  style,
  value: (node) => node[name],
  cell: (node) => format(node[name]),
});
const COLUMNS = {
  name: { title: "Node", style: "grows", value: nodeName, cell: nodeLink },
  url: field("URL", "url", urlLink, "grows"),
  key: field("Key", "node", short, "optional mono"),
  state: { title: "State", value: stateRank, cell: ({ state }) => badge(state) },
  connection: field("Connection", "connected", connection),
  uptime: field("Uptime", "uptime", percent, "number"),
  points: field("Points", "points", number, "number"),
  check: {
    title: "Check",
    style: "grows",
    value: ({ check }) => check && OUTCOMES.indexOf(check.outcome),
    tieBreaker: (a, b) => b.check.value - a.check.value,
    cell: checkCell,
  },
  cause: { title: "Cause", style: "grows", value: causeOf, cell: (node) => titled(withLocalTimes(causeOf(node))) },
  labels: {
    title: "Labels",
    style: "optional grows",
    value: (node) => labelsText(node) || null,
    cell: (node) => titled(labelsText(node)),
  },
  risk: field("Risk, 24 h", "down_24h_percent", percent, "optional number"),
  rtt: field("Round trip", "rtt_us", roundTrip, "optional number"),
  version: field("Version", "software", titled, "optional number clipped"),
};
const SERVICE_COLUMNS = ["name", "url", "state", "uptime", "points", "check", "labels", "version"];
const FOLLOWER_COLUMNS = ["name", "key", "state", "uptime", "points", "cause", "labels", "risk", "rtt", "version"];
const OTHER_COLUMNS = ["name", "key", "connection", "version"];
/** These stay without values, so that the table does not jump when the first node fails. */
const STEADY_COLUMNS = ["state", "check", "cause"];

/** The columns for nodes of one role. It leaves out those in which no node has a value, such as the version of listed nodes. */
export function columnsOf(nodes, hasChecks) {
  const memberColumns = hasChecks || nodes.some((node) => node.url) ? SERVICE_COLUMNS : FOLLOWER_COLUMNS;
  const names = nodes[0]?.role === "follower" ? memberColumns : OTHER_COLUMNS;
  const hasValue = (name, node) => (name === "points" ? node.points > 0 : COLUMNS[name].value(node) != null);
  return names.filter((name) => STEADY_COLUMNS.includes(name) || nodes.some((node) => hasValue(name, node)));
}

/** Nodes without a value come last in both directions. Equal nodes stay in their order. */
export function sortNodes(nodes, sort) {
  const { value = COLUMNS.state.value, tieBreaker } = COLUMNS[sort.replace("-", "")] ?? {};
  const direction = sort.startsWith("-") ? -1 : 1;
  const compare = ([a, first], [b, second]) => {
    if (a == null || b == null) return (a == null) - (b == null);
    if (a === b && tieBreaker) return direction * tieBreaker(first, second);
    return direction * (typeof a === "string" ? compareTexts(a, b) : a - b);
  };
  return nodes
    .map((node) => [value(node), node])
    .sort(compare)
    .map(([, node]) => node);
}

function Heading({ name, sort }) {
  const order = sort === name ? "ascending" : sort === `-${name}` ? "descending" : undefined;
  // A ranking begins with the most.
  const [first, second] = name === "points" ? [`-${name}`, name] : [name, `-${name}`];
  return html`<div role="columnheader" data-column=${name} class=${COLUMNS[name].style} aria-sort=${order}>
    <button onClick=${() => setQuery({ sort: sort === first ? second : first })}>${COLUMNS[name].title}</button>
  </div>`;
}

/** In a narrow window, `components.css` gives each row several lines. */
const heightOf = (rows) => `calc(${rows} * var(--row-height))`;

function Row({ node, index, columns }) {
  const build = () => html`
    <div role="row" aria-rowindex=${index + 2} style=${{ top: heightOf(index) }}>
      ${columns.map((name) => html`<div role="cell" data-column=${name} class=${COLUMNS[name].style}>${COLUMNS[name].cell(node)}</div>`)}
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

/** Stores the position in the browser's history, and returns to it after Back. Returns the function that stores it. */
function useScrollMemory(scroller, query, isLoading) {
  useLayoutEffect(() => void scroller.current.scrollTo(0, 0), [query]);
  useLayoutEffect(() => {
    if (!history.state) return;
    scroller.current.scrollTo(0, history.state.table);
    scrollTo(0, history.state.page);
  }, [isLoading]);
  return () => history.replaceState({ table: scroller.current.scrollTop, page: scrollY }, "");
}

export function NodeTable({ rows, columns, total, sort, query, isLoading }) {
  const [topRow, setTopRow] = useState(0);
  const scroller = useRef();
  const rememberScroll = useScrollMemory(scroller, query, isLoading);
  function findTopRow() {
    const rowHeight = parseFloat(getComputedStyle(scroller.current).getPropertyValue("--row-height"));
    setTopRow(Math.floor(scroller.current.scrollTop / rowHeight));
  }
  useLayoutEffect(() => {
    addEventListener("resize", findTopRow);
    return () => removeEventListener("resize", findTopRow);
  }, []);
  const isShort = rows.length <= SHORT_ROWS;
  const first = isShort ? 0 : Math.max(0, topRow - SPARE_ROWS);
  const shown = isShort ? rows : rows.slice(first, topRow + Math.ceil(innerHeight / MIN_ROW_HEIGHT) + SPARE_ROWS);
  useFreshRows(shown, total);
  const firstKey = useFirstKey(first, shown.length);
  const row = (node, at) => html`<${Row} key=${firstKey + at} node=${node} index=${first + at} columns=${columns} />`;
  return html`
    <div class="node-table ${isShort ? "short" : ""} ${columns.includes("cause") ? "has-causes" : ""}
      ${columns.includes("check") ? "has-checks" : ""} ${columns.includes("points") ? "has-points" : ""}" ref=${scroller} role="table" aria-label="Nodes"
      aria-rowcount=${rows.length + 1} tabindex="0" onScroll=${findTopRow}>
      <div role="row" aria-rowindex="1">
        ${columns.map((name) => html`<${Heading} name=${name} sort=${sort} />`)}
      </div>
      <div role="rowgroup" onClick=${rememberScroll} style=${{ height: heightOf(rows.length) }}>${shown.map(row)}</div>
    </div>`;
}

