// What waits for an operator, each with the command or button that helps.

import { html } from "../vendor/preact.js";
import { capitalize, count, nodeName, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { Card, Loaded, Notice } from "./basics.js";
import { actionButton } from "./dialog.js";
import { acceptLoss, confirmTime } from "./node-actions.js";
import { acceptMoves, rollBack } from "./policy-actions.js";

const CAUSES = {
  many_missing: "Many nodes went missing at once.",
  cut_off: "A super could not reach the others.",
  lag: "The supers were late: check their load.",
  leader_change: "The leader changed.",
  disagreement: "The supers disagree about many nodes: check their networks.",
  checks: "Nearly all checks of a super fail at once: test the check's config, and that super's clock and firewall.",
};

/** The dialogs that do the work of an action. An action about a slot needs its name. */
const ACTION_DIALOGS = {
  accept_policy: ({ slot }) => slot && acceptMoves(slot),
  accept_rounds: () => acceptLoss,
  roll_back_policy: ({ slot }) => slot && rollBack(slot),
};

/** The buttons for the actions in `hint_parts`; nothing if there are none. */
function hintButtons(parts) {
  const dialogs = (parts ?? []).map(({ action }) => ACTION_DIALOGS[action?.kind]?.(action.arguments)).filter(Boolean);
  return dialogs.length > 0 && dialogs.map((dialog) => actionButton(dialog));
}

/** The notices about the alerts of all supers that have a wanted code, and about the supers whose alerts are missing. */
export function alertNotices(status, isWanted) {
  const { alerts, omitted, unheard, own_view_only } = status.cluster_alerts;
  const isForgery = ({ code }) => code === "forged_command";
  // A dishonest super matters more than anything else on the page.
  const wanted = alerts.filter(({ code }) => isWanted(code)).toSorted((a, b) => isForgery(b) - isForgery(a));
  const notices = wanted.map(({ code, summary, hint, hint_parts: parts, supers }) => {
    const title = status.voters > 1 ? `On ${supers.join(", ")}: ${summary}` : capitalize(summary);
    return code === "time_jumped"
      ? html`<${Notice} key=${code} tone="warn" title=${title} hint=${hint} parts=${parts}>${actionButton(confirmTime)}<//>`
      : html`<${Notice} tone="bad" title=${title} hint=${hint} parts=${parts}>${hintButtons(parts)}<//>`;
  });

  if (omitted > 0)
    notices.push(html`<${Notice} key="omitted" tone="warn" title="${count(omitted, "further alert")} did not fit"
      hint=${"`pingward doctor` on a super lists all its own."} />`);
  if (unheard.length > 0)
    notices.push(html`<${Notice} key="unheard" tone="warn" hint="There is no word of ${unheard.join(", ")}."
      title=${own_view_only ? "This page shows only the view of this super" : "The alerts of some supers are missing"} />`);
  return notices;
}

export const heldNotice = (slot) => html`
  <${Notice} key="held/${slot}" tone="bad" title="The ${slot} policy wants to exclude more nodes than the guardrails allow"
    hint="Its moves are held. Accept them if the policy is right; otherwise roll it back.">
    ${actionButton(acceptMoves(slot))}${actionButton(rollBack(slot))}
  <//>`;

function objectionsNotice({ objections: [oldest], total }) {
  const title = `${count(total, "objection waits", "objections wait")} for an answer`;
  const hint =
    oldest && `${total > 1 ? "The oldest" : "It"} is from ${nodeName(oldest)}, made at ${time(oldest.time_ms)}.`;
  return (
    oldest &&
    html`<${Notice} key="objections" tone="warn" title=${title} hint=${hint}><a href="#/objections">Show the objections</a><//>`
  );
}

function Suspect({ rounds }) {
  const { causes = [], checks } = useResource("v1/rounds?limit=1").data?.rounds[0] ?? {};
  const failed =
    checks?.mode === "enforce" && checks.failed > 0 ? [`Checks failed for ${count(checks.failed, "node")}.`] : [];
  // Nodes that fail an enforced check count as missing too, although they answer.
  const shown = causes.filter((cause) => cause !== "many_missing" || !causes.includes("checks"));
  const hint = [...shown.map((cause) => CAUSES[cause] ?? cause), ...failed, "No node gets a strike meanwhile."].join(
    " ",
  );
  const title = rounds === 1 ? "The last round is suspect" : `The last ${rounds} rounds are suspect`;
  return html`<${Notice} tone="warn" title=${title} hint=${hint}>
    ${failed.length > 0 && html`<a href="#/nodes?sort=check">Show the reasons</a>`}
    ${causes.some((cause) => ["many_missing", "checks"].includes(cause)) && actionButton(acceptLoss)}
  <//>`;
}

const faultNotice = ([slot, { faults }]) =>
  faults.length > 0 &&
  html`
  <${Notice} key="faults/${slot}" tone="bad" title="The ${slot} policy failed ${count(faults.length, "time")} in the last 10 rounds"
    quote=${faults.at(-1).message}>
    <a href="#/policies/${slot}">Show the faults</a>${actionButton(rollBack(slot))}
  <//>`;

const limitNotice = (limit) => html`
  <${Notice} key=${limit} tone="bad" title="A lowered limit rejects the answers of a policy" hint=${`Raise \`${limit}\` again.`}>
    <a href="#/settings?q=policy_limits">Open the settings</a>
  <//>`;

const noNodeNotice = () => html`<${Notice} tone="info" title="No node has joined yet"
  hint="Add a list of servers with \`pingward nodes sync FILE\`, or invite a node with \`pingward token create follower\`." />`;

export function Attention({ status }) {
  const isSignedIn = useRole("auditor");
  const policies = useResource("v1/policies", { gapMs: 5_000 });
  const objections = useResource("v1/objections?open=true&sort=time&limit=1", { gapMs: 10_000 });
  const notices = [
    ...alertNotices(status, (code) => !["moves_held", "rounds_suspect"].includes(code)),
    ...status.held.map(heldNotice),
    ...status.refused_by.map(limitNotice),
    ...Object.entries(policies.data?.slots ?? {}).map(faultNotice),
    status.suspect_rounds > 0 && html`<${Suspect} key="suspect" rounds=${status.suspect_rounds} />`,
    objections.data && objectionsNotice(objections.data),
    status.members === 0 && noNodeNotice(),
  ].filter(Boolean);
  // An empty list is no good news about the network, so it has no colour, and visitors do not see it.
  const none = html`<${Loaded} from=${policies.data ? objections : policies}>
    ${() => html`<p class="muted">No alert or decision waits for an operator.</p>`}
  <//>`;
  return (notices.length > 0 || isSignedIn) && html`<${Card} title="For operators">${notices.length > 0 ? notices : none}<//>`;
}
