// One node, as a super sees it: its latest rounds, the cause and the cure, its uptime, its outages and its pay. The rest is folded.

import { html, useEffect } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { capitalize, count, nodeName, number, percent, short, time, withLocalTimes } from "../lib/format.js";
import { labelValues } from "../lib/labels.js";
import { addToMyNodes, canAddToMyNodes, isInMyNodes, myNodes } from "../lib/my-nodes.js";
import { useResource } from "../lib/resource.js";
import { hasLeft, notableStanding, standingOf } from "../lib/states.js";
import { useStore } from "../lib/store.js";
import { readmit } from "../parts/access-actions.js";
import { Card, Loaded, Notice, Page, Stat, code, labelLink, listLink, toneOf, urlLink } from "../parts/basics.js";
import { checkNotice } from "../parts/checks.js";
import { NodeDays, nodeDays, useDays } from "../parts/days.js";
import { actionButton } from "../parts/dialog.js";
import { Advice, explainButton, useExplanation } from "../parts/explanation.js";
import { MaintenanceWindows, declareMaintenance } from "../parts/maintenance-actions.js";
import { ban, expel, liftBan } from "../parts/node-actions.js";
import { Details, Folds, hasAccount } from "../parts/node-folds.js";
import { LatestRounds, useRounds } from "../parts/node-rounds.js";
import { StateStat, returnHint, standingReason, stateTitle } from "../parts/node-state.js";
import { LatestOutages } from "../parts/outages.js";
import { Readings } from "../parts/readings.js";
import { ResponseTimes } from "../parts/response-times.js";
import { Table } from "../parts/table.js";

/** The causes of advice on how to get paid. */
const PAY_ADVICE = ["payout_address", "unclaimed", "verify"];
const STATE_HINTS = {
  doubtful: "The supers, or something that many nodes share, may be the cause. So this is doubtful, and gives no strike.",
  expelled: "Its earned points can still be claimed. An admin can take the expulsion back.",
  dropped: "It is not checked. If it returns to the list, it keeps its history.",
};

function KeyNotices({ node, replaced }) {
  const former = node.former_keys.find(({ key }) => replaced && key.startsWith(replaced));
  return html`
    ${
      former &&
      html`<${Notice} tone="info" title="The key ${short(former.key)} was replaced at ${time(former.replaced_ms)}"
      hint="This is the same node, with its current key." />`
    }
    ${
      node.next_key &&
      html`<${Notice} tone="info" title="The key ${short(node.next_key)} replaces this node's key at the next settlement"
      hint="The node keeps its standing and its points, and must then connect with the new key." />`
    }`;
}

function Notices({ node }) {
  const { state, standing } = node;
  const title = stateTitle(nodeName(node), node);
  if (hasLeft(node)) {
    return html`<${Notice} tone=${toneOf(state)} title=${title} hint=${STATE_HINTS[state]} />`;
  }
  const hints = [
    node.outage?.never_served && "It has never been up.",
    STATE_HINTS[state],
    node.probation_left ? `${count(node.probation_left, "round")} of probation left.` : returnHint(node),
  ];
  const details = { quote: standingReason(node), hint: hints.filter(Boolean).join(" ") };
  function mainNotice() {
    if (state !== "up") return html`<${Notice} tone=${toneOf(state)} title=${title} ...${details} />`;
    if (standing !== "good") return html`<${Notice} tone=${toneOf(standing)} title=${capitalize(standing)} ...${details} />`;
    return null;
  }
  // A detail of the cause gets no banner of its own, so that the cure stays near the top.
  const warnings = node.warnings.map(({ text, detail }) => {
    const sentence = capitalize(withLocalTimes(text));
    return detail && state !== "up" ? html`<p>${sentence}.</p>` : html`<${Notice} tone="warn" title=${sentence} />`;
  });
  const namesFailure = node.warnings.some(({ cause }) => cause === "last_failure");
  return html`${mainNotice()}${warnings}${!namesFailure && checkNotice(node, "Its service")}`;
}

function standingNotes(node) {
  if (hasLeft(node)) return [];
  if (node.ban?.over) return ["its ban has ended"];
  return [notableStanding(node), node.strikes > 0 && count(node.strikes, "strike")];
}

const Uptime = ({ days: { days, total } = {} }) =>
  html`<${Stat} label="Uptime" value=${percent(total?.percent)} note=${total && `since ${nodeDays(days)[0].date}`} />`;

function Pay({ node }) {
  const others = Object.entries({ "paid out": node.paid_out, "in its wallet": node.wallet }).filter(([, points]) => points);
  const note = others.map(([place, points]) => `${number(points)} ${place}`).join(", ");
  return html`<${Stat} label="Unclaimed points" value=${number(node.earned)} note=${note && `also ${note}`} />`;
}

const CLAIM_COLUMNS = {
  Time: (entry) => time(entry.time_ms),
  What: (entry) => html`${capitalize(entry.kind)}${entry.reason && html`: <q>${entry.reason}</q>`}`,
  Points: (entry) => number(entry.points),
};

function Claims({ claimed, penalties, latest }) {
  const totals = html`<span class="muted">In all: ${number(claimed)} claimed, ${number(penalties)} lost to penalties</span>`;
  return (
    claimed + penalties > 0 &&
    html`<${Card} title="Claims and penalties" actions=${totals}><${Table} rows=${latest} columns=${CLAIM_COLUMNS} numbers=${["Points"]} /><//>`
  );
}

