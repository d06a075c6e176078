// The maintenance that owners and operators have declared.

import { html } from "../vendor/preact.js";
import { count, duration, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Loaded, Page, badge, code, nodeLink } from "../parts/basics.js";
import { Table, usePage } from "../parts/table.js";

const COLUMNS = {
  Node: nodeLink,
  State: (window) => badge(window.status),
  From: (window) => time(window.start_ms),
  To: (window) => time(window.end_ms),
  Length: (window) => duration(window.end_ms - window.start_ms),
  By: ({ reason }) => (reason ? html`An operator: <q>${reason}</q>` : "The owner"),
};

const windowsOf = ({ others = [], ...next }) => [next, ...others.map((window) => ({ ...next, ...window }))];

export default function Maintenance() {
  const page = usePage("v1/maintenance?sort=start", "windows", { gapMs: 5_000 });
  const total = page.data?.total;
  const quota = useResource("v1/settings", { gapMs: 60_000 }).data?.readable["guardrails.maintenance_minutes"];
  const facts = {
    "Allowed in 30 days": quota,
    Declare: code("pingward maintenance declare --config node.toml --for 30m"),
    "End early": code("pingward maintenance end --config node.toml"),
  };
  const none = total ? "This page has no entries." : "No maintenance is declared.";
  return html`<${Page} title="Maintenance" about="The current and planned breaks of each node, as its owner or an operator has declared them.">
    <${Card} title=${total ? `${count(total, "node")} with maintenance` : "Declared maintenance"}>
      <${Loaded} from=${page}>${() => html`<${Table} rows=${page.rows.flatMap(windowsOf)} columns=${COLUMNS} none=${none} />`}<//>
      ${page.pager}
    <//>
    <${Card} title="For owners"><${Facts} of=${facts} /><//>
  <//>`;
}
