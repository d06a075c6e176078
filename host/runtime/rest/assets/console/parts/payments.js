// What payouts paid for some nodes.

import { html } from "../vendor/preact.js";
import { NONE, dayAndClock, number } from "../lib/format.js";
import { isOwnOnly, session } from "../lib/session.js";
import { badge, code } from "./basics.js";
import { Table } from "./table.js";

const COLUMNS = {
  Payout: ({ payout }) => (isOwnOnly(session.get()) ? payout : html`<a href="#/payouts/${payout}">${payout}</a>`),
  "Earned until": (row) => dayAndClock(row.until_ms),
  Nodes: (row) => number(row.nodes),
  Points: (row) => number(row.points),
  Amount: (row) => (row.returned ? badge("returned") : (row.amount ?? NONE)),
  Address: (row) => code(row.address),
};

/** `payouts` is that field of earnings. */
export const Payments = ({ payouts }) => html`
  <${Table} rows=${payouts.toReversed()} columns=${COLUMNS} numbers=${["Nodes", "Points", "Amount"]} />
  ${payouts.some((row) => row.returned) && html`<p class="muted">Returned points were not paid out, and went back to the nodes.</p>`}`;
