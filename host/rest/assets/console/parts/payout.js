// What the screens of payouts share, and the action that closes one.

import { html } from "../vendor/preact.js";
import { Problem, send } from "../lib/api.js";
import { count, nodeName, number, time } from "../lib/format.js";
import { Notice, code } from "./basics.js";
import { ExactField } from "./fields.js";
import { Table } from "./table.js";

const GROUPS = {
  paid: "Are paid",
  without_address: "Keep their points: no payout address",
  below_minimum: "Keep their points: below the minimum",
  withheld: "Keep their points: expelled",
};

export const RowTable = ({
  rows,
  showNode = nodeName,
  none,
}) => html`<${Table} rows=${rows} none=${none} rowKey=${(row) => row.node}
  columns=${{ Node: showNode, Address: (row) => code(row.address), Points: (row) => number(row.points) }} numbers=${["Points"]} />`;

function Preview({ preview }) {
  const columns = {
    Members: (group) => GROUPS[group],
    Number: (group) => number(preview[group].members),
    Points: (group) => number(preview[group].points),
  };
  const { paid, largest_rows: rows } = preview;
  return html`
    ${paid.members === 0 && html`<${Notice} tone="warn" title="Nobody would be paid, and the name could not be used again" />`}
    <p>This moves the earned points out permanently. Points that members earn or claim until you confirm change these figures.</p>
    <${Table} rows=${Object.keys(GROUPS).filter((group) => group === "paid" || preview[group].members > 0)} columns=${columns}
      numbers=${["Number", "Points"]} />
    ${rows.length < paid.members && html`<h3>The ${rows.length} largest rows</h3>`}
    <${RowTable} rows=${rows} />`;
}

export const closePayout = {
  label: "Close a payout",
  title: "Close a payout",
  needs: "admin",
  isHarmful: true,
  fields: html`
    <${ExactField} label="Name, such as 2027-01" name="name" required />
    <label>Minimum: members with fewer points keep them<input name="minimum" type="number" min="1" defaultValue="1" required /></label>`,
  async preview(values) {
    const body = { name: values.name.trim(), minimum: Number(values.minimum) };
    const { payout, preview } = await send("POST", "v1/payouts", { ...body, dry_run: true });
    if (payout) {
      throw new Problem({
        detail: `The payout ${payout.name} was closed at ${time(payout.time_ms)}`,
        hint: "Choose another name.",
      });
    }
    return {
      effect: html`<${Preview} preview=${preview} />`,
      // The name makes a repetition harmless, so this needs no idempotency key.
      async apply(reason) {
        const { payout, repeated } = await send("POST", "v1/payouts", { ...body, reason });
        location.hash = `#/payouts/${payout.name}`;
        return `The payout ${payout.name} ${repeated ? "was already" : "is"} closed, with ${count(payout.points, "point")} for ${count(payout.rows, "member")}.`;
      },
    };
  },
};
