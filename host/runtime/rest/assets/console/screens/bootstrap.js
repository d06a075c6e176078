// The directory that a bootstrap node gives to new nodes.

import { html } from "../vendor/preact.js";
import { nodeName, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Card, Facts, Loaded, Notice, Page, code } from "../parts/basics.js";
import { Table } from "../parts/table.js";

const COLUMNS = { Name: nodeName, Key: (row) => code(short(row.node)), Address: (row) => code(row.address) };

export default function Bootstrap() {
  const directory = useResource("v1/validators/keys");
  const about = "This bootstrap node gives these addresses to new nodes.";
  if (directory.error?.code === "no_super") {
    return html`<${Page} title="Directory" about=${about}>
      <${Notice} tone="info" title="No super has sent its directory yet" hint=${"If that lasts, check `cluster.supers` in this node's config."} />
    <//>`;
  }
  return html`<${Page} title="Directory" about=${about}>
    <${Loaded} from=${directory}>
      ${({ supers, validators, cluster, time_ms }) => html`
        <div class="columns">
          <${Card} title="Supers"><${Table} rows=${supers} columns=${COLUMNS} /><//>
          <${Card} title="Validators">
            <${Table} rows=${validators.set} columns=${COLUMNS} none="The cluster has no validators." />
          <//>
        </div>
        <${Card} title="Details"><${Facts} of=${{ Cluster: code(cluster), Signed: time(time_ms) }} /><//>`}
    <//>
  <//>`;
}
