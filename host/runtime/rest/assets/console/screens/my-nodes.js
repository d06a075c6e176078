// Several nodes together: how they are doing, and what they earned.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { NONE, count, nodeName, number, percent, signed } from "../lib/format.js";
import { decodeSelection, encodeSelection, myNodes } from "../lib/my-nodes.js";
import { MAX_KEYS, readPages } from "../lib/node-list.js";
import { OTHER_DATES, PERIODS, ZONES, readPeriod } from "../lib/periods.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { hasLeft, notableStanding } from "../lib/states.js";
import { useStore } from "../lib/store.js";
import { Card, Loaded, Notice, Page, Select, Stat, badge, code, nodeLink, withCode } from "../parts/basics.js";
import { BarChart } from "../parts/chart.js";
import { uptimeNote } from "../parts/days.js";
import { Download } from "../parts/download.js";
import { NodePicker } from "../parts/node-picker.js";
import { Payments } from "../parts/payments.js";
import { Table } from "../parts/table.js";

const POINTS = [{ label: "Points", color: "good", value: (period) => period.total.points }];
const KINDS = { Rewards: "rewards", Deductions: "deductions", Penalties: "penalties", Compensations: "compensations" };
const STATUS_TEXTS = { open: "not over yet", approximate: "approximate", incomplete: "incomplete" };
const BY = [
  ["day", "By day"],
  ["month", "By month"],
];

const sum = (values) => values.reduce((total, value) => total + (value ?? 0), 0);
const showInAddress = ({ keys = [], owner = "" }) => setQuery({ keys: keys.join(), owner });

/** The columns of signed amounts. The kinds have columns only if there is more than rewards. */
function amountColumns({ total }) {
  const kinds = Object.entries(KINDS).filter(([, kind]) => total[kind] !== 0);
  const shown = [...(kinds.some(([, kind]) => kind !== "rewards") ? kinds : []), ["Points", "points"]];
  return Object.fromEntries(shown.map(([title, kind]) => [title, (row) => signed(row.total[kind])]));
}
const totalsOf = (columns, earnings) =>
  Object.fromEntries(Object.entries(columns).map(([title, cell]) => [title, cell(earnings)]));

const UPTIME = "Uptime";
/** The uptime takes a request for each node, so longer lists leave it to the nodes' pages. */
const MAX_SHARES = 50;
/** Rows of the table on one page. */
const PAGE_ROWS = 50;

function Uptime({ node }) {
  const total = useResource(`v1/nodes/${node}/days`, { gapMs: 60_000 }).data?.total;
  return total ? html`${percent(total.percent)}<div class="muted">${uptimeNote(total)}</div>` : NONE;
}

function NodeTable({ earnings, states, onRemove }) {
  const [wantedPage, setPage] = useState(0);
  const state = (row) => states.get(row.node);
  const amounts = amountColumns(earnings);
  const remove = (row) =>
    html`<button class="link" aria-label="Remove ${nodeName(row)}" onClick=${() => onRemove(row.node)}>Remove</button>`;
  const columns = {
    Node: (row) => (row.earned === null ? nodeName(row) : nodeLink(row)),
    State: (row) => badge(row.former ? "no longer owned" : row.earned === null ? "removed" : state(row)?.state),
    ...([...states.values()].some(notableStanding) && { Standing: (row) => badge(state(row) && notableStanding(state(row))) }),
    ...(earnings.nodes.length <= MAX_SHARES && {
      [UPTIME]: (row) => (state(row) ? html`<${Uptime} node=${row.node} />` : NONE),
    }),
    ...amounts,
    Unclaimed: (row) => number(row.earned),
    "Payout address": (row) =>
      state(row)
        ? state(row).payout_address
          ? html`<span title=${state(row).payout_address}>${state(row).payout_address_refused ? "not accepted" : "set"}</span>`
          : "none"
        : NONE,
    ...(onRemove && { List: remove }),
  };
  const total = {
    Node: "Total",
    ...totalsOf(amounts, earnings),
    Unclaimed: number(sum(earnings.nodes.map((row) => row.earned))),
  };

  const pages = Math.ceil(earnings.nodes.length / PAGE_ROWS);
  const page = Math.max(0, Math.min(wantedPage, pages - 1));
  // A node that needs its owner must not hide on a later page.
  const isTroubled = (row) => state(row) !== undefined && state(row).state !== "up" && !hasLeft(state(row));
  const ordered = pages > 1 ? earnings.nodes.toSorted((a, b) => isTroubled(b) - isTroubled(a)) : earnings.nodes;
  const rows = ordered.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS);
  const turn = (label, to) => {
    const exists = to >= 0 && to < pages;
    return html`<button aria-disabled=${!exists} onClick=${() => exists && setPage(to)}>${label}</button>`;
  };
  const pager = html`<div class="actions">
    ${turn("Previous page", page - 1)}${turn("Next page", page + 1)}
    <span class="muted">Page ${page + 1} of ${pages}. The total has all ${number(ordered.length)} nodes.</span>
  </div>`;

  return html`${pages > 1 && pager}<${Table} rows=${rows} columns=${columns} total=${total} rowKey=${(row) => row.node}
    essential=${["Node", "State", "Points", "List"]}
    numbers=${[UPTIME, ...Object.keys(amounts), "Unclaimed"]} none="This owner has no nodes." />`;
}

