// The policies of one slot: what they decided, what decides, what comes next, and what it costs.

import { html } from "../vendor/preact.js";
import { capitalize, compact, count, nodeName, policyName, short, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { approvalFacts, isApproved } from "../parts/approvals.js";
import { heldNotice } from "../parts/attention.js";
import { Card, Facts, Loaded, Page, badge, code, empty, nodeLink, withCode } from "../parts/basics.js";
import { ChangedValues } from "../parts/changed-values.js";
import { Chart, meanLine } from "../parts/chart.js";
import { CheckSteps } from "../parts/check-steps.js";
import { DecisionsOverTime, Refusals } from "../parts/decisions.js";
import { actionButton } from "../parts/dialog.js";
import { Differences } from "../parts/differences.js";
import { activate, decidesRounds, rollBack, shadow, slotOf, stage } from "../parts/policy-actions.js";
import { ConfigKeys, Reasons } from "../parts/policy-config.js";
import { Table } from "../parts/table.js";

const SLOTS = ["ban", "reward", "signing", "check"];
/** What too few approvals mean for a policy that is no candidate. */
const UNAPPROVED = {
  active: "It stays active, but once it is replaced, no rollback can return to it.",
  scheduled: "Without more approvals, the switch is cancelled when it is due.",
  previous: "The cluster cannot return to it yet.",
};
const FAULT_COLUMNS = { Round: (fault) => fault.round, Kind: (fault) => fault.kind, Message: (fault) => fault.message };
const FAILURE_COLUMNS = {
  Policy: (failure) => html`${failure.name} ${code(short(failure.digest))}`,
  When: (failure) => `${time(failure.time_ms)}, round ${failure.round}`,
  Why: (failure) => [failure.kind, failure.message].filter(Boolean).join(": "),
  Result: ({ replaced, faulty_rounds: rounds }) => {
    if (replaced) return "replaced automatically";
    return rounds ? `stays active; ${count(rounds.count, "round")} from round ${rounds.first} on decided nothing` : "not replaced";
  },
};

const readiness = (replicas) =>
  replicas.length > 0 &&
  html`<div class="inline-list">
  ${replicas.map((replica) => html`<span>${nodeName(replica)} ${badge(replica.state)} ${replica.why}</span>`)}
</div>`;

function Policy({ slot, policy, state, note, actions, children }) {
  const title = html`${badge(state)} ${policy ? (policy.name ?? "Unnamed") : "No policy"} ${policy?.version}`;
  const facts = policy && {
    Digest: code(short(policy.digest)),
    Transport: policy.transport?.toUpperCase(),
    [state === "previous" ? "A return changes" : "It changes"]:
      policy.diff.length > 0 && html`<${ChangedValues} diff=${policy.diff} isBrief />`,
    Supers: readiness(policy.replicas),
    Validators: readiness(policy.validators),
    Approvals:
      state === "active" && html`<span class="muted">${withCode("none required; see `pingward policy approvers`")}</span>`,
    ...approvalFacts(slot, policy, UNAPPROVED[state]),
  };
  const { summary, keys, reasons } = policy?.about ?? {};
  const config =
    policy &&
    html`${summary && html`<p>${summary}</p>`}<${ConfigKeys} keys=${keys} /><${Reasons} reasons=${reasons} />`;
  return html`<${Card} title=${title} actions=${actions}>
    ${note && html`<p>${note}</p>`}
    ${policy ? html`${state === "active" && config}<${Facts} of=${facts} />` : empty("The slot is neutral: it decides nothing.")}
    ${policy && state !== "active" && html`<details><summary>Its config</summary><div class="stack">${config}</div></details>`}
    ${children}
  <//>`;
}

const ShadowReport = ({ slot }) => html`<${Loaded} from=${useResource(`v1/policies/${slot}/shadow`, { gapMs: 4_000 })}>
  ${({ shadow }) => html`<${Differences} report=${shadow} showNode=${nodeLink} />`}
<//>`;

function Cost({ slot, members }) {
  const series = useResource("v1/rounds/series");
  const settings = useResource("v1/settings", { gapMs: 60_000 }).data?.settings;
  const limit = settings && settings["policy_limits.fuel_base"] + members * settings["policy_limits.fuel_member"];
  return html`<${Card} title="Cost per round">
    <${Loaded} from=${series}>
      ${({ buckets }) => html`<${Chart} rows=${buckets} lines=${[meanLine("Fuel", "plain", `${slot}_fuel`)]} height=${140} />`}
    <//>
    <p class="muted">Fuel counts WebAssembly instructions. The limit is ${compact(limit)}.</p>
  <//>`;
}

const SigningDecisions = () => html`<${Refusals} summary=${useResource("v1/records/summary")} />`;

function Slot({ slot, view, status, query }) {
  const { active, scheduled, previous } = view;
  const activateButton = (policy) =>
    isApproved(policy) && actionButton(activate(slot, policy), active ? "primary" : "");
  // A rollback undoes one step: while a change is only scheduled, it cancels that change.
  const cancels = scheduled && (scheduled.cancellable || !previous || view.rolled_back);
  const previousAction =
    previous && (view.rolled_back || cancels ? activateButton(previous) : isApproved(previous) && actionButton(rollBack(slot)));
  const hasDecided = active || previous;
  const cause = scheduled?.returned ? ", because the active policy failed too often" : "";
  const isReplaced = ({ digest }) => view.failures.some((failure) => failure.replaced && failure.digest === digest);
  const stateOf = (policy) => (isReplaced(policy) ? "failed" : "staged");
  const candidate = (policy) => html`<${Policy} key=${policy.digest} slot=${slot} policy=${policy} state=${stateOf(policy)}
    actions=${[decidesRounds(slot) && actionButton(shadow(slot, policy)), activateButton(policy)]} />`;
  const faults = html`<${Card} title="Faults">
    <${Table} rows=${view.faults} columns=${FAULT_COLUMNS} none="No fault in the last 10 rounds." />
    <p class="muted">${count(view.faults_total, "fault")} since the cluster was created.</p>
  <//>`;
  return html`
    ${view.held && heldNotice(slot)}
    ${
      view.failures.length > 0 &&
      html`<${Card} title="Policies that failed">
      <${Table} rows=${view.failures} columns=${FAILURE_COLUMNS} />
      <p class="muted">This is the latest fault of each kind. An activation or a rollback empties the list.</p>
    <//>`
    }
    ${hasDecided && (slot === "signing" ? html`<${SigningDecisions} />` : html`<${DecisionsOverTime} slot=${slot} query=${query} />`)}
    ${slot === "check" && html`<${CheckSteps} view=${view} status=${status} />`}
    ${(active || slot !== "check") && html`<${Policy} slot=${slot} policy=${active} state="active" />`}
    ${
      scheduled &&
      html`<${Policy} slot=${slot} policy=${scheduled.policy} state="scheduled"
      actions=${cancels && actionButton(rollBack(slot))}
      note="It decides from round ${scheduled.round} (about ${time(scheduled.from_ms)})${cause}. The last settled round is ${status.round}." />`
    }
    ${previous && html`<${Policy} slot=${slot} policy=${previous} state="previous" actions=${previousAction} />`}
    ${
      view.shadow &&
      html`<${Policy} slot=${slot} policy=${view.shadow} state="shadow"
      actions=${[actionButton(shadow(slot)), activateButton(view.shadow)]}><${ShadowReport} slot=${slot} /><//>`
    }
    ${view.staged.map(candidate)}
    <div class="columns">
      ${(active || view.faults_total > 0) && faults}
      ${decidesRounds(slot) && html`<${Cost} slot=${slot} members=${status.queue} />`}
    </div>`;
}

function SlotLink({ slot, view, isCurrent }) {
  const states = {
    waiting: view.held,
    failed: view.faults.length + view.failures.length,
    scheduled: view.scheduled,
    shadow: view.shadow,
    staged: view.staged.length,
  };
  const others = Object.keys(states).filter((state) => states[state]);
  return html`<a class="stat" href="#/policies/${slot}" aria-current=${isCurrent && "page"}>
    <b>${capitalize(slot)}</b>
    <div class="muted">${policyName(view.active)}</div>
    ${others.length > 0 && html`<div class="actions"><small class="muted">Also</small>${others.map(badge)}</div>`}
  </a>`;
}

export default function Policies({ status, item, query }) {
  const slot = item || "ban";
  const policies = useResource("v1/policies", { gapMs: 500 });
  if (!SLOTS.includes(slot)) {
    const links = SLOTS.map((name) => html`<a href="#/policies/${name}">${name}</a>`);
    return html`<${Page} title="Not found"><p>There is no slot ${slot}. Choose one of these:</p><div class="inline-list">${links}</div><//>`;
  }

  const actions = policies.data && actionButton(stage(slot, slotOf(policies.data, slot).active), slot === "check" ? "" : "primary");
  return html`<${Page} title="Policies" actions=${actions}>
    <${Loaded} from=${policies}>
      ${(data) => html`
        <nav class="slots" aria-label="Slots">
          ${SLOTS.map((name) => html`<${SlotLink} slot=${name} view=${slotOf(data, name)} isCurrent=${name === slot} />`)}
        </nav>
        <${Slot} slot=${slot} view=${slotOf(data, slot)} status=${status} query=${query} />`}
    <//>
  <//>`;
}
