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

export function Differences({ report, showNode = nodeName }) {
  const [limit, setLimit] = useState(FIRST_MEMBERS);
  if (report?.waits) return empty("The simulation waits until this super has compiled the policy.");
  if (!report?.rounds) return empty("No round has been compared yet.");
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
      ${worst(member, "candidate") || html`<p class="muted">${member.shadow_reason}</p>`}`,
  };
  const affected = report.members_otherwise ? count(report.members_otherwise, "node") : "no node";
  return html`
    <strong>In ${count(report.rounds, "round")}, this policy would have treated ${affected} differently.</strong>
    ${
      fault &&
      html`<${Notice} tone="bad" title="It failed in round ${fault.round}: ${fault.kind}" quote=${fault.message}
      hint=${report.returned && `It failed too often, so the comparison ends with round ${report.returned}.`} />`
    }
    ${report.late && html`<p class="muted">This super missed the first rounds of the simulation.</p>`}
    <${Table} rows=${members.slice(0, limit)} columns=${columns} />
    ${
      members.length > limit &&
      html`<button type="button" class="link" onClick=${() => setLimit(Infinity)}>
      Show ${count(members.length, "node")}
    </button>`
    }
    <${Table} rows=${Object.keys(SUMS).filter((sum) => report.active[sum] || report.shadow[sum])} columns=${sums} />`;
}
