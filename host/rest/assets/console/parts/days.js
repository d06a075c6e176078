// One bar for each of the last 90 days, for the network and for a node; and the node's badge.

import { html, useState } from "../vendor/preact.js";
import { ROOT } from "../lib/api.js";
import { count, duration, nodeName, number, percent } from "../lib/format.js";
import { status } from "../lib/live.js";
import { useResource } from "../lib/resource.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Card, Facts, Loaded, code } from "./basics.js";

// `limits` are the least shares for green and for yellow. A large network always has some nodes down.
const NETWORK = { limits: [90, 50], unit: "node round" };
const NODE = { limits: [99, 90], unit: "round" };

/** A day's text names a pause of the supers from this length on, and its bar shows one above `LONG_PAUSE_MS`. */
const NAMED_PAUSE_MS = 600_000;
const LONG_PAUSE_MS = 3_600_000;

const list = (counts, phrase) =>
  Object.entries(counts).flatMap(([word, rounds]) => (rounds > 0 ? phrase(word, number(rounds)) : []));
const leftOut = ({ maintenance, unknown }) =>
  list({ "in maintenance": maintenance, "without a result": unknown }, (word, rounds) => `${rounds} ${word}`).join(" and ");

/** The rounds that an uptime doubts or leaves out; empty if there are none. */
export function uptimeNote(total, unit = NODE.unit) {
  const doubt = total.suspect > 0 && `${count(total.suspect, `doubtful ${unit}`)} counted as not up`;
  return [doubt, leftOut(total) && `not counting ${leftOut(total)}`].filter(Boolean).join("; ");
}

function describe(day, unit) {
  const { date, up, down, suspect, out, up_percent: share, longest_pause_ms: pauseMs } = day;
  const others = list({ down, doubtful: suspect, "banned or left": out }, (word, rounds) => `${word} in ${rounds}`);
  const parts = [
    share != null && [`up in ${percent(share)} of ${count(up + down + suspect + out, unit)}`, ...others].join(", "),
    leftOut(day) && (share == null ? `only ${unit}s that do not count: ${leftOut(day)}` : `not counting ${leftOut(day)}`),
    pauseMs >= NAMED_PAUSE_MS && `the supers settled no round for ${duration(pauseMs)}`,
  ];
  const none = unit === NETWORK.unit && day.rounds > 0 ? "no node had served within a day" : "no data";
  return `${date}: ${parts.filter(Boolean).join("; ") || none}`;
}

/** The colour of a day. Only rounds that were surely not up make it yellow or red. */
function toneOfDay({ up, down, suspect, out, maintenance, unknown, longest_pause_ms: pauseMs }, [good, fair]) {
  const failed = down + out;
  const counted = up + failed + suspect;
  if (counted === 0) return maintenance > 0 ? "info" : "plain";
  const isBelow = (limit, part, whole) => 100 * part < limit * whole;
  if (isBelow(fair, counted - failed, counted)) return "bad";
  if (isBelow(good, up, counted)) return suspect > failed ? "doubt" : "warn";
  if (pauseMs > LONG_PAUSE_MS || unknown > counted) return "doubt";
  return isBelow(good, up, counted + maintenance) ? "info" : "good";
}

function Bars({ days, limits: [good, fair], unit }) {
  const [selected, select] = useState(null);
  const last = days.length - 1;
  const text = describe(days[selected ?? last], unit);
  // The height repeats the colour, for readers who cannot tell the colours apart.
  const bar = (tone, share, isSelected) =>
    html`<i class="day ${tone} ${isSelected ? "selected" : ""}" style=${{ "--share": `${share ?? 0}%` }}></i>`;
  function point({ clientX, currentTarget }) {
    const { left, width } = currentTarget.getBoundingClientRect();
    select(Math.max(0, Math.min(last, Math.floor(((clientX - left) / width) * days.length))));
  }
  const key = [
    ["good", 100, `from ${good} %`],
    ["warn", fair, `from ${fair} %`],
    ["bad", 0, `below ${fair} %`],
    ["doubt", fair, "doubtful"],
    ["info", 100, "maintenance"],
    ["plain", null, "no data"],
  ];
  // The slider is not visible. It serves keyboards and screen readers.
  return html`
    <div>
      <div class="days" onPointerMove=${point} onPointerDown=${point}
        onPointerLeave=${(event) => event.pointerType === "mouse" && select(null)}>
        ${days.map((day, at) => bar(toneOfDay(day, [good, fair]), day.up_percent, at === selected))}
        <input type="range" aria-label="Day" aria-valuetext=${text} max=${last} value=${selected ?? last}
          onInput=${(event) => select(Number(event.target.value))} />
      </div>
      <div class="legend days-axis"><span>${days[0].date}</span><span>today (UTC)</span></div>
      <p class="days-text">${text}</p>
    </div>
    <div class="legend" aria-hidden="true">${key.map(([tone, share, label]) => html`<span>${bar(tone, share)}${label}</span>`)}</div>`;
}

export const useDays = (node) => useResource(node ? `v1/nodes/${node.node}/days` : "v1/days", { gapMs: 5_000 });

function Days({ resource, kind, children }) {
  const sum = resource.data?.total;
  const note = sum && uptimeNote(sum, kind.unit);
  const total = sum && html`<span>Uptime <strong>${percent(sum.percent)}</strong> of ${count(sum.rounds, kind.unit)}
    ${note && html` <span class="muted">(${note})</span>`}</span>`;
  return html`<${Card} title="Last 90 days" actions=${total}>
    <${Loaded} from=${resource}>${(data) => html`<${Bars} days=${data.days} ...${kind} />`}<//>
    ${children}
  <//>`;
}

export const NetworkDays = () => html`<${Days} resource=${useDays()} kind=${NETWORK}>
  <p class="muted">A node round is one node in one round, if the node has served within a day. A round is doubtful if the supers may have missed the answer. <a href="#/nodes">Each node</a> has its own bars.</p>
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
