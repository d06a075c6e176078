// One bar for each of the last 90 days, for the network and for a node; and the node's badge.

import { html, useState } from "../vendor/preact.js";
import { ROOT } from "../lib/api.js";
import { count, nodeName, number, percent } from "../lib/format.js";
import { status } from "../lib/live.js";
import { useResource } from "../lib/resource.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Card, Facts, Loaded, code } from "./basics.js";

// `limits` are the least shares for green and for yellow. A large network always has some nodes down.
const NETWORK = { limits: [90, 50], unit: "node round" };
const NODE = { limits: [99, 90], unit: "round" };

function describe({ date, up, down, out, unknown, up_percent: share }, unit) {
  if (share == null) return `${date}: no data`;
  const others = Object.entries({ down, "banned or left": out }).filter(([, rounds]) => rounds > 0);
  return [
    `${date}: up in ${percent(share)} of ${count(up + down + out, unit)}`,
    ...others.map(([word, rounds]) => `, ${word} in ${number(rounds)}`),
    unknown > 0 ? `; not counting ${number(unknown)} unknown` : "",
  ].join("");
}

function Bars({ days, limits: [good, fair], unit }) {
  const [selected, select] = useState(null);
  const last = days.length - 1;
  const text = describe(days[selected ?? last], unit);
  const toneOf = (share) => (share == null ? "plain" : share >= good ? "good" : share >= fair ? "warn" : "bad");
  // The height repeats the colour, for readers who cannot tell the colours apart.
  const bar = (share, isSelected) =>
    html`<i class="day ${toneOf(share)} ${isSelected ? "selected" : ""}" style=${{ "--share": `${share ?? 0}%` }}></i>`;
  function point({ clientX, currentTarget }) {
    const { left, width } = currentTarget.getBoundingClientRect();
    select(Math.max(0, Math.min(last, Math.floor(((clientX - left) / width) * days.length))));
  }
  const key = [
    [100, `from ${good} %`],
    [fair, `from ${fair} %`],
    [0, `below ${fair} %`],
    [null, "no data"],
  ];
  // The slider is not visible. It serves keyboards and screen readers.
  return html`
    <div>
      <div class="days" onPointerMove=${point} onPointerDown=${point}
        onPointerLeave=${(event) => event.pointerType === "mouse" && select(null)}>
        ${days.map((day, at) => bar(day.up_percent, at === selected))}
        <input type="range" aria-label="Day" aria-valuetext=${text} max=${last} value=${selected ?? last}
          onInput=${(event) => select(Number(event.target.value))} />
      </div>
      <div class="legend days-axis"><span>${days[0].date}</span><span>today (UTC)</span></div>
      <p class="days-text">${text}</p>
    </div>
    <div class="legend" aria-hidden="true">${key.map(([share, label]) => html`<span>${bar(share)}${label}</span>`)}</div>`;
}

export const useDays = (node) => useResource(node ? `v1/nodes/${node.node}/days` : "v1/days", { gapMs: 5_000 });

function Days({ resource, kind, children }) {
  const sum = resource.data?.total;
  const total = sum && html`<span>Up in <strong>${percent(sum.percent)}</strong> of ${count(sum.rounds, kind.unit)}, with bans</span>`;
  return html`<${Card} title="Last 90 days" actions=${total}>
    <${Loaded} from=${resource}>${(data) => html`<${Bars} days=${data.days} ...${kind} />`}<//>
    ${children}
  <//>`;
}

export const NetworkDays = () => html`<${Days} resource=${useDays()} kind=${NETWORK}>
  <p class="muted">A node round is one node in one round. <a href="#/nodes">Each node</a> has its own bars.</p>
<//>`;

function Embed({ node }) {
  const publicUrl = useStore(status).data?.public_url;
  if (!useStore(session)?.public) return html`<p>This network is private, so other sites cannot show its badges.</p>`;
  const [path, root] = [`v1/nodes/${node.node}/badge.svg`, publicUrl?.replace(/\/?$/, "/") ?? ROOT];
  const [image, page] = [path, `#/nodes/${node.node}`].map((end) => new URL(end, root).href);
  const alt = `Status of ${nodeName(node)}`;
  const facts = {
    Badge: html`<img src=${new URL(path, ROOT).href} alt=${alt} />`,
    Markdown: code(`[![${alt}](${image})](${page})`),
    HTML: code(`<a href="${page}"><img src="${image}" alt="${alt}"></a>`),
  };
  return html`<${Facts} of=${facts} />`;
}

export function NodeDays({ node, days }) {
  const [isOpen, setOpen] = useState(false);
  return html`<${Days} resource=${days} kind=${NODE}>
    <details class="embed" onToggle=${(event) => setOpen(event.target.open)}>
      <summary>Embed a badge</summary>${isOpen && html`<${Embed} node=${node} />`}
    </details>
  <//>`;
}
