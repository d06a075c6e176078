// One node, as a super sees it: its state, the cause and the cure, its uptime and its pay. The rest is folded.

import { html, useEffect } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { capitalize, count, nodeName, number, percent, short, time } from "../lib/format.js";
import { addToMyNodes, canAddToMyNodes, isInMyNodes, myNodes } from "../lib/my-nodes.js";
import { useResource } from "../lib/resource.js";
import { useStore } from "../lib/store.js";
import { readmit } from "../parts/access-actions.js";
import {
  Card,
  ENDINGS,
  Loaded,
  Notice,
  Page,
  Stat,
  badge,
  code,
  conditionOf,
  labelLink,
  labelValues,
  listLink,
  standingOf,
  toneOf,
} from "../parts/basics.js";
import { checkNotice } from "../parts/checks.js";
import { NodeDays, nodeDays, useDays } from "../parts/days.js";
import { actionButton } from "../parts/dialog.js";
import { Advice, explainButton, useExplanation } from "../parts/explanation.js";
import { incidentNotice, maintenanceNotice } from "../parts/incident.js";
import { ban, expel, liftBan } from "../parts/node-actions.js";
import { Details, Folds } from "../parts/node-folds.js";

const OBSERVATIONS = {
  failed_check: "fails its check",
  no_answer: "is connected, but does not answer",
  not_seen: "is not seen by any super",
};
/** The causes of advice on how to get paid. */
const PAY_ADVICE = ["payout_address", "unclaimed", "verify"];
const CONDITION_HINTS = {
  doubtful: "The supers may be the cause, so this is doubtful, and gives no strike.",
  maintenance: "Its owner has declared maintenance.",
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

/** Says that a node does not serve, and since when, with or without blame. */
function outageOf(node, cause) {
  if (!(node.observation in OBSERVATIONS)) return null;
  const fact = node.list && node.observation === "not_seen" ? "is not checked at present" : OBSERVATIONS[node.observation];
  const since = node.last_served_ms ? `It was last up at ${time(node.last_served_ms)}.` : "It has never been up.";
  const excuse = CONDITION_HINTS[node.condition] ?? (node.excuse && "It gets no strike for now; the explanation of its latest rounds says why.");
  // The supers refuse a banned node, so its absence is no news.
  const isRefused = node.ban && !node.ban.over;
  const text = cause?.text ?? (!isRefused && fact);
  return { title: text && `${nodeName(node)} ${text}`, hint: [since, excuse].filter(Boolean).join(" ") };
}

function Notices({ node, cause, expulsion }) {
  if (node.expelled) {
    return html`<${Notice} tone="bad" title="An operator has expelled this node"
      quote=${expulsion} hint="Its earned points can still be claimed. An admin can take the expulsion back." />`;
  }
  if (node.retired)
    return html`<${Notice} tone="info" title="Its owner has retired this node" quote=${node.retirement?.reason} />`;
  if (node.list?.dropped) {
    return html`<${Notice} tone="info" title="This node is no longer on the list ${node.list.name}"
      hint="It is not checked. If it returns to the list, it keeps its history." />`;
  }
  const { standing, maintenance } = node;
  const back = node.ban?.over
    ? `The ban is over. The node returns on probation${node.list ? "" : " when it connects"}.`
    : node.earliest_return && `It can return at about ${time(node.earliest_return)}.`;
  const isGood = standing === "good";
  const left = node.probation_left ? `${count(node.probation_left, "round")} left.` : back;
  const outage = outageOf(node, cause);
  const title = outage?.title || (cause ? `${nodeName(node)} ${cause.text}` : capitalize(standing));
  const conditionTone = ["up", "out", "unobserved"].includes(node.condition) ? "warn" : toneOf(conditionOf(node));
  const hasTrouble = !isGood || cause || outage;
  const warning = node.warning && capitalize(node.warning);
  return html`
    ${
      hasTrouble &&
      html`<${Notice} tone=${isGood ? conditionTone : toneOf(standing)} title=${title} quote=${!isGood && node.reason}
      hint=${[outage?.hint, left, warning && `${warning}.`].filter(Boolean).join(" ")} />`
    }
    ${cause?.kind !== "failed_check" && checkNotice(node.checks, "Its service")}
    ${!hasTrouble && warning && html`<${Notice} tone="warn" title=${warning} />`}
    ${maintenanceNotice(maintenance)}`;
}

function State({ node }) {
  const standing = standingOf(node);
  if (ENDINGS.includes(standing)) return html`<${Stat} label="State" value=${badge(standing)} />`;
  const word = node.ban && !node.ban.over ? "banned" : conditionOf(node);
  const facts = [!["good", word].includes(standing) && standing, node.strikes > 0 && count(node.strikes, "strike")];
  const note = node.ban?.over ? "its ban has ended" : facts.filter(Boolean).join(", ");
  return html`<${Stat} label="State" value=${badge(word)} note=${note} />`;
}

const Uptime = ({ days: { days, total } = {} }) =>
  html`<${Stat} label="Uptime" value=${percent(total?.percent)} note=${total && `since ${nodeDays(days)[0].date}`} />`;

function Pay({ node }) {
  if (node.list && !node.owner) return html`<${Stat} label="Pay" value="none" note="until an owner claims this node" />`;
  const others = Object.entries({ "paid out": node.paid_out, "in its wallet": node.wallet }).filter(([, points]) => points);
  const note = others.map(([place, points]) => `${number(points)} ${place}`).join(", ");
  return html`<${Stat} label="Balance today" value=${number(node.earned)} note=${note ? `points; also ${note}` : "points"} />`;
}

function Member({ node, round, status }) {
  const days = useDays(node);
  const explanation = useExplanation(node, round);
  const { advice = [], last_incident: incident, now } = explanation.data ?? {};
  // The explanation is more exact about a silent node, and the node's own cause is fresher.
  const cause = node.cause?.kind === "silent" ? (explanation.data?.cause ?? node.cause) : node.cause;
  const needsAction =
    standingOf(node) !== "good" || node.observation in OBSERVATIONS || !node.queued || node.check?.outcome === "failed";
  // The changes of standing lead to earlier rounds, and pay can wait until the node works.
  const isShown = (step) => !step.round && !(needsAction && PAY_ADVICE.includes(step.cause));
  const adviceCard = html`<${Advice} advice=${advice.filter(isShown)} />`;
  return html`
    <${Notices} node=${node} cause=${cause} expulsion=${now?.expelled?.reason} />
    ${needsAction && adviceCard}
    <div class="stats"><${State} node=${node} /><${Uptime} days=${days.data} /><${Pay} node=${node} /></div>
    <${NodeDays} days=${days} />
    ${incidentNotice(node.standing, incident, incident && explainButton(incident.round, "Show why"))}
    ${!needsAction && adviceCard}
    <${Folds} node=${node} round=${round} explanation=${explanation} status=${status} />`;
}

/** What tells this node from others: its endpoint or its key, its list and its labels. */
function about(node) {
  const labels = Object.entries(node.labels ?? {}).flatMap(([key, text]) => labelValues(text).map((value) => labelLink(key, value)));
  const items = [
    code((node.list && node.endpoint) || short(node.node)),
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
    resource.error?.code === "unknown_node" && !/^[0-9a-f]{64}$/i.test(item)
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
  const resource = useResource(item, { load: (_, known) => get(`v1/nodes/${known?.node ?? item}`), gapMs: 500 });
  const node = resource.data;
  if (useSuccessor(node?.node ?? item, query, resource.error)) return null;
  if (!node) return html`<${NoNode} item=${item} resource=${resource} />`;
  const isMember = node.role === "follower";
  const standing = standingOf(node);
  const actions = isMember && [
    html`<${MyNodesButton} key="mine" node=${node} />`,
    ["banned", "suspended"].includes(standing) && actionButton(liftBan(node), "primary"),
    !["banned", ...ENDINGS].includes(standing) && actionButton(ban(node)),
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
