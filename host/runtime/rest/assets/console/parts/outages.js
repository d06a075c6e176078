// Outages: single ones for a node's page and the screen of outages, and groups for the first page.

import { html } from "../vendor/preact.js";
import { NONE, capitalize, count, duration, number, time } from "../lib/format.js";
import { Card, Loaded, badge, empty, nodeLink } from "./basics.js";
import { Table } from "./table.js";

const NEARLY_A_DAY_MS = 23 * 3_600_000;

const kindBadge = ({ maintenance, doubtful }) => (maintenance ? badge("maintenance") : doubtful && badge("doubtful"));
const presentCause = ({ present_cause: cause }) => cause && `; most recently, it ${cause.text}`;
const timeText = (ms) => new Date(ms).toISOString();

function length({ duration_ms: ms, until_ms: untilMs, count: times }) {
  const text = times > 1 ? `${duration(ms)} in ${number(times)} outages` : duration(ms);
  return untilMs === null ? html`<strong class="problem">${text} so far</strong>` : text;
}

/** A phone shows no headings, so two times need a word between them. */
const untilCell = ({ until_ms: ms }) => (ms == null ? NONE : html`<span class="until">${time(ms)}</span>`);

/** `evidence(outage, text)` returns a link to the explanation of the outage's first round. */
export const outageColumns = (evidence) => ({
  From: (outage) => evidence(outage, time(outage.from_ms)),
  Until: untilCell,
  Length: length,
  Cause: (outage) => html`${capitalize(outage.cause.text)}${outage.never_served && " (never up before)"}${presentCause(outage)} ${kindBadge(outage)}`,
});

/** The outages of one node. `all` is the link to the older ones. */
export const LatestOutages = ({ outages, evidence, all }) =>
  outages.length > 0 &&
  html`<${Card} title="Latest outages" actions=${all}>
    <div class="outages"><${Table} rows=${outages} columns=${outageColumns(evidence)} /></div>
  <//>`;

function groupNodes({ nodes, outages, from_ms: fromMs, until_ms: untilMs }) {
  if (nodes <= 2) return outages.map((outage, at) => [at > 0 && " and ", nodeLink(outage)]);
  const period = new URLSearchParams({ from: timeText(fromMs), ...(untilMs && { to: timeText(untilMs) }) });
  return html`<a href="#/outages?${period}">${count(nodes, "node")}</a>`;
}

function groupLength({ nodes, lasting, outages, from_ms: fromMs, until_ms: untilMs }) {
  if (nodes === 1) return length(outages[0]);
  if (untilMs !== null) return duration(untilMs - fromMs);
  return html`<strong class="problem">${lasting < nodes ? `ongoing for ${count(lasting, "node")}` : "ongoing"}</strong>`;
}

function groupCause(group) {
  const { causes } = group;
  const texts = causes.map((cause) => (causes.length > 1 ? `${number(cause.count)} × ${cause.text}` : capitalize(cause.text)));
  if (group.other_causes > 0) texts.push(`${number(group.other_causes)} × other causes`);
  return html`${texts.join("; ")} ${kindBadge(group)}`;
}

const GROUP_COLUMNS = { From: (group) => time(group.from_ms), Until: untilCell, Nodes: groupNodes, Length: groupLength, Cause: groupCause };

/** One line for all outages that began together. `recent` is the resource `/v1/page/outages`. */
export function RecentOutages({ recent, nowMs }) {
  function content({ groups, groups_total: total, since_ms: sinceMs }) {
    if (total === 0) return empty("No outage began or ended in this time.");
    const others = count(total - groups.length, "smaller one");
    return html`<div class="outages"><${Table} rows=${groups} columns=${GROUP_COLUMNS} /></div>
      ${total > groups.length && html`<p><a href="#/outages?from=${timeText(sinceMs)}">And ${others}</a></p>`}`;
  }
  // After very many outages, the answer covers less than a day.
  const isShortened = nowMs - recent.data?.since_ms < NEARLY_A_DAY_MS;
  const title = isShortened ? `Outages since ${time(recent.data.since_ms)}` : "Outages in the last 24 hours";
  return html`<${Card} title=${title} actions=${html`<a href="#/outages">All outages</a>`}>
    <${Loaded} from=${recent}>${content}<//>
  <//>`;
}
