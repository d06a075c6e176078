// Who is not working, and why: the nodes of the first page, each with the strip of its latest rounds.

import { html } from "../vendor/preact.js";
import { capitalize, compareTexts, count, duration, nodeName, number, time, withLocalTimes } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Failure, Loaded, badge, nodeLink } from "./basics.js";
import { StripLegend, StripPicture, withStandings } from "./strip.js";

/** In a large network, a link leads to the other nodes of a section. */
export const SHOWN_NODES = 10;

/** `history` is the answer of `/v1/page/rounds`. */
function roundsOf(node, history) {
  const strip = history?.nodes[node.node];
  if (!strip) return [];

  const own = history.rounds.slice(history.rounds.length - strip.conditions.length);
  const rounds = own.map((round, at) => ({ ...round, condition: strip.conditions[at] }));
  return withStandings(rounds, strip.moves, strip.standing);
}

const hadTrouble = (node) => node.rounds.some(({ state }) => ["down", "doubtful", "absent"].includes(state));

/** Why a node that is back was not up. The first page's own list of outages is cut short, and can lack the node. */
function PastCause({ node }) {
  const latest = useResource(`v1/outages?node=${node.node}&limit=1`, { gapMs: 10_000 }).data?.outages[0];
  return html`<p class="muted">${latest?.until_ms >= node.rounds[0].time_ms && `For ${duration(latest.duration_ms)}, it ${latest.cause.text}`}</p>`;
}

function row(node) {
  const since = node.state_since_ms && `since ${time(node.state_since_ms)}`;
  const when = node.until_ms ? `until about ${time(node.until_ms)}` : since;
  return html`<li key=${node.node}>
    <div>
      <div class="node-title">${nodeLink(node)}${node.group && html`<small>${node.group}</small>`}${badge(node.state)}<small>${when}</small></div>
      ${node.state_cause ? html`<p>${capitalize(withLocalTimes(node.state_cause))}</p>` : hadTrouble(node) && html`<${PastCause} node=${node} />`}
    </div>
    <${StripPicture} rounds=${node.rounds} span=${node.span} />
  </li>`;
}

const tile = (node) => html`<li key=${node.node}>
  <div class="node-title" title=${node.state_cause}>${nodeLink(node)}${badge(node.state)}</div>
  <${StripPicture} rounds=${node.rounds} span=${node.span} />
</li>`;

/** `filter` is the state by which the screen Nodes finds all `total` nodes. */
function Rows({ verbs: [one, many], nodes, total = nodes.length, filter }) {
  if (total === 0) return null;

  return html`<div>
    <div class="card-head">
      <h2>${count(total, `node ${one}`, `nodes ${many}`)}</h2>
      ${total > nodes.length && html`<a href="#/nodes?state=${filter}">Show all ${number(total)}</a>`}
    </div>
    <ul class="node-rows">${nodes.map(row)}</ul>
  </div>`;
}

/** Sorts the answer of `/v1/page/nodes` into the sections of the page, and adds each node's rounds. */
function sectionsOf(nodes, history) {
  const limit = nodes.others ? Infinity : SHOWN_NODES;
  const span = history?.rounds.length;
  const withRounds = (list) => (list ?? []).slice(0, limit).map((node) => ({ ...node, span, rounds: roundsOf(node, history) }));
  const others = withRounds(nodes.others).sort((a, b) => compareTexts(nodeName(a), nodeName(b)));

  return {
    notUp: withRounds(nodes.not_up),
    idle: withRounds(nodes.idle),
    // A node stays near the top while its strip shows an outage.
    returned: others.filter(hadTrouble),
    steady: others.filter((node) => !hadTrouble(node)),
  };
}

function Key({ nodes, history }) {
  const rounds = history.data?.rounds ?? [];
  return html`<div class="card-head" aria-busy=${history.data || history.error ? undefined : true}>
    <${StripLegend} rounds=${nodes.flatMap((node) => node.rounds)} />
    ${rounds.length > 0 && html`<span class="legend">${time(rounds[0].time_ms)} to ${time(rounds.at(-1).time_ms)}</span>`}
  </div>`;
}

/**
 * Shows the troubled nodes, then the children, then the other nodes of a small network.
 *
 * `nodes` is the resource `/v1/page/nodes`. `isUnknown` means that the network has no recent results.
 */
export function NodeStrips({ nodes, isUnknown, children }) {
  const history = useResource("v1/page/rounds");
  const { notUp, idle, returned, steady } = sectionsOf(nodes.data ?? {}, history.data);
  const troubled = [...notUp, ...idle, ...returned];
  // Old data cannot show that all is well.
  const isOld = isUnknown || Boolean(nodes.error);
  const style = `card node-strips ${isOld ? "old" : ""}`;

  const troubledCard = (totals) => html`<section class=${style}>
    <${Rows} verbs=${["is not up", "are not up"]} nodes=${notUp} total=${totals.not_up_total} filter="not-up" />
    <${Rows} verbs=${["works but gets no traffic", "work but get no traffic"]} nodes=${idle} total=${totals.idle_total} filter="idle" />
    <${Rows} verbs=${["is back", "are back"]} nodes=${returned.filter((node) => node.state === "up")} />
    <${Rows} verbs=${["waits for a result", "wait for a result"]} nodes=${returned.filter((node) => node.state !== "up")} />
    <${Key} nodes=${troubled} history=${history} />
  </section>`;
  const steadyCard = html`<section class=${style}>
    <div class="card-head">
      <h2>${count(steady.length, troubled.length > 0 ? "other node" : "node")}${isOld && ", as last seen"}</h2>
      <${Key} nodes=${steady} history=${history} />
    </div>
    <ul class="node-tiles">${steady.map(tile)}</ul>
  </section>`;

  return html`
    <${Loaded} from=${nodes}>${(data) => troubled.length > 0 && troubledCard(data)}<//>
    ${!nodes.error && history.error?.code !== "unreachable" && html`<${Failure} error=${history.error} />`}
    ${children}
    ${steady.length > 0 && steadyCard}`;
}
