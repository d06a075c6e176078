// The change log.

import { html } from "../vendor/preact.js";
import { NONE, capitalize, short, time } from "../lib/format.js";
import { setQuery } from "../lib/router.js";
import { Page, Search, Select, nodeLink } from "../parts/basics.js";
import { ChangedValues } from "../parts/changed-values.js";
import { History } from "../parts/table.js";

const TOPICS = ["policies", "settings", "nodes", "points", "access", "cluster"];
const OPTIONS = [
  ["", "Any topic"],
  ...TOPICS.map((topic) => [topic, capitalize(topic)]),
  ["all", "Also routine entries"],
];
const SCREENS = { operator: "operators", token: "invitations", objection: "objections", super: "supers" };

/** The text, with a link in place of each node's label. */
function linkNodes(text, [first, ...others]) {
  if (!first) return text;
  const at = text.indexOf(first.label);
  if (at < 0) return linkNodes(text, others);
  const link = html`<a href="#/nodes/${first.node}">${first.label}</a>`;
  return [linkNodes(text.slice(0, at), others), link, linkNodes(text.slice(at + first.label.length), others)];
}

function screenOf({ slot, payout, kind, diff }) {
  if (slot) return `policies/${slot}`;
  if (payout) return `payouts/${payout}`;
  return kind === "setting" && diff.length > 0 ? `settings?q=${encodeURIComponent(diff[0].key)}` : SCREENS[kind];
}

function Kind({ change }) {
  const [text, screen] = [change.kind.replaceAll("_", " "), screenOf(change)];
  return screen ? html`<a href="#/${screen}">${text}</a>` : text;
}

function Author({ change: { author, operator, super: key, super_name: name } }) {
  // A super that has left the group has no page and no name any more.
  const via = key && (name ? nodeLink({ node: key, name }) : short(key));
  return html`${operator ? html`<strong>${author}</strong>` : author}${via && html`<p class="muted nowrap">on ${via}</p>`}`;
}

const COLUMNS = {
  Time: (change) => time(change.time_ms),
  Kind: (change) => html`<${Kind} change=${change} />`,
  // The text of a setting has its values already.
  Change: ({ text, nodes, kind, diff }) => html`<p>${linkNodes(text, nodes)}</p>
    ${kind !== "setting" && html`<${ChangedValues} diff=${diff} isBrief />`}`,
  By: (change) => html`<${Author} change=${change} />`,
  Reason: (change) => change.reason ?? NONE,
};

export default function Changes({ query: { q = "", topic = "", node = "", operator = "" } }) {
  // Another filter has other pages.
  const filter = (changes) => setQuery({ ...changes, changes: "" });
  const filters = { search: q.trim(), topic: TOPICS.includes(topic) && topic, node, operator };
  const parameters = Object.entries({ ...filters, routine: topic !== "all" && "false" }).filter(([, value]) => value);
  const actions = html`
    <${Search} label="Find a change" value=${q} onInput=${(event) => filter({ q: event.target.value })} />
    <${Select} label="Filter by topic" value=${topic} options=${OPTIONS} onChange=${(topic) => filter({ topic })} />`;
  const none = Object.values(filters).some(Boolean) ? "No change matches." : "Nothing has been changed yet.";
  return html`<${Page} title="Changes" about="Who changed what in this cluster, and why." actions=${actions}>
    ${
      (node || operator) &&
      html`<p>
      Only changes${node && ` about the node ${node.length === 64 ? short(node) : node}`}${operator && ` by ${operator}`}.${" "}
      <button class="link" onClick=${() => filter({ node: "", operator: "" })}>Show the others too</button>
    </p>`
    }
    <div class="card">
      <${History} path="v1/changes?${new URLSearchParams(parameters)}" field="changes" limit=${25} columns=${COLUMNS} none=${none} />
    </div>
  <//>`;
}
