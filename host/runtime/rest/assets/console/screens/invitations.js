// Who may join: invitations, the tokens of supers and validators, and single keys.

import { html } from "../vendor/preact.js";
import { NONE, number, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { admit, describeTerms, invite, permitId, readmit, revokePermit } from "../parts/access-actions.js";
import { Card, Loaded, Page, badge, code, nodeLink } from "../parts/basics.js";
import { SignedInOnly, actionButton } from "../parts/dialog.js";
import { PagedTable, Table } from "../parts/table.js";

const termsOf = (row) => describeTerms(row) || NONE;
const isUsedUp = ({ used, uses }) => uses != null && used >= uses;

const PERMIT_COLUMNS = {
  Token: (permit) => code(permitId(permit)),
  For: (permit) => permit.role,
  Used: (permit) => `${number(permit.used ?? Number(Boolean(permit.used_by)))} of ${number(permit.uses ?? 1)}`,
  "Last used by": (permit) => (permit.used_by ? nodeLink({ node: permit.used_by }) : NONE),
  Terms: termsOf,
  Expires: (permit) => time(permit.expires_ms),
};
const KEY_COLUMNS = {
  Key: ({ key, name }) => html`<span title=${key}>${code(short(key))}</span> ${name && nodeLink({ node: key, name })}`,
  State: (key) => badge(key.status),
  Since: (key) => time(key.time_ms),
  Details: (key) => key.reason ?? (key.successor ? html`by ${nodeLink({ node: key.successor })}` : termsOf(key)),
};
const PERMIT_ACTION = { Action: (permit) => actionButton(revokePermit(permit), "link") };
const KEY_ACTION = { Action: ({ key, status }) => status === "expelled" && actionButton(readmit(key), "link") };

function Lists() {
  const permitColumns = { ...PERMIT_COLUMNS, ...(useRole("operator") && PERMIT_ACTION) };
  const keyColumns = { ...KEY_COLUMNS, ...(useRole("admin") && KEY_ACTION) };
  const all = useResource("v1/permits");
  const usedUp = all.data?.permits.filter(isUsedUp) ?? [];
  return html`
    <${Card} title="Valid tokens">
      <${Loaded} from=${all}>
        ${({ permits }) => html`<${Table} rows=${permits.filter((permit) => !isUsedUp(permit))} columns=${permitColumns} rowKey=${permitId} none="There is no valid invitation." />`}
      <//>
    <//>
    ${usedUp.length > 0 && html`<${Card} title="Used up"><${Table} rows=${usedUp} columns=${PERMIT_COLUMNS} rowKey=${permitId} /><//>`}
    <${Card} title="Keys" actions=${actionButton(admit)}>
      <${PagedTable} path="v1/keys" field="keys" columns=${keyColumns} rowKey=${({ key }) => key}
        none="No key has been admitted, expelled or replaced." />
    <//>`;
}

export default function Invitations({ status }) {
  const exception = status.admits_loopback ? ", and those that connect over loopback" : "";
  const state = status.closed
    ? `The network is closed: only invited or admitted nodes can join${exception}.`
    : "The network is open: any node can join.";
  const about = html`${state} <a href="#/settings?q=cluster.admission">Show the setting</a>`;
  return html`<${Page} title="Invitations" about=${about} actions=${actionButton(invite, "primary")}>
    <${SignedInOnly} what="the invitations"><${Lists} /><//>
  <//>`;
}
