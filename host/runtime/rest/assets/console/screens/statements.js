// The latest statement of all balances and standings, and the validators that check the rounds for it.

import { html } from "../vendor/preact.js";
import { NONE, capitalize, compareTexts, nodeName, number, time } from "../lib/format.js";
import { OldKeys, findSet } from "../lib/proof.js";
import { useResource } from "../lib/resource.js";
import { alertNotices } from "../parts/attention.js";
import { Card, Facts, Failure, Loaded, Notice, Page, code, empty, nodeLink } from "../parts/basics.js";
import { signerList } from "../parts/record-list.js";
import { Table } from "../parts/table.js";

const STATEMENT_ALERTS = ["validators_missing", "statement_refused", "statement_unchecked"];
const COLUMNS = {
  Validator: nodeLink,
  "Checked through round": (validator) => validator.checked_round ?? NONE,
  Problem: (validator) => validator.problem ?? NONE,
};

const byName = (a, b) => compareTexts(nodeName(a), nodeName(b));

/** Why the keys do not vouch for a statement; null if they do. */
function problemOf(statement, directory) {
  try {
    findSet(statement, directory);
    return null;
  } catch (error) {
    return error;
  }
}

/** The keys are read less often than the statement, so they can lack a new set for a moment. */
const problemNotice = (problem) =>
  problem instanceof OldKeys
    ? html`<${Notice} tone="warn" title="The latest statement is not confirmed" hint=${problem.message} />`
    : html`<${Notice} tone="bad" title="The latest statement is invalid" hint="${problem.message} Wait for the next statement." />`;

function Content({ latest, next_round: next, off_reason: offReason, quorum, round, validators }) {
  const keys = useResource(latest ? "v1/validators/keys" : null, { gapMs: 5_000 });
  const problem = keys.data && problemOf(latest, keys.data);
  const facts = latest && {
    Round: `${latest.round}, settled at ${time(latest.time_ms)}`,
    Accounts: number(latest.count),
    Signatures: `${latest.signatures.length}; the quorum is ${quorum}`,
    "Signed by": signerList(latest.signatures, keys.data),
    Root: code(latest.root),
    "Save your proof": keys.data && !problem && code("pingward statement get NODE --output json > statement.json"),
  };
  const schedule = next && html`<span class="muted">next in round ${next}; the last settled one is ${round}</span>`;
  return html`
    ${offReason && html`<${Notice} tone="info" title="This cluster makes no statements" hint=${`${capitalize(offReason)}.`} />`}
    ${problem && problemNotice(problem)}
    <${Failure} error=${keys.error} />
    <${Card} title="Latest statement" actions=${schedule}>
      ${latest ? html`<${Facts} of=${facts} />` : empty("No statement has been signed yet.")}
    <//>
    <${Card} title="Validators">
      ${validators ? html`<${Table} rows=${validators.toSorted(byName)} columns=${COLUMNS} none=${"Add validators with `pingward validators add`."} />` : empty("Only the leader knows their progress.")}
    <//>`;
}

export default function Statements({ status }) {
  return html`<${Page} title="Statements">
    ${alertNotices(status, (name) => STATEMENT_ALERTS.includes(name))}
    <${Loaded} from=${useResource("v1/statements")}>${(data) => html`<${Content} ...${data} />`}<//>
  <//>`;
}
