// The lists of servers that the supers check without a follower.

import { html } from "../vendor/preact.js";
import { number } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Loaded, Page, listLink } from "../parts/basics.js";
import { Table } from "../parts/table.js";

const COLUMNS = {
  List: (list) => listLink(list.name),
  Nodes: (list) => number(list.members),
  Up: (list) => number(list.up),
  "With an owner": (list) => number(list.claimed),
  Dropped: (list) => number(list.dropped),
};
const NONE_YET = "This network has no list. An admin adds one with `pingward nodes sync FILE`.";

export default function Lists() {
  return html`<${Page} title="Lists">
    <div class="card">
      <${Loaded} from=${useResource("v1/lists", { gapMs: 5_000 })}>
        ${({ lists }) => html`<${Table} rows=${lists} columns=${COLUMNS} numbers=${Object.keys(COLUMNS).slice(1)} none=${NONE_YET} />`}
      <//>
    </div>
  <//>`;
}
