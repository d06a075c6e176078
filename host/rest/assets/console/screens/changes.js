// The change log.

import { html } from "../vendor/preact.js";
import { NONE, actor, short, time } from "../lib/format.js";
import { Page } from "../parts/basics.js";
import { History } from "../parts/table.js";

const shorten = (text) =>
  text ? html`<span title=${text}>${text.replace(/(sha256:)?[0-9a-f]{64}/g, short)}</span>` : NONE;
const COLUMNS = {
  Time: (change) => time(change.time_ms),
  What: (change) => shorten(change.what),
  From: (change) => shorten(change.from),
  To: (change) => shorten(change.to),
  By: (change) => actor(change.by),
  Reason: (change) => change.reason ?? NONE,
};

export default function Changes() {
  return html`<${Page} title="Changes" about="Who changed what in this cluster, and why.">
    <div class="card">
      <${History} path="v1/changes" field="changes" limit=${25} columns=${COLUMNS} none="Nothing has been changed yet." />
    </div>
  <//>`;
}
