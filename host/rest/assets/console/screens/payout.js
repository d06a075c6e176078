// One payout, with its rows.

import { html } from "../vendor/preact.js";
import { number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Loaded, Page, Stat, code, nodeLink } from "../parts/basics.js";
import { Download } from "../parts/download.js";
import { RowTable } from "../parts/payout.js";
import { usePage } from "../parts/table.js";

function Content({ payout }) {
  const path = `v1/payouts/${payout.name}/rows`;
  const page = usePage(path, "rows", { limit: 100, gapMs: Infinity });
  const csv = html`<${Download} path="${path}?format=csv" name="payout-${payout.name}.csv">Download as CSV<//>`;
  const exportAs = (format) => code(`pingward payout export ${payout.name} --format ${format}`);
  const facts = {
    "One line per address": exportAs("csv"),
    "For a Safe wallet": exportAs("safe"),
    "As a Merkle tree": exportAs("merkle"),
    "Digest of the rows": code(payout.digest),
  };
  return html`
    <div class="stats">
      <${Stat} label="Points" value=${number(payout.points)} note=${payout.round && `through round ${payout.round}`} />
      <${Stat} label="Members" value=${number(payout.rows)} note="with a minimum of ${number(payout.minimum)}" />
    </div>
    <${Card} title="Rows" actions=${csv}>
      <${Loaded} from=${page}>${() => html`<${RowTable} rows=${page.rows} showNode=${nodeLink} none="Nobody was paid." />`}<//>
      ${page.pager}
    <//>
    <${Card} title="Export"><${Facts} of=${facts} /><//>`;
}

export default function Payout({ item }) {
  // A payout never changes.
  const resource = useResource(`v1/payouts/${item}`, { gapMs: Infinity });
  const about = resource.data && `Number ${resource.data.number}, closed at ${time(resource.data.time_ms)}`;
  return html`<${Page} title="Payout ${item}" about=${about} actions=${html`<a href="#/payouts">Show all payouts</a>`}>
    <${Loaded} from=${resource}>${(payout) => html`<${Content} payout=${payout} />`}<//>
  <//>`;
}
