// Why a node has its standing, and what its owner can do.

import { html, useEffect, useRef } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { route, setQuery } from "../lib/router.js";
import { useStore } from "../lib/store.js";
import { Card, Loaded, code, withCode } from "./basics.js";
import { presenceMark } from "./strip.js";

const RECENT = { up: "up", down: "down", failed: "down", suspect: "doubtful", maintenance: "maintenance", out: "absent" };

const READS = ["explain", "show_objections"];

export const explain = (round) => setQuery({ round });

export const explainButton = (round, label = `Round ${round}`) =>
  html`<button class="link" onClick=${() => explain(round)}>${label}</button>`;

/** An explanation runs the ban policy, so it is read again only after a minute, or when the page shows another state. */
export function useExplanation(node, round) {
  const path = `v1/nodes/${node.node}/explain${round ? `?round=${round}` : ""}`;
  const {
    standing,
    strikes,
    reason,
    warning,
    expelled,
    retired,
    owner,
    objection,
    maintenance,
    payout_address: address,
  } = node;
  const state = [
    standing,
    strikes,
    reason,
    warning,
    expelled,
    retired,
    owner,
    objection?.status,
    maintenance?.status,
    address,
    node.state,
    node.outage?.round,
    node.cause?.kind,
    node.cause?.cure,
    node.state_cure,
    node.ban?.over,
    node.check?.outcome,
    // A claim changes this difference.
    node.points - node.earned,
  ];
  const latest = useResource(`${path} ${state}`, { load: () => get(path), gapMs: 60_000 });
  // The old text stays until the new one arrives, so that the page does not jump in every round.
  const shown = useRef({});
  if (latest.data || latest.error) shown.current = { ...latest, path };
  return shown.current.path === path ? shown.current : {};
}

export function Advice({ advice }) {
  // A link takes the place of a command that only reads.
  const steps = advice.map((step) =>
    (step.link || step.round) && READS.includes(step.action?.kind) ? { ...step, command: null, action: null } : step,
  );
  const item = ({ text, command, link, round }) => html`<li>
    <p>${withCode(text)} ${link?.startsWith("#/") && html`<a href=${link}>Show the ${link.split(/[/?]/)[1]}</a> `}${round && explainButton(round, `Explain round ${round}`)}</p>
    ${command && html`<p>${code(command)}</p>`}
  </li>`;
  const isLocal = steps.some(({ action }) => action?.machine === "member");
  const note = isLocal && html`<span class="muted">Run the commands in the node's folder</span>`;
  return (
    advice.length > 0 &&
    html`<${Card} title="What you can do" actions=${note}><ul class="advice">${steps.map(item)}</ul><//>`
  );
}

function Recent({ recent }) {
  const words = recent.slice(recent.findIndex((word) => word !== "out")).map((word) => RECENT[word] ?? "unknown");
  const counts = [...Map.groupBy(words, String)].map(([word, all]) => `${all.length} ${word}`);
  return html`<p>The ${words.length} rounds up to this one: ${counts.join(", ")}.</p>
    <div class="recent" aria-hidden="true">${words.map(presenceMark)}</div>`;
}

function Sections({ sections, recent, round, isOpen }) {
  const span = ({ kind, text, time_ms: ms }) =>
    kind === "time" ? time(ms) : kind === "code" ? code(text.replace(/^`|`$/g, "")) : text;
  const sentence = (spans) =>
    spans[0]?.kind === "recent" ? html`<${Recent} recent=${recent} />` : html`<p>${spans.map(span)}</p>`;
  const section = ({ kind, title, time_ms: ms, sentences }) => html`<div key=${kind} class="sentences">
    <h3>${title} ${ms && html`<span class="muted">${time(ms)}</span>`}</h3>${sentences.map(sentence)}
  </div>`;
  // The node's page has the uptime, the outages and the claims already.
  const summary = sections.filter(({ kind, evidence }) => !evidence && !["uptime", "outages", "claims"].includes(kind));
  return html`<div class="stack">
    <div class="columns">${summary.map(section)}</div>
    <details open=${isOpen}>
      <summary>Evidence of round ${round}</summary>
      <div class="columns">${sections.filter(({ evidence }) => evidence).map(section)}</div>
    </details>
  </div>`;
}

export function Explanation({ from, round }) {
  // A link to the evidence names a round.
  const [isLoaded, { query }] = [Boolean(from.data), useStore(route)];
  useEffect(() => void (round && isLoaded && document.getElementById("explanation").focus()), [isLoaded, query]);
  const reset = round && html`<button onClick=${() => setQuery({ round: "" })}>Explain the current standing</button>`;
  const asOf = from.data && html`<span class="muted">as of round ${from.data.now.round}</span>`;
  return html`<div id="explanation" class="stack" tabindex="-1">
    <div class="card-head">
      <h3>${round ? `Explanation of round ${round}` : "Current standing"}</h3><div class="actions">${asOf}${reset}</div>
    </div>
    <${Loaded} from=${from}>${(data) => html`<${Sections} key=${round} ...${data} isOpen=${Boolean(round)} />`}<//>
  </div>`;
}
