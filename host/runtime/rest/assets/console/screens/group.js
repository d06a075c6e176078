// The group of supers.

import { html } from "../vendor/preact.js";
import { NONE, bytes, capitalize, count, duration, nodeName, number, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { alertNotices } from "../parts/attention.js";
import { Card, Facts, Loaded, Notice, Page, Stat, badge, code, connection, nodeLink } from "../parts/basics.js";
import { openSignIn } from "../parts/dialog.js";
import { Table } from "../parts/table.js";

const GROUP_ALERTS = [
  "forged_command",
  "super_silent",
  "super_behind",
  "no_majority",
  "no_rounds",
  "state_diverged",
  "clock_off",
  "time_jumped",
];
const OPERATOR_COLUMNS = {
  // A new leader counts its whole log for a super that has not answered it yet.
  Lag: (row) => (row.lag == null || row.reachable === false ? NONE : count(row.lag, "entry", "entries")),
  Address: (row) => code(row.address),
};

const PURPOSES = { payout: "A payout period", statement: "A statement", audit: "An audit" };

function History({ history }) {
  const { since, warning } = history;
  const span = (ms, rounds) => ms != null && `${duration(ms)} (${count(rounds, "round")})`;
  const facts = {
    "Reaches back": span(history.duration_ms, history.rounds) + (history.complete ? ", to the first round" : ""),
    "Oldest round": since && `${number(since.round)}, at ${time(since.time_ms)}`,
    Limit: bytes(history.max_bytes),
    "The limit holds about": span(history.capacity_ms, history.capacity_rounds),
    ...Object.fromEntries(
      history.needs.map((need) => [`${PURPOSES[need.purpose]} needs`, span(need.duration_ms, need.rounds)]),
    ),
  };
  return html`<${Card} title="History of this super">
    ${warning && html`<${Notice} tone="warn" title=${capitalize(warning.summary)} hint=${warning.hint} parts=${warning.hint_parts} />`}
    <${Facts} of=${facts} />
  <//>`;
}

export default function Group({ status }) {
  const isOperator = useRole("auditor");
  const supers = useResource("v1/nodes?role=super&sort=name");
  const group = useResource(isOperator ? "v1/cluster/members" : null);
  const nodes = supers.data?.nodes ?? [];
  const nodeOf = (key) => nodes.find(({ node }) => node === key) ?? { node: key };
  const rows = group.data?.members.map((member) => ({ ...nodeOf(member.node), ...member })) ?? nodes;
  const versions = [...new Set(nodes.map((node) => node.software).filter(Boolean))];
  const majority = Math.floor(status.voters / 2) + 1;
  const answering = status.voters_answering;
  // A super that does not lead may not know whether the others answer.
  const isKnown = (row) => row.connected || row.reachable != null || answering != null;
  function forged(row) {
    const forgery = status.forgeries.find(({ node }) => node === row.node);
    return forgery && html`<span class="badge bad">${count(forgery.count, "forgery", "forgeries")}</span>`;
  }
  const columns = {
    Super: (row) => html`${nodeLink(row)} ${forged(row)}`,
    Key: (row) => code(short(row.node)),
    Role: (row) => badge(row.node === status.leader ? "leader" : (row.state ?? "member")),
    Connection: (row) =>
      html`${isKnown(row) ? connection(row.reachable ?? row.connected) : badge("unknown")} ${row.problem}`,
    Version: (row) => row.software ?? "not reported yet",
    ...(isOperator && OPERATOR_COLUMNS),
  };
  const own = {
    Key: code(status.node),
    Cluster: code(status.cluster),
    "Running for": duration(status.uptime_ms),
    "Connected nodes": number(status.connected),
    Storage: status.storage === "memory" ? "memory: no data survives a restart" : status.storage,
  };
  return html`<${Page} title="Supers">
    ${alertNotices(status, (name) => GROUP_ALERTS.includes(name))}
    ${
      versions.length > 1 &&
      html`<${Notice} tone="warn" title="The supers run different versions"
      hint="Finish the upgrade, one super at a time." />`
    }
    <div class="stats">
      <${Stat} label="Leader" value=${status.leader ? nodeName(nodeOf(status.leader)) : "none"} note="term ${status.term}" />
      <${Stat} label="Voters that answer" value="${number(answering)} of ${status.voters}" note="the majority is ${majority}" />
      <${Stat} label="Failures tolerated" value=${number(answering && Math.max(0, answering - majority))} note="before rounds stop" />
      <${Stat} label="Version" value=${versions.join(", ") || status.version} note="protocol ${status.protocol}" />
    </div>
    <${Card} title="Group" actions=${!isOperator && html`<button onClick=${openSignIn}>Sign in to see the lag</button>`}>
      <${Loaded} from=${isOperator ? group : supers}>
        ${() => html`<${Table} rows=${rows} columns=${columns} none="This super has not joined a group yet." />`}
      <//>
      ${isOperator && rows.some((row) => row.lag == null) && html`<p class="muted">Only the leader knows every lag.</p>`}
    <//>
    <${Card} title="This super"><${Facts} of=${own} /><//>
    ${status.history && html`<${History} history=${status.history} />`}
  <//>`;
}
