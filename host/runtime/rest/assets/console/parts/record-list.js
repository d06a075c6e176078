// The records that this node has.

import { html } from "../vendor/preact.js";
import { bytes, number, short, time } from "../lib/format.js";
import { Notice, Stat, badge, code } from "./basics.js";
import { History } from "./table.js";

const COLUMNS = {
  Record: (record) => html`<a class="mono" href="#/records/${record.digest}">${short(record.digest)}</a>`,
  Sequence: (record) => record.sequence,
  Ordered: (record) => time(record.ordered_ms),
  Author: (record) => code(short(record.author)),
  State: (record) => html`${badge(record.state)} ${record.certificate?.reason}`,
};

export const RecordList = ({ moreColumns }) => html`
  <${History} path="v1/records" field="records" columns=${{ ...COLUMNS, ...moreColumns }}
    none=${"This node has no records. Submit one with `pingward record submit FILE`."} />`;

/** The whole key of each signer, as `pingward verify` prints it. `directory` has the names of the present validators. */
export const signerList = (signatures, directory) =>
  signatures.map(({ validator }) => html`<p>${code(validator)} ${directory?.validators.set?.find(({ node }) => node === validator)?.name}</p>`);

export const storedStat = (status) =>
  html`<${Stat} label="Records stored" value=${number(status.records_kept)} note=${bytes(status.records_bytes)} />`;

export function storageNotice({ records_failure, records_refusal, records_incomplete }) {
  if (records_failure) {
    return html`<${Notice} tone="bad" title="Records cannot be stored" quote=${records_failure} hint="Check the disk and its free space." />`;
  }
  if (records_refusal) return html`<${Notice} tone="bad" title="This node gets no records" quote=${records_refusal} />`;
  return (
    records_incomplete &&
    html`<${Notice} tone="warn" title="This node may lack records" quote=${records_incomplete}
      hint="It asks a validator for a record that it does not have." />`
  );
}
