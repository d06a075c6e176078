// What the screens of payouts share, and the actions that close and return one.

import { html, useState } from "../vendor/preact.js";
import { Problem, send } from "../lib/api.js";
import { count, nodeName, number, time } from "../lib/format.js";
import { status } from "../lib/live.js";
import { ZONES } from "../lib/periods.js";
import { Facts, Notice, code, withCode } from "./basics.js";
import { ExactField, NumberField } from "./fields.js";
import { Table } from "./table.js";

const GROUPS = {
  paid: "Are paid",
  later: "Keep their points: earned after the cut-off",
  without_address: "Keep their points: no payout address",
  below_minimum: "Keep their points: below the minimum, or worth 0",
  withheld: "Keep their points: expelled",
};

/** Amounts stay the API's strings, because a number would lose digits. */
export const priceOf = ({ rate, budget }) => (rate ? `${rate} per point` : budget && `budget of ${budget}`);
export const cutOffOf = ({ until_ms: ms }) =>
  ms == null ? null : `${new Date(ms).toISOString().slice(0, 19).replace("T", " ")} UTC`;
const describeShare = ({ members, points }) => `${count(points, "point")} of ${count(members, "node")}`;

function addressOf({ address, address_change: change, returned }) {
  const mark = (text) => html` <span class="badge warn">${text}</span>`;
  if (!change) return html`${code(address)}${returned && mark("returned")}`;
  if (!change.previous) return html`${code(address)}${mark("not paid before")}`;
  return html`${code(address)}${mark("changed")}<p class="muted">before: ${code(change.previous)}</p>`;
}

export function RowTable({ rows, showNode = nodeName, ...table }) {
  const columns = { Node: showNode, Address: addressOf, Points: (row) => number(row.points) };
  if (rows[0]?.amount) columns.Amount = (row) => row.amount;
  return html`<${Table} rows=${rows} rowKey=${(row) => row.node} columns=${columns} numbers=${["Points", "Amount"]} ...${table} />`;
}

const warningsOf = ({ warnings }) =>
  warnings.map(({ text }) => html`<div class="notice warn"><div>${withCode(text)}</div></div>`);

/** The first rows of `total`, under a heading. */
const someRows = (title, rows, total) =>
  total > 0 &&
  html`<h3>${title}${rows.length < total && `: ${rows.length} of ${number(total)}`}</h3><${RowTable} rows=${rows} />`;

/** As at a terminal, a budget needs its own confirmation while points wait for an address. */
const budgetQuestion = ({ covering_rate: rate, without_address: waiting }) =>
  rate &&
  html`<${Notice} tone="bad" title="The whole budget would go to the nodes that have an address"
      hint="It reserves nothing for ${describeShare(waiting)}. A price of ${rate} per point covers all points of this preview." />
    <label class="consent"><input name="despite" type="checkbox" required />Close the payout despite the warning</label>`;

function Preview({ preview }) {
  const columns = {
    Nodes: (group) => GROUPS[group],
    Number: (group) => number(preview[group].members),
    Points: (group) => number(preview[group].points),
  };
  const { paid, changed_addresses: changed } = preview;
  const terms = { "Earned before": cutOffOf(preview), Price: priceOf(preview), "Amount in all": preview.amount };
  return html`
    ${changed > 0 && html`<${Notice} tone="warn" title="${count(changed, "row has", "rows have")} a new or changed address: see below" />`}
    ${budgetQuestion(preview)}
    ${warningsOf(preview)}
    <p>This moves the earned points out, and uses up the name.
      ${preview.until_ms == null && " Rounds and claims until you confirm change these figures."}</p>
    <${Facts} of=${terms} />
    <${Table} rows=${Object.keys(GROUPS).filter((group) => group === "paid" || preview[group].members > 0)} columns=${columns}
      numbers=${["Number", "Points"]} />
    ${someRows("Addresses that differ from the last payment", preview.changed_rows, changed)}
    ${someRows("Largest rows", preview.largest_rows, paid.members)}`;
}

/** Empty fields are left out, so that the node applies its defaults and its checks. */
function readTerms({ name, after, until, tz, price, basis, decimals, minimum }) {
  return {
    name: name.trim(),
    after: after.trim(),
    minimum: Number(minimum),
    ...(until.trim() && { until: until.trim(), tz }),
    ...(price.trim() && { [basis]: price.trim() }),
    ...(decimals && { decimals: Number(decimals) }),
  };
}

/** Without a cut-off, each round until the confirmation would change the amounts of the preview. */
function CutOffField() {
  const [settledMs] = useState(status.get().data?.settled_ms);
  return html`<${ExactField} label="Pay through a month (2027-01), through a day (2027-01-31), or up to a time; empty for all" name="until"
    defaultValue=${settledMs ? `${new Date(settledMs).toISOString().slice(0, 19)}Z` : ""} />`;
}

export const closePayout = {
  label: "Close a payout",
  title: "Close a payout",
  needs: "admin",
  isHarmful: true,
  fields: html`
    <${ExactField} label="Name, such as 2027-01" name="name" required />
    <${ExactField} label='The last payout in your own books, or "none"' name="after" required />
    <div class="field-row">
      <${CutOffField} />
      <select name="tz" aria-label="Time zone">${ZONES.map((zone) => html`<option defaultSelected=${zone === "UTC"}>${zone}</option>`)}</select>
    </div>
    <div class="field-row">
      <${ExactField} label="Price, such as 0.002; empty for none" name="price" inputmode="decimal" />
      <select name="basis" aria-label="Kind of price">
        <option value="rate">per point</option><option value="budget">for all points (a budget)</option>
      </select>
    </div>
    <${NumberField} label="Decimals of the currency, which a price needs, such as 2 for euros or 18 for ether" name="decimals" max=${30} />
    <${NumberField} label="Minimum: the nodes of an address with fewer points keep them" name="minimum" min=${1} defaultValue="1" required />`,
  async preview(values) {
    const body = readTerms(values);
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
        const accepted = preview.covering_rate && { accept_warnings: true };
        const confirmed = { ...body, ...accepted, reason, preview_digest: preview.preview_digest ?? undefined };
        const { payout, repeated } = await send("POST", "v1/payouts", confirmed);
        location.hash = `#/payouts/${payout.name}`;
        return `The payout ${payout.name} ${repeated ? "was already" : "is"} closed, with ${count(payout.points, "point")} for ${count(payout.rows, "node")}.`;
      },
    };
  },
};

export const returnRows = (name) => ({
  label: "Return rows",
  title: `Return rows of the payout ${name}`,
  needs: "admin",
  isHarmful: true,
  fields: html`<${ExactField} label="The address whose transfer failed; empty for the whole payout" name="address" />`,
  async preview(values) {
    const address = values.address.trim() || undefined;
    const post = (body) => send("POST", `v1/payouts/${name}/returns`, { address, ...body });
    const preview = await post({ dry_run: true });
    if (preview.returned.members === 0) throw new Problem({ detail: "These rows are returned already" });
    return {
      effect: html`
        ${warningsOf(preview)}
        <p>This moves ${describeShare(preview.returned)} back, and a later payout pays them. Return only what you have not transferred.</p>
        ${someRows("Largest rows", preview.largest_rows, preview.returned.members)}`,
      // No row is returned twice, so this needs no idempotency key.
      async apply(reason) {
        const { returned } = await post({ reason });
        return returned.members > 0 ? `Returned ${describeShare(returned)}.` : "These rows were returned already.";
      },
    };
  },
});