function PeriodTable({ earnings }) {
  const amounts = amountColumns(earnings);
  const columns = {
    Period: (row) =>
      html`<span class="nowrap">${row.period}</span> <span class="muted">${STATUS_TEXTS[row.status]}</span>`,
    ...amounts,
  };
  return html`<details>
    <summary>The figures of each ${earnings.by}</summary>
    <${Table} rows=${earnings.periods.toReversed()} columns=${columns} numbers=${Object.keys(amounts)} essential=${["Period", "Points"]}
      total=${{ Period: "Total", ...totalsOf(amounts, earnings) }} />
  </details>`;
}

function Report({ earnings, selection, period, path, onRemove }) {
  const { nodes, periods, total, payouts, notes, status } = earnings;
  const filter = selection.owner ? encodeSelection(selection) : `keys=${nodes.map(({ node }) => node)}`;
  const views = useResource(
    nodes.length > 0 && (selection.owner || nodes.length <= MAX_KEYS) ? `v1/nodes?limit=1000&${filter}` : null,
    { load: readPages },
  ).data?.nodes;
  const states = new Map(views?.map((node) => [node.node, node]));
  const up = views?.filter((node) => node.condition === "up").length;
  const troubled = views?.filter((node) => !hasLeft(node) && node.standing !== "good").length;
  const span = [...new Set([period.from, period.to])];
  const csv = html`<${Download} path="${path}&format=csv" name="earnings-${span.join("-to-")}.csv">Download as CSV<//>`;
  const isDoubtful = ["approximate", "incomplete"].includes(status);
  return html`
    ${isDoubtful && html`<${Notice} tone="warn" title="Some sums are ${status}" hint=${notes.join(" ")} />`}
    <div class="stats">
      <${Stat} label="Points earned" value=${number(total.points)} note=${html`<span class="nowrap">${span[0]}</span> ${span[1] && html`<span class="nowrap">to ${span[1]}</span>`}`} />
      <${Stat} label="Unclaimed points" value=${number(sum(nodes.map((row) => row.earned)))} note="of all periods, and not paid out" />
      <${Stat} label="Nodes up" value="${number(up)} of ${number(nodes.filter((row) => !row.former).length)}"
        note=${troubled > 0 && `${count(troubled, "node")} not in good standing`} />
    </div>
    ${payouts.length > 0 && html`<${Card} title="Paid out"><${Payments} payouts=${payouts} /><//>`}
    <${Card} title="Nodes" actions=${csv}>
      <${NodeTable} earnings=${earnings} states=${states} onRemove=${onRemove} />
      ${!isDoubtful && notes.map((note) => html`<p class="muted">${withCode(note)}</p>`)}
    <//>
    <${Card} title="Points by ${earnings.by}">
      <${BarChart} rows=${periods} lines=${POINTS} /><${PeriodTable} earnings=${earnings} />
    <//>`;
}