function Member({ node, round, status }) {
  const days = useDays(node);
  const rounds = useRounds(node);
  const explanation = useExplanation(node, round);
  const { advice = [], outages = [], claims, now } = explanation.data ?? {};
  const needsAction = node.state !== "up" || node.standing !== "good";
  // The explanation is read rarely, so the length of a lasting outage comes from the node.
  const freshOutages = outages.map((outage) => (outage.round === node.outage?.round ? node.outage : outage));
  const hasPoints = Boolean(node.earned || node.paid_out || node.wallet);
  // The changes of standing lead to earlier rounds, and pay can wait until the node works.
  const isShown = (step) => !step.round && !(needsAction && PAY_ADVICE.includes(step.cause));
  const adviceCard = html`<${Advice} advice=${advice.filter(isShown)} />`;
  return html`
    <${LatestRounds} rounds=${rounds} selected=${round} />
    <${Notices} node=${node} />
    ${needsAction && adviceCard}
    ${!hasLeft(node) && html`<${MaintenanceWindows} node=${node} />`}
    <div class="stats">
      <${StateStat} node=${node} notes=${standingNotes(node)} />
      <${Uptime} days=${days.data} />
      ${(hasPoints || (now?.pays && hasAccount(node))) && html`<${Pay} node=${node} />`}
    </div>
    <${NodeDays} days=${days} />
    <${Readings} node=${node} rounds=${rounds.data} />
    <${ResponseTimes} rounds=${rounds.data} />
    <${LatestOutages} outages=${freshOutages} evidence=${({ round }, text) => explainButton(round, text)}
      all=${html`<a href="#/outages?node=${node.node}">All outages</a>`} />
    ${claims && html`<${Claims} ...${claims} />`}
    ${!needsAction && adviceCard}
    <${Folds} node=${node} round=${round} rounds=${rounds} explanation=${explanation} status=${status} />`;
}

/** What tells this node from others: its URL, its key, its list and its labels. */
function about(node) {
  const labels = Object.entries(node.labels ?? {}).flatMap(([key, text]) => labelValues(text).map((value) => labelLink(key, value)));
  const items = [
    node.url && html`<span>${urlLink(node.url)}</span>`,
    !node.list && code(short(node.node)),
    node.list && html`<span>on the list ${listLink(node.list.name)}</span>`,
    ...labels,
  ];
  return html`<span class="inline-list">${items}</span>`;
}

/** Leads from a replaced key to its successor. The new address names the old key, so that the page can say what happened. */
function useSuccessor(item, query, error) {
  const successor = error?.code === "key_replaced" && error.successor;
  useEffect(() => {
    if (successor) location.replace(`#/nodes/${successor}?${new URLSearchParams({ replaced: item, ...query })}`);
  }, [successor]);
  return successor;
}

function NoNode({ item, resource }) {
  const candidates = resource.error?.candidates;
  const link = (key) => html`<p><a class="mono" href="#/nodes/${key}">${key}</a></p>`;
  const problem =
    ["unknown_node", "bad_path"].includes(resource.error?.code) && !/^[0-9a-f]{64}$/i.test(item)
      ? html`<${Notice} tone="warn" title="No node has the name or the key ${item}" />`
      : html`<${Loaded} from=${resource} />`;
  return html`<${Page} title="Node">
    ${candidates ? html`<${Card} title="Several nodes match ${item}">${candidates.map(link)}<//>` : problem}
    <a href="#/nodes">Show all nodes</a>
  <//>`;
}

function MyNodesButton({ node }) {
  useStore(myNodes);
  if (isInMyNodes(node)) return html`<a href="#/my-nodes">In my nodes</a>`;
  function onClick() {
    addToMyNodes(node);
    location.hash = "#/my-nodes";
  }
  return canAddToMyNodes() && html`<button onClick=${onClick}>Add to my nodes</button>`;
}

export default function Node({ status, item, query }) {
  // A name is looked up once: another node can take it at any time.
  const resource = useResource(item, { load: (_, known) => get(`v1/nodes/${known?.node ?? item.toLowerCase()}`), gapMs: 500 });
  const node = resource.data;
  if (useSuccessor(node?.node ?? item, query, resource.error)) return null;
  if (!node) return html`<${NoNode} item=${item} resource=${resource} />`;
  const isMember = node.role === "follower";
  const actions = isMember && [
    html`<${MyNodesButton} key="mine" node=${node} />`,
    !hasLeft(node) && ["banned", "suspended"].includes(node.standing) && actionButton(liftBan(node), "primary"),
    !hasLeft(node) && actionButton(declareMaintenance(node)),
    !hasLeft(node) && standingOf(node) !== "banned" && actionButton(ban(node)),
    actionButton(node.expelled ? readmit(node.node) : expel(node)),
  ];
  const round = Number(query.round) || null;
  return html`<${Page} title=${nodeName(node)} about=${about(node)} actions=${actions}>
    <${KeyNotices} node=${node} replaced=${query.replaced} />
    <${Loaded} from=${resource}>
      ${() =>
        isMember
          ? html`<${Member} node=${node} round=${round} status=${status} />`
          : html`<${Card} title="Details"><${Details} node=${node} /><//>`}
    <//>
  <//>`;
}
