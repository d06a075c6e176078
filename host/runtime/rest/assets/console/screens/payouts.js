// The payouts that have been closed.

import { html } from "../vendor/preact.js";
import { NONE, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Page, code } from "../parts/basics.js";
import { actionButton } from "../parts/dialog.js";
import { closePayout, cutOffOf, priceOf } from "../parts/payout.js";
import { History } from "../parts/table.js";

const COLUMNS = {
  Name: ({ name }) => html`<a href="#/payouts/${name}">${name}</a>`,
  Closed: (payout) => time(payout.time_ms),
  "Earned before": (payout) => cutOffOf(payout) ?? NONE,
  Price: (payout) => priceOf(payout) ?? NONE,
  Nodes: (payout) => number(payout.rows),
  Points: (payout) => number(payout.points),
  Returned: ({ returned }) => number(returned.points || null),
};
const FOR_OWNERS = {
  "Get paid": html`${code("pingward owner payout-address ADDRESS --config node.toml")}
    <p class="muted">A node without an address keeps its points.</p>`,
  "See your earnings": html`<a href="#/my-nodes">My nodes</a>`,
};

export default function Payouts() {
  const total = useResource("v1/payouts?limit=1").data?.total_points;
  const about = "A payout stores who gets the points. It sends no money.";
  return html`<${Page} title="Payouts" about=${about} actions=${actionButton(closePayout, "primary")}>
    <${Card} title="Closed payouts" actions=${total > 0 && html`<span class="muted">${number(total)} points paid out in all</span>`}>
      <${History} path="v1/payouts" field="payouts" limit=${24} columns=${COLUMNS} numbers=${["Nodes", "Points", "Returned"]}
        rowKey=${(payout) => payout.number} none="No payout has been closed yet." />
    <//>
    <${Card} title="For owners"><${Facts} of=${FOR_OWNERS} /><//>
  <//>`;
}
