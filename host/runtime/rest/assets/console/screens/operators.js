// The people and programs with tokens of their own.

import { html } from "../vendor/preact.js";
import { NONE, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { ROLE_RIGHTS, addOperator, revokeOperator } from "../parts/access-actions.js";
import { Card, Facts, Loaded, Page, badge } from "../parts/basics.js";
import { SignedInOnly, actionButton } from "../parts/dialog.js";
import { Table } from "../parts/table.js";

const COLUMNS = {
  Name: ({ name }) => html`<a href="#/changes?operator=${name}" title="The changes by ${name}">${name}</a>`,
  Role: (operator) => operator.role,
  Added: (operator) => time(operator.added_ms),
  "Added by": (operator) => operator.creator ?? NONE,
  Expires: ({ expires_ms: ms, expired }) => (ms ? html`${time(ms)} ${expired && badge("expired")}` : "never"),
};
const ACTION = { Action: (operator) => actionButton(revokeOperator(operator), "link") };

function List() {
  const columns = { ...COLUMNS, ...(useRole("admin") && ACTION) };
  return html`<div class="card">
    <${Loaded} from=${useResource("v1/operators")}>
      ${({ operators }) => html`<${Table} rows=${operators} columns=${columns} rowKey=${({ name }) => name} none="No operator has been added." />`}
    <//>
  </div>`;
}

export default function Operators() {
  const about = "Each has a token of their own, and the change log has their names.";
  return html`<${Page} title="Operators" about=${about} actions=${actionButton(addOperator, "primary")}>
    <${SignedInOnly} what="the operators"><${List} /><//>
    <${Card} title="Roles"><${Facts} of=${ROLE_RIGHTS} /><//>
  <//>`;
}
