// The checked endpoints that may get traffic.

import { html } from "../vendor/preact.js";
import { NONE, compareTexts, count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Card, Facts, Loaded, Notice, Page, Search, Select, Stat, code, nodeLink } from "../parts/basics.js";
import { MODE_EFFECTS } from "../parts/checks.js";
import { Download } from "../parts/download.js";
import { Table } from "../parts/table.js";

/** More rows would slow the page down. The search finds the others. */
const MAX_ROWS = 100;
/** The pool comes in one answer, so the pause between two reads grows with it: 30 s at 10,000 endpoints. */
const GAP_MS_PER_ENTRY = 3;
const MIN_GAP_MS = 1_000;
const FORMATS = { json: "JSON", http_sd: "Prometheus (http_sd)", lines: "One address per line" };
const FILE_NAMES = { json: "pool.json", http_sd: "pool-targets.json", lines: "pool.txt" };
const COLUMNS = {
  Node: (entry) => html`${nodeLink(entry)}${entry.old && html`${" "}<span class="badge warn">old</span>`}`,
  Endpoint: (entry) => code(entry.address + (entry.path ?? "")),
  "Server name": (entry) => entry.server_name ?? NONE,
  Class: (entry) => entry.class,
};

function StateNotice({ pool }) {
  if (pool.state === "off") {
    return html`<${Notice} tone="info" title="Checks are off, so the pool is empty"
      hint="The pool lists the nodes whose service passes a check, for load balancers and mirror lists.">
      <a href="#/policies/check">Set up checks</a>
    <//>`;
  }
  return (
    pool.old &&
    html`<${Notice} tone="warn" title="This list is old"
      hint="It was last current in round ${number(pool.old.since_round)} (${time(pool.old.since_ms)}): ${pool.old.text}. Entries without a current pass are marked." />`
  );
}

function Stats({ entries, last }) {
  const [size, old] = [entries.length, entries.filter((entry) => entry.old).length];
  const failed = last?.failed > 0 ? html`<a href="#/nodes?sort=check">Show the reasons</a>` : "in the last round";
  const others = last?.passed - (size - old);
  const note = others > 0 ? `not counting ${number(others)} in maintenance or held back` : size === 1 ? "endpoint" : "endpoints";
  return html`<div class="stats">
    <${Stat} label="In the pool" value=${number(size)} note=${old > 0 ? `${number(old)} without a current pass` : note} />
    <${Stat} label="Checks passed" value=${number(last?.passed)} note="in the last round" />
    <${Stat} label="Checks failed" value=${number(last?.failed)} note=${failed} />
    <${Stat} label="Unknown" value=${number(last?.unknown)} note="no check that counts" />
  </div>`;
}

function Endpoints({ entries, search, wantedClass }) {
  const text = search.trim().toLowerCase();
  const isFound = (entry) =>
    entry.node.startsWith(text) ||
    [entry.name, entry.address, entry.server_name].some((field) => field?.toLowerCase().includes(text));
  const rows = entries
    .filter((entry) => (!wantedClass || String(entry.class) === wantedClass) && isFound(entry))
    .sort((a, b) => compareTexts(a.name ?? a.node, b.name ?? b.node));
  const none = entries.length > 0 ? "No endpoint matches." : "The pool is empty.";
  return html`<${Card} title="Endpoints">
    <${Table} rows=${rows.slice(0, MAX_ROWS)} columns=${COLUMNS} essential=${["Node", "Endpoint"]} rowKey=${(entry) => entry.node} none=${none} />
    ${rows.length > MAX_ROWS && html`<p class="muted">And ${count(rows.length - MAX_ROWS, "other")}: search to find one.</p>`}
  <//>`;
}

function Uses({ wantedClass }) {
  const [parameter, option] = wantedClass ? [`&class=${wantedClass}`, ` --class ${wantedClass}`] : ["", ""];
  const link = ([format, title]) =>
    html`<${Download} path="v1/pool?format=${format}${parameter}" name=${FILE_NAMES[format]} opens>${title}<//>`;
  const facts = {
    "Read it": html`<div class="inline-list">${Object.entries(FORMATS).map(link)}</div>`,
    "Feed nginx": code(`pingward pool watch${option} --out-file pool.conf --format nginx -- nginx -s reload`),
  };
  return html`<${Card} title="Use the pool"><${Facts} of=${facts} /><//>`;
}

export default function Pool({ status, query }) {
  const pool = useResource("v1/pool", { gapMs: ({ entries }) => Math.max(MIN_GAP_MS, entries.length * GAP_MS_PER_ENTRY) });
  const checks = status.service_checks;
  // The class becomes part of a command that people copy, so the address cannot put other text there.
  const [search, wantedClass] = [query.q ?? "", /^\d{1,10}$/.test(query.class) ? query.class : ""];
  const classes = new Set([...(pool.data?.entries ?? []).map((entry) => String(entry.class)), wantedClass]);
  const options = [...classes.add("")].sort(compareTexts).map((name) => [name, name ? `Class ${name}` : "Any class"]);
  const actions = html`
    <${Search} label="Name, key or address" value=${search} onInput=${(event) => setQuery({ q: event.target.value })} />
    <${Select} label="Filter by class" value=${wantedClass} options=${options} onChange=${(name) => setQuery({ class: name })} />`;
  const about = `The endpoints that may get traffic. ${MODE_EFFECTS[checks?.mode] ?? ""}`;
  return html`<${Page} title="Pool" about=${about} actions=${checks && actions}>
    <${Loaded} from=${pool}>
      ${(data) => html`
        <${StateNotice} pool=${data} />
        ${checks && html`<${Stats} entries=${data.entries} last=${checks.last} />`}
        ${checks && html`<${Endpoints} entries=${data.entries} search=${search} wantedClass=${wantedClass} />`}
        <${Uses} wantedClass=${wantedClass} />`}
    <//>
  <//>`;
}
