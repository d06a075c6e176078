// The objections of owners to bans and suspensions.

import { html } from "../vendor/preact.js";
import { count } from "../lib/format.js";
import { Card, Loaded, Page, empty, withCode } from "../parts/basics.js";
import { objectionList } from "../parts/objection.js";
import { usePage } from "../parts/table.js";

const list = (page, none) => html`
  <${Loaded} from=${page}>${() => (page.rows.length > 0 ? objectionList(page.rows) : empty(none))}<//>${page.pager}`;
const note = (text) => html`<span class="muted">${text}</span>`;

export default function Objections() {
  const open = usePage("v1/objections?open=true&sort=time", "objections", { limit: 25, gapMs: 5_000, name: "open" });
  const answered = usePage("v1/objections?open=false&sort=-time", "objections", {
    limit: 10,
    gapMs: 15_000,
    name: "answered",
  });
  const total = open.data?.total;
  const about = withCode(
    "An owner contests a ban or suspension with `pingward object --config node.toml --reason TEXT`.",
  );
  return html`<${Page} title="Objections" about=${about}>
    <${Card} title=${total ? count(total, "open objection") : "Open"} actions=${note("oldest first")}>
      ${list(open, total ? "This page has no entries." : "No objection waits for an answer.")}
    <//>
    <${Card} title="Answered" actions=${note("newest first")}>${list(answered, "No objection has been answered.")}<//>
  <//>`;
}
