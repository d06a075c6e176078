// The change log.

import { html } from "../vendor/preact.js";
import { NONE, actor, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Page, nodeLink } from "../parts/basics.js";
import { History } from "../parts/table.js";

const shorten = (text) =>
  text ? html`<span title=${text}>${text.replace(/(sha256:)?[0-9a-f]{64}/g, short)}</span>` : NONE;
/** The authors that have no name, by the value of `by`. */
const UNNAMED = { token: "admin token", socket: "admin socket", file: "config file" };
const author = ({ operator, by }) =>
  operator ? html`<strong>${operator}</strong>` : (UNNAMED[by] ?? actor(by));

/** A super that has left the group has no page and no name any more. */
function superOf(key, supers) {
  const known = supers.find(({ node }) => node === key);
  return html`<span title=${key}>${known ? nodeLink(known) : short(key)}</span>`;
}

const columns = (supers) => ({
  Time: (change) => time(change.time_ms),
  What: (change) => shorten(change.what),
  From: (change) => shorten(change.from),
  To: (change) => shorten(change.to),
  By: author,
  Super: (change) => superOf(change.super, supers),
  Reason: (change) => change.reason ?? NONE,
});

export default function Changes() {
  const supers = useResource("v1/nodes?role=super", { gapMs: 60_000 }).data?.nodes ?? [];
  return html`<${Page} title="Changes" about="Who changed what in this cluster, and why.">
    <div class="card">
      <${History} path="v1/changes" field="changes" limit=${25} columns=${columns(supers)} none="Nothing has been changed yet." />
    </div>
  <//>`;
}
