// How the decisions of a shadow or a dry run differ from the real ones.

import { html, useState } from "../vendor/preact.js";
import { count, nodeName, number } from "../lib/format.js";
import { Notice, badge, empty } from "./basics.js";
import { Table } from "./table.js";

const FIRST_MEMBERS = 10;
const SUMS = {
  points: "Points",
  warned: "Warnings",
  suspended: "Suspensions",
  banned: "Bans",
  held: "Held moves",
  faults: "Faults",
};

// The worst standing that differed, on the side that had it.
function worst({ worst }, side) {
  if (worst?.side !== side) return null;
  return html`<p class="muted">Was ${worst.standing} in round ${worst.round}${worst.reason && `: ${worst.reason}`}</p>`;
}

// Nobody pings a banned node, so a milder policy has nothing to judge and to pay.
function unknown({ unseen_rounds }) {
  if (!unseen_rounds) return null;
  return html`<p class="muted">Unknown in ${count(unseen_rounds, "round")}: the node was banned, and so not pinged.</p>`;
}

const stopNotice = (stopped) =>
  stopped &&
  html`<${Notice} tone="warn" title="The comparison ends with round ${stopped.round}" hint=${stopped.message} />`;

export function Differences({ report, showNode = nodeName }) {
  const [limit, setLimit] = useState(FIRST_MEMBERS);
  if (report?.waits) {
    return empty(`The simulation waits after round ${report.round} until this super has compiled the policy.`);
  }
  if (!report?.rounds) return stopNotice(report?.stopped) || empty("No round has been compared yet.");
  const { members, fault } = report;
  const sums = {
    Total: (sum) => SUMS[sum],
    Real: (sum) => number(report.active[sum]),
    "With this policy": (sum) => number(report.shadow[sum]),
  };
  const columns = {
    Node: showNode,
    Real: (member) => html`${badge(member.standing)} ${count(member.points, "point")} ${worst(member, "baseline")}`,
    "With this policy": (member) => html`${badge(member.shadow_standing)} ${count(member.shadow_points, "point")}
      ${unknown(member)}
      ${worst(member, "candidate") || html`<p class="muted">${member.shadow_reason}</p>`}`,
  };
  const affected = report.members_otherwise ? count(report.members_otherwise, "node") : "no node";
  return html`
    <strong>In ${count(report.rounds, "round")}, this policy would have treated ${affected} differently.</strong>
    ${stopNotice(report.stopped)}
    ${fault && html`<${Notice} tone="bad" title="It failed in round ${fault.round}: ${fault.kind}" quote=${fault.message} />`}
    ${report.late && html`<p class="muted">This super missed the first rounds of the simulation.</p>`}
    <${Table} rows=${members.slice(0, limit)} columns=${columns} />
    ${
      members.length > limit &&
      html`<button type="button" class="link" onClick=${() => setLimit(Infinity)}>
      Show ${count(members.length, "node")}
    </button>`
    }
    <${Table} rows=${Object.keys(SUMS).filter((sum) => report.active[sum] || report.shadow[sum])} columns=${sums} />
    ${
      members.some((member) => member.unseen_rounds) &&
      html`<p class="muted">Banned nodes were not pinged, so this policy might give more points and bans than these totals.</p>`
    }`;
}