function PeriodFields({ period: { period, by, tz, from, to } }) {
  const periods = [...Object.entries(PERIODS).map(([name, { title }]) => [name, title]), [OTHER_DATES, "Other dates"]];
  const choose = (name) => setQuery(name === OTHER_DATES ? { period: name } : { period: name, by: "", from: "", to: "" });
  // Another zone can have another today.
  const chooseZone = (tz) => setQuery(period === OTHER_DATES ? { tz } : { tz, from: "", to: "" });
  const day = (label, name, value) => html`<input type="date" aria-label=${label} value=${value}
    onChange=${({ target }) => target.value >= "2000" && setQuery({ [name]: target.value })} />`;
  return html`
    <${Select} label="Period" value=${period} options=${periods} onChange=${choose} />
    ${period === OTHER_DATES && [day("First day", "from", from), day("Last day", "to", to)]}
    <${Select} label="Sums" value=${by} options=${BY} onChange=${(by) => setQuery({ by })} />
    <${Select} label="Time zone" value=${tz} options=${[...new Set([...ZONES, tz])].map((zone) => [zone, zone])}
      onChange=${chooseZone} />`;
}

export default function MyNodes({ query }) {
  const saved = useStore(myNodes);
  const selection = decodeSelection(query.keys || query.owner ? query : saved);
  const selected = encodeSelection(selection);
  const period = readPeriod(query);
  const { by, tz, from, to } = period;
  // The address has the nodes, the zone and the dates, so that others who open it see the same sums, also later.
  useLayoutEffect(() => {
    if (selected) setQuery({ keys: selection.owner ? "" : selection.keys.join(), owner: selection.owner, tz, from, to });
  }, [selected, query.keys, query.owner, query.tz, query.from, query.to]);
  // A tab that shows the remembered list follows the changes that other tabs make.
  const lastSaved = useRef(saved);
  useLayoutEffect(() => {
    if (selected === lastSaved.current && selected !== saved) showInAddress(decodeSelection(saved));
    lastSaved.current = saved;
  }, [saved]);
  const isReversed = from > to;
  const path = `v1/earnings?${selected}&${new URLSearchParams({ by, tz, from, to })}`;
  const earnings = useResource(selected && !isReversed ? path : null, { gapMs: 10_000 });
  // A link from somebody else must not replace the user's own list.
  const isOwn = !saved || saved === selected;
  function select(next) {
    if (isOwn) myNodes.set(encodeSelection(next));
    showInAddress(next);
  }
  // The answer has the current keys, also if the address has names or replaced keys.
  const keys = selection.owner ? [] : (earnings.data?.nodes.map(({ node }) => node) ?? selection.keys);
  function remove(key) {
    select({ keys: keys.filter((other) => other !== key) });
    document.querySelector("main h1").focus({ preventScroll: true });
  }
  // The cluster forgets a node some time after it has left.
  const gone =
    earnings.error?.code === "unknown_node" && selection.keys.find((key) => key === earnings.error.node);
  const about =
    selected && saved === selected
      ? "This browser remembers the list. Share it with the address of this page."
      : "The state and the earnings of several nodes.";
  return html`<${Page} title="My nodes" about=${about} actions=${selected && html`<${PeriodFields} period=${period} />`}>
    ${
      selected &&
      saved !== selected &&
      html`<${Notice} tone="info" title=${saved ? "This is not the list that this browser remembers" : "This browser does not remember this list"}>
      ${saved && html`<a href="#/my-nodes">Show my list</a>`}<button onClick=${() => myNodes.set(selected)}>${saved ? "Replace my list with this one" : "Remember this list"}</button>
    <//>`
    }
    ${selected && isReversed && html`<${Notice} tone="warn" title="The period ends before it begins" />`}
    ${
      selected &&
      !isReversed &&
      html`<${Loaded} key="report" from=${earnings}>
      ${(data) => html`<${Report} earnings=${data} selection=${selection} period=${period} path=${path} onRemove=${!selection.owner && remove} />`}
    <//>`
    }
    ${gone && html`<p><button onClick=${() => remove(gone)}>Remove this node from the list</button></p>`}
    <${Card} key="picker" title=${selected ? "Change the list" : "Choose your nodes"}
      actions=${selected && isOwn && html`<button onClick=${() => select({ keys: [] })}>Clear the list</button>`}>
      ${selection.owner ? html`<p>It has all nodes of the owner ${code(selection.owner)}.</p>` : html`<${NodePicker} keys=${keys} onChange=${select} />`}
    <//>
  <//>`;
}
