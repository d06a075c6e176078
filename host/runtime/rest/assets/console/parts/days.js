// One bar for each day, for the network and for a node; and the node's badge. A young network has bars of rounds.

import { html, useState } from "../vendor/preact.js";
import { ROOT } from "../lib/api.js";
import { duration, nodeName, percent, time } from "../lib/format.js";
import { status } from "../lib/live.js";
import { useResource } from "../lib/resource.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Card, Facts, Loaded, code } from "./basics.js";

// The least shares for green and for yellow. A large network always has some nodes down.
const NETWORK_LIMITS = [90, 50];
const NODE_LIMITS = [99, 90];

/** A day's text names a pause of the supers from this length on, and its bar shows one above `LONG_PAUSE_MS`. */
const NAMED_PAUSE_MS = 600_000;
const LONG_PAUSE_MS = 3_600_000;
/** On its first day, a network has this number of bars for its latest rounds. */
const ROUND_BARS = 60;
/** The API reads no more rounds for a series. */
const MAX_ROUNDS = 10_000;

/** The weight of the rounds that an uptime counts. A round weighs its length. */
const countedOf = ({ up, down, doubtful, out }) => up + down + doubtful + out;

/** `parts` maps words to weights. Returns a phrase for each part that is not empty. */
function shares(parts, whole, phrase) {
  const share = (weight) => (10_000 * weight < whole ? "under 0.01 %" : percent((100 * weight) / whole));
  return Object.entries(parts).flatMap(([word, weight]) => (weight > 0 ? phrase(word, share(weight)) : []));
}

/** What an uptime leaves out; empty if that is nothing. */
function leftOut(weights) {
  const { maintenance, unobserved } = weights;
  const parts = { maintenance, "missing measurements": unobserved };
  const phrases = shares(parts, countedOf(weights) + maintenance + unobserved, (word, share) => `${word} (${share} of the time)`);
  return phrases.length > 0 ? `not counting ${phrases.join(" and ")}` : "";
}

/** What an uptime doubts or leaves out; empty if that is nothing. */
export function uptimeNote({ weights }) {
  const doubt = shares({ doubtful: weights.doubtful }, countedOf(weights), (word, share) => `${share} ${word}, counted as not up`);
  return [...doubt, leftOut(weights)].filter(Boolean).join("; ");
}

function describe({ date, weights, up_percent: share, longest_pause_ms: pauseMs }) {
  const { down, doubtful, out, maintenance } = weights;
  const counted = countedOf(weights);
  const others = shares({ down, doubtful, absent: out }, counted, (word, share) => `${share} ${word}`);
  const none = maintenance > 0 ? "maintenance" : "no data";
  const parts = [
    counted > 0 ? [`${percent(share)} up`, ...others].join(", ") : none,
    counted > 0 && leftOut(weights),
    pauseMs >= NAMED_PAUSE_MS && `the monitoring paused for ${duration(pauseMs)}`,
  ];
  return `${date}: ${parts.filter(Boolean).join("; ")}`;
}

/** The days from the first one that `hasBegun` accepts, and at least today. */
const since = (days, hasBegun) => days.slice(days.findIndex(hasBegun));
const networkDays = (days) => since(days, (day) => day.rounds > 0);
export const nodeDays = (days) =>
  since(days, ({ up, down, suspect, out, maintenance, unknown }) => up + down + suspect + out + maintenance + unknown > 0);

/** The colour of a day. Only rounds that were surely not up make it yellow or red. */
export function toneOfDay({ weights, longest_pause_ms: pauseMs }, [good, fair]) {
  const { up, down, doubtful, out, maintenance, unobserved } = weights;
  const failed = down + out;
  const counted = countedOf(weights);
  if (counted === 0) return maintenance > 0 ? "info" : "plain";
  const isBelow = (limit, part, whole) => 100 * part < limit * whole;
  if (isBelow(fair, counted - failed, counted)) return "bad";
  if (isBelow(good, up, counted)) return doubtful > failed ? "doubt" : "warn";
  if (pauseMs > LONG_PAUSE_MS || unobserved > counted) return "doubt";
  return isBelow(good, up, counted + maintenance) ? "info" : "good";
}

