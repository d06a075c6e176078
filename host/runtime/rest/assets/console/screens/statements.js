// The latest statement of all balances and standings, and the validators that check the rounds for it.

import { html } from "../vendor/preact.js";
import { NONE, capitalize, compareTexts, nodeName, number, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Loaded, Notice, Page, code, empty, nodeLink } from "../parts/basics.js";
import { Table } from "../parts/table.js";

const COLUMNS = {
  Validator: nodeLink,
  "Checked through round": (validator) => validator.checked_round ?? NONE,
  Problem: (validator) => validator.problem ?? NONE,
};

const byName = (a, b) => compareTexts(nodeName(a), nodeName(b));

function Content({ latest, next_round: next, off_reason: offReason, quorum, round, validators }) {
  const facts = latest && {
    Round: `${latest.round}, settled at ${time(latest.time_ms)}`,
    Accounts: number(latest.count),
    Signatures: `${latest.signatures.length}; the quorum is ${quorum}`,
    Root: code(latest.root),
    "Save your proof": code("pingward statement get NODE --output json > statement.json"),
  };
  const schedule = next && html`<span class="muted">next in round ${next}; the last settled one is ${round}</span>`;
  return html`
    ${offReason && html`<${Notice} tone="info" title="This cluster makes no statements" hint=${`${capitalize(offReason)}.`} />`}
    <${Card} title="Latest statement" actions=${schedule}>
      ${latest ? html`<${Facts} of=${facts} />` : empty("No statement has been signed yet.")}
    <//>
    <${Card} title="Validators">
      ${validators ? html`<${Table} rows=${validators.toSorted(byName)} columns=${COLUMNS} none=${"Add validators with `pingward validators add`."} />` : empty("Only the leader knows their progress.")}
    <//>`;
}

export default function Statements() {
  return html`<${Page} title="Statements">
    <${Loaded} from=${useResource("v1/statements")}>${(data) => html`<${Content} ...${data} />`}<//>
  <//>`;
}
