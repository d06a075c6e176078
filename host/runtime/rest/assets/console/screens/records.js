// The flow of records, and the search for one.

import { html } from "../vendor/preact.js";
import { compareTexts, count, nodeName, number, short } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { alertNotices } from "../parts/attention.js";
import { Card, Loaded, Notice, Page, Search, Stat, code, connection, nodeLink } from "../parts/basics.js";
import { Refusals } from "../parts/decisions.js";
import { RecordList, storageNotice, storedStat } from "../parts/record-list.js";
import { Table } from "../parts/table.js";

const RECORD_ALERTS = ["validators_missing", "batch_stuck", "validator_disk_low", "validator_unreachable", "validator_file_gone", "validator_clock_off", "records_few_copies"];
const VALIDATOR_COLUMNS = {
  Validator: nodeLink,
  Key: (row) => code(short(row.node)),
  Connection: (row) => connection(row.connected_to_leader ?? row.connected),
  Stored: (row) => number(row.records_stored),
  Missing: (row) => number(row.records_missing),
};

const byName = (a, b) => compareTexts(nodeName(a), nodeName(b));

function Flow({ status }) {
  const [validators, summary] = [useResource("v1/validators"), useResource("v1/records/summary")];
  const [set, flow] = [validators.data, summary.data];
  const unsealed = set?.unsealed[0];
  const note = (text) => html`<span class="muted">${text}</span>`;
  const period = set?.copies?.sealed > set?.last_sequence ? "since the restore" : "in all";
  return html`
    ${alertNotices(status, (name) => RECORD_ALERTS.includes(name))}
    ${unsealed && html`<${Notice} tone="warn" title="Batch ${unsealed.batch} is not sealed yet" quote=${unsealed.reason} />`}
    <div class="stats">
      <${Stat} label="Waiting" value=${number(flow?.waiting)} note="in ${count(set?.pending_batches, "batch", "batches")}" />
      <${Stat} label="Sealed per second" value=${number(flow?.sealed_per_second)} note="over up to a minute" />
      <${Stat} label="Signed" value=${number(set?.signed)} note=${period} />
      <${Stat} label="Refused" value=${number(set?.refused)} note=${period} />
    </div>
    <div class="columns">
      <${Refusals} summary=${summary} />
      <${Card} title="Validators" actions=${status.validators > 0 && note(`quorum: ${status.quorum} of ${status.validators}`)}>
        <${Loaded} from=${validators}>
          ${() => html`<${Table} rows=${set.validators.toSorted(byName)} columns=${VALIDATOR_COLUMNS}
            none=${"Records need validators. Add them with `pingward validators add`."} />`}
        <//>
      <//>
    </div>`;
}

const Stored = ({ status }) => html`
  ${storageNotice(status)}
  <div class="stats">${storedStat(status)}<${Stat} label="Latest sequence" value=${number(status.last_sequence)} /></div>`;

function feeText(fee) {
  if (!fee?.each && !fee?.per_kib) return "";
  return ` The fee for a record is ${count(fee.each, "point", "points")}${fee.per_kib ? ` plus ${fee.per_kib} per KiB` : ""}.`;
}

function lookUp(event) {
  event.preventDefault();
  location.hash = `#/records/${event.target.elements.digest.value.trim()}`;
}

export default function Records({ status }) {
  const search = html`<form class="actions" role="search" onSubmit=${lookUp}>
    <${Search} name="digest" label="Digest, or its first 8 digits" required /><button>Look up</button>
  </form>`;
  return html`<${Page} title="Records" about="Open a record to check its proof in this browser.${feeText(status.record_fee)}" actions=${search}>
    <${status.role === "super" ? Flow : Stored} status=${status} />
    <${Card} title="Latest records"><${RecordList} /><//>
  <//>`;
}
