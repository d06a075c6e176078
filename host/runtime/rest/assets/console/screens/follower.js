// A follower's own screen: how it is doing, what it earned, and what is wrong.

import { html } from "../vendor/preact.js";
import { request } from "../lib/api.js";
import { readEvents } from "../lib/event-stream.js";
import { capitalize, duration, nodeName, number, policyName, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { hasLeft, notableStanding } from "../lib/states.js";
import { Card, Facts, Loaded, Notice, Page, Stat, badge, code, toneOf, withCode } from "../parts/basics.js";
import { Chart } from "../parts/chart.js";
import { CheckTable, checkNotice } from "../parts/checks.js";
import { StateStat, maintenanceNotice, standingReason, stateTitle } from "../parts/node-state.js";
import { LatestOutages } from "../parts/outages.js";
import { storageNotice } from "../parts/record-list.js";
import { Strip } from "../parts/strip.js";

const ROUNDS = 100;
const POINTS = [
  { label: "Unclaimed", color: "good", value: (round) => round.earned },
  { label: "Wallet", color: "plain", value: (round) => round.wallet },
];
const STANDING_TEXTS = {
  warned: ["Your node has been warned", "Check its connection and its load."],
  probation: ["Your node is on probation", "Keep it running to return to good standing."],
  suspended: ["Your node is suspended", "Keep it running, so that it can recover."],
  banned: ["Your node is banned", "Keep it running: it reconnects when the ban is over."],
};
const COMMANDS = {
  "Ask why": code("pingward explain --config node.toml"),
  "Find a fault": code("pingward doctor --config node.toml"),
  "Claim points": code("pingward claim --config node.toml --amount all"),
  "Plan a break": code("pingward maintenance declare --config node.toml --for 30m"),
  "Contest a ban": code("pingward object --config node.toml --reason TEXT"),
};
/** The codes of refusals that an invitation or an admission ends, and of those that exclude the key itself. */
const NOT_ADMITTED = ["not_invited", "unknown_invitation", "used_invitation"];
const KEY_REFUSED = ["expelled", "key_replaced"];

/** A link to a screen of the super; null unless a super has announced a web address. */
const superLink = ({ super_url: url }, screen, text) =>
  /^https?:\/\//.test(url) ? html`<a href="${url.replace(/\/$/, "")}/#/${screen}">${text}</a>` : null;

/** A follower has no history, but it stores its latest events. Rounds without an event are filled in as unknown. */
async function readRounds(path) {
  const reported = [];
  for await (const { data } of readEvents(await request(path))) if (data.round) reported.push(data);
  const byRound = new Map(reported.map((event) => [event.round, { ...event, state: event.state ?? "unknown" }]));
  const last = reported.at(-1)?.round ?? 0;
  const numbers = Array.from({ length: ROUNDS }, (_, at) => last - ROUNDS + 1 + at);
  return numbers.filter((round) => round >= reported[0]?.round).map((round) => byRound.get(round) ?? { round, state: "unknown" });
}

function admissionNotice({ node, refused }) {
  const isKeyRefused = KEY_REFUSED.includes(refused.code);
  return html`
    <${Notice} tone="bad" title=${isKeyRefused ? "Your node's key is refused" : "Your node is not admitted"}
      quote=${refused.detail} hint=${refused.hint} parts=${refused.hint_parts} />
    ${!isKeyRefused && html`<p>The command for the operator: ${code(`pingward nodes admit ${node}`)}</p>`}`;
}

function Problems({ status }) {
  const { state, standing, refused, clock_off_ms: offMs } = status;
  // The standing and the checks are from before the refusal, so their advice would mislead.
  if ([...NOT_ADMITTED, ...KEY_REFUSED].includes(refused?.code)) return admissionNotice(status);
  const isUnhealthy = status.health?.ok === false;
  const [standingTitle, usualAdvice = ""] = (!hasLeft(status) && STANDING_TEXTS[standing]) || [];
  // No super knows that the health command fails.
  const advice = isUnhealthy ? "Repair your service, and keep the node running." : (status.state_cure ?? usualAdvice);
  const isConnected = status.connected_to.length > 0;
  // A missing connection has its own notice, with the error.
  const showsState = state && state !== "up" && (isConnected || state !== "unknown");
  const [tone, title] = showsState ? [toneOf(state), stateTitle("Your node", status)] : [toneOf(standing), standingTitle];
  const back = status.earliest_return ? ` It can return at about ${time(status.earliest_return)}.` : "";
  const notices = [
    isUnhealthy &&
      html`<${Notice} tone="bad" title="Your node answers no pings, because its health command does not pass"
      quote=${status.health.why} hint=${"The node answers again as soon as `follower.health_command` succeeds."} />`,
    ...(status.health?.warnings ?? []).map(
      (warning) => html`<${Notice} tone="warn" title="Output of your health command does not reach the policies" hint=${warning} />`,
    ),
    checkNotice(status, "Your service"),
    title &&
      html`<${Notice} tone=${tone} title=${title} quote=${standingReason(status)} hint=${advice + back}>
      ${superLink(status, `nodes/${status.node}`, "Show why, and what to do")}
    <//>`,
    refused &&
      refused.code !== standing &&
      html`<${Notice} tone="bad" title="A super refuses your node" quote=${refused.detail} hint=${refused.hint} parts=${refused.hint_parts} />`,
    !isConnected &&
      !refused &&
      !(isUnhealthy && !status.failed) &&
      standing !== "banned" &&
      html`<${Notice} tone="bad" title="Your node is not connected to a super" quote=${status.failed}
      hint=${"Check the network, and `cluster.supers` in its config. The figures below may be old."} />`,
    status.warning && html`<${Notice} tone="warn" title=${capitalize(status.warning)} />`,
    offMs &&
      html`<${Notice} tone="warn" title="The clock differs from the super's by ${duration(Math.abs(offMs))}"
        hint="Synchronise it with NTP. If it is right, tell the operator." />`,
    storageNotice(status),
  ].filter(Boolean);
  if (notices.length > 0) return notices;
  return state
    ? html`<${Notice} tone="good" title="Your node is doing well" />`
    : html`<${Notice} tone="info" title="Your node is connected, and waits for its first round" />`;
}

function policyFact([slot, rules]) {
  const next = rules?.scheduled;
  const change = next && html`<p>${badge("scheduled")} ${policyName(next)} from round ${next.round}</p>`;
  // Most clusters have no check.
  const isShown = rules && (slot !== "check" || rules.active?.digest || next);
  return [`${capitalize(slot)} policy`, isShown ? html`${policyName(rules.active)}${change}` : null];
}

function Service({ status: { service, checks } }) {
  const facts = {
    Port: service?.port ?? html`none: set ${code("service.port")}`,
    Path: code(service?.path),
    Name: code(service?.name),
  };
  return html`<${Card} title="Your service"><${Facts} of=${facts} /><${CheckTable} checks=${checks} /><//>`;
}

export default function Follower({ status }) {
  const rounds = useResource(`v1/events?kinds=round&recent=${ROUNDS}&follow=false`, { load: readRounds, gapMs: 500 });
  const all = rounds.data ?? [];
  const facts = {
    "Connected to": status.connected_to.map((address) => address.split("@").at(-1)).join(", ") || "no super",
    "Console of the super": superLink(status, "", status.super_url),
    Cluster: code(status.cluster),
    ...Object.fromEntries(Object.entries(status.rules ?? {}).map(policyFact)),
    "Health command": status.health && badge(status.health.ok ? "passed" : "failed"),
    Version: status.version,
    "Running for": duration(status.uptime_ms),
  };
  const evidence = ({ round }, text) => superLink(status, `nodes/${status.node}?round=${round}`, text) ?? text;
  const links = [
    superLink(status, `nodes/${status.node}`, "Its page on the super"),
    superLink(status, `my-nodes?keys=${status.node}`, "Earnings by day and month"),
  ];
  return html`<${Page} title=${nodeName(status)} about=${code(status.node)} actions=${links}>
    <${Problems} status=${status} />
    <${Card} title="Latest rounds">
      <${Loaded} from=${rounds}>${() => html`<${Strip} rounds=${all} />`}<//>
      <p class="muted">Rounds without a connection are unknown here. The console of a super shows how they counted.</p>
    <//>
    ${maintenanceNotice(status.maintenance)}
    <div class="stats">
      <${StateStat} node=${status} notes=${[notableStanding(status), status.round > 0 && `after round ${status.round}`]} />
      <${Stat} label="Unclaimed points" value=${number(status.earned)} />
      <${Stat} label="Points in the wallet" value=${number(status.wallet)} />
    </div>
    <${LatestOutages} outages=${status.outages ?? []} evidence=${evidence} all=${superLink(status, `outages?node=${status.node}`, "All outages")} />
    ${status.checks && html`<${Service} status=${status} />`}
    <${Card} title="Points">
      <${Loaded} from=${rounds}>${() => html`<${Chart} rows=${all.filter((round) => round.time_ms)} lines=${POINTS} />`}<//>
    <//>
    <div class="columns">
      <${Card} title="Details"><${Facts} of=${facts} /><//>
      <${Card} title="What you can do">
        <${Facts} of=${COMMANDS} />
        <p class="muted">
          ${withCode("Run them in the node's folder. If the node has an owner key, only that key can claim: `--owner-key FILE`.")}
          ${!status.super_url && withCode(" No super has announced its web address, so add `--api URL`.")}
        </p>
      <//>
    </div>
  <//>`;
}
