// One payout, with its rows.

import { html, useLayoutEffect, useState } from "../vendor/preact.js";
import { count, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { route, setQuery } from "../lib/router.js";
import { useStore } from "../lib/store.js";
import { Card, Facts, Loaded, Page, Search, Stat, code, nodeLink } from "../parts/basics.js";
import { actionButton } from "../parts/dialog.js";
import { Download } from "../parts/download.js";
import { RowTable, cutOffOf, returnRows } from "../parts/payout.js";
import { usePage } from "../parts/table.js";

/** The node reads all rows for a search, so the search waits for a pause in typing. */
const TYPING_MS = 250;

function Rows({ payout }) {
  const { q = "" } = useStore(route).query;
  const [search, setSearch] = useState(q);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setSearch(q), TYPING_MS);
    return () => clearTimeout(timer);
  }, [q]);
  const path = `v1/payouts/${payout.name}/rows`;
  const page = usePage(`${path}?${new URLSearchParams({ sort: "name", search })}`, "rows", {
    limit: 100,
    gapMs: Infinity,
  });
  const actions = html`
    <${Search} label="Name, key or address" value=${q} onInput=${(event) => setQuery({ q: event.target.value, rows: "" })} />
    <${Download} path="${path}?format=csv" name="payout-${payout.name}.csv">Download as CSV<//>`;
  const table = ({ total }) => html`
    <${RowTable} rows=${page.rows} showNode=${nodeLink} none=${search ? "No row matches." : "Nothing was paid out."}
      total=${{ Node: `Paid out to ${count(total.members, "node")}`, Points: number(total.points), Amount: total.amount }} />`;
  return html`<${Card} title="Rows" actions=${actions}><${Loaded} from=${page}>${table}<//>${page.pager}<//>`;
}

function Content({ payout }) {
  const { rate, budget, returned } = payout;
  const exportAs = (format) => code(`pingward payout export ${payout.name} --format ${format}`);
  const price = rate || budget ? "" : " --rate TOKENS --decimals N";
  const facts = {
    "One line per address": exportAs("csv"),
    "For a Safe wallet": exportAs(`safe --erc20 CONTRACT${price}`),
    "As a Merkle tree": exportAs(`merkle${price}`),
    "Digest of the rows": code(payout.digest),
  };
  const period = cutOffOf(payout) ? `earned before ${cutOffOf(payout)}` : payout.round && `through round ${payout.round}`;
  // Only a return changes the rows, so the key reads them again.
  return html`
    <div class="stats">
      <${Stat} label="Points" value=${number(payout.points)} note=${period} />
      <${Stat} label="Nodes" value=${number(payout.rows)} note="with a minimum of ${number(payout.minimum)}" />
      ${(rate || budget) && html`<${Stat} label=${rate ? "Price per point" : "Budget"} value=${rate ?? budget} note="with ${count(payout.decimals, "decimal")}" />`}
      ${returned.members > 0 && html`<${Stat} label="Returned points" value=${number(returned.points)} note="of ${count(returned.members, "node")}, for a later payout" />`}
    </div>
    <${Rows} key=${returned.members} payout=${payout} />
    <${Card} title="Export"><${Facts} of=${facts} /><//>`;
}

export default function Payout({ item }) {
  const resource = useResource(`v1/payouts/${item}`);
  const { data } = resource;
  const about = data && `Number ${data.number}, closed at ${time(data.time_ms)}`;
  const actions = html`<a href="#/payouts">Show all payouts</a>
    ${data?.returned.members < data?.rows && actionButton(returnRows(data.name))}`;
  return html`<${Page} title="Payout ${item}" about=${about} actions=${actions}>
    <${Loaded} from=${resource}>${(payout) => html`<${Content} payout=${payout} />`}<//>
  <//>`;
}
