// All nodes, the troubled ones first, with filters and the mirror list of the selection.

import { html, useMemo } from "../vendor/preact.js";
import { compareTexts, count, number, splitList, time } from "../lib/format.js";
import { distinctItems, hasLabel, labelValues } from "../lib/labels.js";
import { reload } from "../lib/live.js";
import { MAX_NODES, useNodeList } from "../lib/node-list.js";
import { setQuery } from "../lib/router.js";
import { isOwnOnly, session } from "../lib/session.js";
import { STATES, hasLeft, standingOf, stateWord } from "../lib/states.js";
import { useStore } from "../lib/store.js";
import { Failure, Loaded, Notice, Page, STANDINGS, Search, Select, code, empty } from "../parts/basics.js";
import { NodeTable, columnsOf, sortNodes } from "../parts/node-table.js";
import { PoolFiles, PoolNotice, usePool } from "../parts/pool.js";

const ROLES = Object.entries({ "": "Nodes", super: "Supers", validator: "Validators", bootstrap: "Bootstrap nodes" });
const STATE_OPTIONS = [
  ["", "Any state"],
  ["in-pool", "in the pool"],
  ["not-up", "not up"],
  ["idle", "works without traffic"],
  ...STATES.map((state) => [state, stateWord(state)]),
];

function hasState(node, wanted) {
  if (wanted === "in-pool") return node.in_pool;
  // These are the nodes that the first page counts as not up.
  if (wanted === "not-up") return !["up", "unobserved"].includes(node.condition) && !hasLeft(node);
  if (wanted === "idle") return node.condition === "up" && node.state !== "up" && !hasLeft(node);
  return node.state === wanted;
}

function filterNodes(nodes, { q = "", state, standing, list, label, class: wantedClass }, pool) {
  const classes = new Map(wantedClass ? pool?.entries.map((entry) => [entry.node, String(entry.class)]) : []);
  const terms = splitList(q);
  const keysOf = (node) => [node.node, node.owner, node.next_key, ...node.former_keys.map(({ key }) => key)];
  const labelsOf = (node) => Object.entries(node.labels ?? {}).map(([key, value]) => `${key}=${value}`);
  const matches = (node, text) =>
    keysOf(node).some((key) => key?.startsWith(text)) ||
    [node.name, node.ip, node.endpoint, node.url, node.software, ...labelsOf(node)].some((field) => field?.toLowerCase().includes(text));
  const isFound = (node) => terms.length === 0 || terms.some((text) => matches(node, text));
  return nodes.filter(
    (node) =>
      (!state || hasState(node, state)) &&
      (!standing || (hasLeft(node) ? node.state : standingOf(node)) === standing) &&
      (!wantedClass || classes.get(node.node) === wantedClass) &&
      (!list || node.list?.name === list) &&
      (!label || hasLabel(node, label)) &&
      isFound(node),
  );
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
      distinctItems(all((node) => labels(node).flatMap(([name, text]) => (name === key ? labelValues(text) : [])))),
    ];
  }, [nodes, key]);
  const setValue = (value) => setQuery({ label: value ? `${key}=${value}` : key });
  return html`
    <${Filter} name="list" value=${list} words=${lists} />
    <${Filter} name="label" value=${key} words=${keys} />
    ${key && html`<${Filter} name=${key} value=${rest.join("=")} words=${values} onChange=${setValue} />`}`;
}

function ClassFilter({ pool, value }) {
  const classes = useMemo(() => [...new Set(pool.entries.map((entry) => String(entry.class)))].sort(compareTexts), [pool]);
  return (value || classes.length > 1) && html`<${Filter} name="class" value=${value} words=${classes} />`;
}

export default function Nodes({ status, query }) {
  // A visitor who selects a label, such as a country, looks for a node that works.
  const { q = "", owner = "", sort = query.label ? "state" : "-state" } = query;
  const role = query.role === "follower" ? "" : (query.role ?? "");
  // Only members have a state.
  const state = role ? "" : (query.state ?? "");
  const who = useStore(session);
  const hasChecks = Boolean(status.service_checks);
  const list = useNodeList(owner);
  const offersPool = hasChecks && !role && !owner;
  const pool = usePool((offersPool || state === "in-pool") && !isOwnOnly(who));
  const { data } = list;
  // This order decides between nodes that are equal in the chosen one.
  const nodes = useMemo(() => {
    const ofRole = [...(data?.nodes.values() ?? [])].filter((node) => node.role === (role || "follower"));
    return sortNodes(sortNodes(ofRole, "name"), "-uptime");
  }, [data, role]);
  const columns = useMemo(() => columnsOf(nodes, hasChecks), [nodes, hasChecks]);
  const rows = useMemo(() => sortNodes(filterNodes(nodes, { ...query, state }, pool.data), sort), [nodes, query, pool.data]);
  const actions = html`
    <${Search} label=${who.shows_addresses ? "Name, URL, label, key, IP" : "Name, URL, label or key"} value=${q}
      onInput=${(event) => setQuery({ q: event.target.value })} />
    ${
      !role &&
      html`<${Select} label="Filter by state" value=${state} options=${STATE_OPTIONS}
      onChange=${(state) => setQuery({ state, class: "" })} />`
    }
    ${(who.role || query.standing) && html`<${Filter} name="standing" value=${query.standing} words=${STANDINGS} />`}
    ${pool.data && (state === "in-pool" || query.class) && html`<${ClassFilter} pool=${pool.data} value=${query.class} />`}
    <${ListFilters} nodes=${nodes} list=${query.list} label=${query.label} />
    <${Select} label="Role" value=${role} options=${ROLES} onChange=${(role) => setQuery({ role, class: "" })} />`;
  const age = data?.isLoading
    ? "loading more…"
    : html`as of ${time(data?.readMs)} · <button class="link" onClick=${reload}>Refresh</button>`;
  const about = data && html`${number(rows.length)} of ${count(nodes.length, "node")} · ${age}`;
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
    ${pool.data ? html`<${PoolNotice} pool=${pool.data} />` : html`<${Failure} error=${pool.error} />`}
    ${offersPool && html`<${PoolFiles} query=${query} isOld=${Boolean(pool.data?.old)} hasAllFormats=${state === "in-pool"} />`}
    <${Loaded} from=${list}>
      ${() =>
        rows.length > 0
          ? html`<${NodeTable} rows=${rows} columns=${columns} total=${nodes.length} sort=${sort} query=${query} isLoading=${data.isLoading} />`
          : html`<div class="card">${empty("No node matches.")}<a href="#/nodes">Show all nodes</a></div>`}
    <//>
  <//>`;
}
