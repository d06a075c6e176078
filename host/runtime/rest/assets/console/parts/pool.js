// The pool beside the table of nodes: its files, and whether it is current.

import { html } from "../vendor/preact.js";
import { number, time } from "../lib/format.js";
import { gapFor } from "../lib/node-list.js";
import { useResource } from "../lib/resource.js";
import { Notice } from "./basics.js";
import { Download } from "./download.js";

const OTHER_FORMATS = [
  { format: "json", title: "JSON", name: "pool.json" },
  { format: "http_sd", title: "Prometheus targets", name: "pool-targets.json" },
  { format: "lines", title: "Addresses", name: "pool.txt" },
];

/** Only the pool has the classes of its nodes, and the reason why it is old. */
export const usePool = (isNeeded) => useResource(isNeeded ? "v1/pool" : null, { gapMs: ({ entries }) => gapFor(entries.length) });

export function PoolNotice({ pool: { state, old } }) {
  if (state === "off") {
    return html`<${Notice} tone="info" title="Checks are off, so the pool is empty"
      hint="The pool has the nodes whose service passes a check, for load balancers and mirror lists.">
      <a href="#/policies/check">Set up checks</a>
    <//>`;
  }
  return (
    old &&
    html`<${Notice} tone="warn" title="The pool is old"
      hint="It was last current in round ${number(old.since_round)} (${time(old.since_ms)}): ${old.text}." />`
  );
}

/** The pool cannot select by the table's other filters, so the text says what the files have. */
export function PoolFiles({ query, isOld, hasAllFormats }) {
  const label = /=./.test(query.label) && query.label;
  const selection = Object.entries({ label, list: query.list, class: query.class }).filter(([, value]) => value);
  const link = ({ format, title, name }) =>
    html`<${Download} path="v1/pool?${new URLSearchParams([["format", format], ...selection])}" name=${name} opens>${title}<//>`;
  const limits = [label && ` with ${label}`, query.list && ` on the list ${query.list}`, query.class && ` of class ${query.class}`];
  return html`<div class="inline-list">
    <div>${link({ format: "urls", title: "Mirror list", name: "mirrors.txt" })}: the URLs of the ${isOld ? "nodes of the old pool" : "working nodes"}${limits}</div>
    ${hasAllFormats && OTHER_FORMATS.map(link)}
  </div>`;
}