function Bars({ days, limits: [good, fair], unit = "Day", end = "today (UTC)" }) {
  const [selected, select] = useState(null);
  const last = days.length - 1;
  const text = describe(days[selected] ?? days[last]);
  // The height repeats the colour, for readers who cannot tell the colours apart.
  const bar = (tone, share, isSelected) =>
    html`<i class="day ${tone} ${isSelected ? "selected" : ""}" style=${{ "--share": `${share ?? 0}%` }}></i>`;
  function point({ clientX, currentTarget }) {
    const { left, width } = currentTarget.getBoundingClientRect();
    select(Math.max(0, Math.min(last, Math.floor(((clientX - left) / width) * days.length))));
  }
  const tones = days.map((day) => toneOfDay(day, [good, fair]));
  const key = [
    ["good", 100, `from ${good} %`],
    ["warn", fair, `from ${fair} %`],
    ["bad", 0, `below ${fair} %`],
    ["doubt", fair, "doubtful"],
    ["info", 100, "maintenance"],
    ["plain", null, "no data"],
  ].filter(([tone], at) => at < 3 || tones.includes(tone));
  // The slider is not visible. It serves keyboards and screen readers.
  return html`
    <div>
      <div class="days" onPointerMove=${point} onPointerDown=${point}
        onPointerLeave=${(event) => event.pointerType === "mouse" && select(null)}>
        ${days.map((day, at) => bar(tones[at], day.up_percent, at === selected))}
        <input type="range" aria-label=${unit} aria-valuetext=${text} max=${last} value=${selected ?? last}
          onInput=${(event) => select(Number(event.target.value))} />
      </div>
      <div class="legend days-axis"><span>${last > 0 && days[0].date}</span><span>${end}</span></div>
      <p class="days-text">${text}</p>
    </div>
    <div class="legend" aria-hidden="true">${key.map(([tone, share, label]) => html`<span>${bar(tone, share)}${label}</span>`)}</div>`;
}

export const useDays = (node) => useResource(node ? `v1/nodes/${node.node}/days` : "v1/days", { gapMs: 5_000 });

/** `trim` selects the days to show. A single day's text has the note on the total already. */
const Days = ({ resource, trim, limits }) => html`<${Loaded} from=${resource}>
  ${({ days, total }) => html`
    <${Bars} days=${trim(days)} limits=${limits} />
    ${total && uptimeNote(total) && trim(days).length > 1 && html`<p class="muted">All days: ${uptimeNote(total)}.</p>`}`}
<//>`;

/** A bucket of rounds in the form of a day. */
function asDay({ time_ms: ms, weights }) {
  const counted = countedOf(weights);
  return { date: time(ms), weights, up_percent: counted > 0 ? (100 * weights.up) / counted : null };
}

function RecentRounds({ rounds }) {
  // With a power of two, the borders of the bars rarely move.
  const step = Math.min(2 ** Math.ceil(Math.log2(Math.max(1, rounds / ROUND_BARS))), Math.floor(MAX_ROUNDS / ROUND_BARS));
  const series = useResource(`v1/rounds/series?step=${step}&limit=${ROUND_BARS}`, { gapMs: Math.min(step, 30) * 1_000 });
  return html`<${Loaded} from=${series}>
    ${({ buckets }) => buckets.length > 0 && html`<${Bars} days=${buckets.map(asDay)} limits=${NETWORK_LIMITS} unit="Time" end="now" />`}
  <//>`;
}

export function NetworkDays() {
  const resource = useDays();
  const { days, total } = resource.data ?? {};
  const uptime = total && html`<span><strong>${percent(total.percent)}</strong> since ${networkDays(days)[0].date}</span>`;
  const known = days ? networkDays(days) : [];
  const rounds = known.length === 1 && known[0].rounds;
  return html`<${Card} title="Uptime of the nodes" actions=${uptime}>
    ${rounds ? html`<${RecentRounds} rounds=${rounds} />` : html`<${Days} resource=${resource} trim=${networkDays} limits=${NETWORK_LIMITS} />`}
  <//>`;
}

export function NodeDays({ days }) {
  // One bar as wide as the page would say less than the strip of rounds above it.
  const known = days.data ? nodeDays(days.data.days) : [];
  if (known.length === 1 && !days.error) return html`<p class="first-day muted">${describe(known[0])}</p>`;

  return html`<${Card} title="Day by day"><${Days} resource=${days} trim=${nodeDays} limits=${NODE_LIMITS} /><//>`;
}

export function Embed({ node }) {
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
  return html`<div class="embed"><${Facts} of=${facts} /></div>`;
}
