// What an operator can do with policies. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { Problem, get, readCondition, request, send } from "../lib/api.js";
import { count, nodeName, policyName } from "../lib/format.js";
import { useOnce } from "../lib/resource.js";
import { approveCommand, isApproved } from "./approvals.js";
import { Loaded, withCode } from "./basics.js";
import { ChangedValues, confirmChanges } from "./changed-values.js";
import { CheckTrial } from "./check-trial.js";
import { actionButton } from "./dialog.js";
import { Differences } from "./differences.js";
import { ACTIVE, PolicyFields, Reasons } from "./policy-config.js";
import { Table } from "./table.js";

const MAX_COMPONENT_BYTES = 32 << 20;
/** Longer than the node waits for its compiler. */
const COMPILE_TIMEOUT_MS = 1_260_000;
const NO_CHANGE = "Its component and its values are those of the active policy.";
const EMPTY_SLOT = {
  active: null,
  previous: null,
  shadow: null,
  scheduled: null,
  staged: [],
  faults: [],
  failures: [],
  faults_total: 0,
};

/** A slot of `/v1/policies`, which leaves out the slot `check` while it is empty. */
export const slotOf = (policies, slot) => policies.slots[slot] ?? EMPTY_SLOT;

const SIGNING_DRY_RUN = html`<p>
  ${withCode("A signing policy judges new records only. `pingward policy stage signing FILE --dry-run` tries it on stored ones.")}
</p>`;

export const decidesRounds = (slot) => slot === "ban" || slot === "reward";

const download = async (policy) =>
  (await request(`v1/history/components/${policy.component}`, { timeoutMs: COMPILE_TIMEOUT_MS })).blob();

/** `component` is a file, or the name of a built-in one. */
async function upload(path, component, config, isDeclaredPublic) {
  const body = new FormData();
  body.set(typeof component === "string" ? "builtin" : "component", component);
  body.set("config", config);
  if (isDeclaredPublic) body.set("declare_public", "true");
  return (await request(path, { method: "POST", body, timeoutMs: COMPILE_TIMEOUT_MS })).json();
}

const dryRun = (slot, component, config) => upload(`v1/policies/${slot}?dry_run=true`, component, config);
const describe = (slot, component, config, isDeclaredPublic) =>
  upload(`v1/policies/${slot}?preview=true`, component, config, isDeclaredPublic);
const dryRunReport = ({ differences }) => html`<${Differences} report=${differences} />
  <p class="muted">${withCode("Only rounds of the active policy are compared. For more, run `pingward policy backtest`.")}</p>`;

/** The trial comes first, so that its result is in view. */
function checkPreview(diff, readComponent, config, isDeclaredPublic) {
  const run = async (node) =>
    upload(`v1/policies/check?try_on=${encodeURIComponent(node)}`, await readComponent(), config, isDeclaredPublic);
  return html`<${CheckTrial} run=${run} /><${ChangedValues} diff=${diff} none=${NO_CHANGE} isBrief />`;
}

/** Runs beside the confirmation, so that a slow or failed dry run never blocks an urgent change. */
function DryRun({ slot, policy }) {
  const result = useOnce(async () => dryRun(slot, await download(policy), JSON.stringify(policy.config)));
  return html`<${Loaded} from=${result} label="Repeating the latest rounds with this policy…">${dryRunReport}<//>`;
}

const warningsOf = ({ verdict }) => verdict.concerns.map((concern) => concern.text);

/** The texts of the super's concerns. A failed read is no pass, but it must not block an urgent change either. */
const readWarnings = (slot, policy) =>
  get(`v1/policies/${slot}/warnings?digest=${policy.digest}`).then(
    warningsOf,
    (error) => [`the policy was not checked: ${error.message}`],
  );

/** As at a terminal, any concern or warning needs a confirmation. The form cannot be sent without it. */
const question = (warnings) =>
  warnings.length > 0 &&
  html`${warnings.map(warningParagraph)}
    <label class="consent"><input name="despite" type="checkbox" required />Activate the policy despite the warning</label>`;

/** What changes if a stored policy replaces the active one. */
function Switch({ slot, policy }) {
  if (slot === "check") return checkPreview(policy.diff, () => download(policy), JSON.stringify(policy.config));
  return html`<${ChangedValues} diff=${policy.diff} none=${NO_CHANGE} />
    ${decidesRounds(slot) ? html`<${DryRun} slot=${slot} policy=${policy} />` : SIGNING_DRY_RUN}`;
}

/** The slots, with the policies of one that a change can end or replace as the condition. */
async function readSlot(slot) {
  const condition = await readCondition("v1/policies", (policies) => {
    const { active, previous, scheduled, shadow } = slotOf(policies, slot);
    return [active, previous, scheduled, shadow].map((part) => part?.digest);
  });
  return { view: slotOf(condition.data, slot), condition };
}

/** The sentence about the memory and the strikes that a policy gets, after a space; empty if there is nothing to say. */
const describeHandover = ({ handover }) => (handover?.summary ? ` At the switch, ${handover.summary}.` : "");
const describeRollback = (policy) => describeHandover({ handover: policy.rollback_handover });

const warningParagraph = (warning) => html`<p role="alert"><strong>Warning:</strong> ${withCode(warning)}.</p>`;

export const stage = (slot, active) => ({
  label: "Stage",
  title: `Stage a ${slot} policy`,
  needs: "admin",
  hasNoReason: true,
  fields: html`<${PolicyFields} slot=${slot} active=${active} describe=${(name) => describe(slot, name, "{}")} />`,
  async preview({ source, file, config: text, declare_public: isDeclaredPublic }) {
    if (file?.size > MAX_COMPONENT_BYTES) {
      throw new Problem({
        detail: `${file.name} is larger than 32 MiB`,
        hint: "Choose the output of `pingward policy build`.",
      });
    }
    // The super might have another active policy by the confirmation, so the component is sent along.
    const config = text.trim() || "{}";
    const component = file ?? (source === ACTIVE ? await download(active) : source);
    const candidate = await (decidesRounds(slot) ? dryRun : describe)(slot, component, config, isDeclaredPublic);
    const changes = html`<${ChangedValues} diff=${candidate.diff} none=${NO_CHANGE} />
      ${decidesRounds(slot) ? dryRunReport(candidate) : SIGNING_DRY_RUN}`;
    return {
      effect: html`<p>Staging affects no node: each super only compiles and tests the policy.${describeHandover(candidate)}</p>
        ${candidate.removes && html`<p>The slot is full, so this removes its oldest candidate, ${policyName(candidate.removes)}.</p>`}
        ${candidate.handover.notes.map((note) => html`<p>Note: ${note}.</p>`)}
        ${warningsOf(candidate).map(warningParagraph)}
        ${slot === "check" ? checkPreview(candidate.diff, () => component, config, isDeclaredPublic) : changes}
        <${Reasons} reasons=${candidate.about.reasons} />`,
      async apply() {
        const staged = await upload(`v1/policies/${slot}`, component, config, isDeclaredPublic);
        const removed = staged.removed ? ` It replaces the candidate ${policyName(staged.removed)}.` : "";
        const waits = isApproved(staged)
          ? ""
          : ` It needs ${count(staged.approvals.threshold, "approval")} before it can be activated.`;
        const next =
          isApproved(staged) &&
          staged.diff.length > 0 &&
          html`<p>It decides nothing yet. ${actionButton(activate(slot, staged))}</p>`;
        const warnings = staged.warnings.map((warning) => ` Warning: ${warning}.`).join("");
        return confirmChanges(
          `${policyName(staged)} is staged.${removed}${waits}${describeHandover(staged)}${warnings}`,
          staged.diff,
          next,
        );
      },
    };
  },
});

export const activate = (slot, candidate) => ({
  label: "Activate",
  title: `Activate ${policyName(candidate)}`,
  needs: "admin",
  async preview() {
    const { view, condition } = await readSlot(slot);
    const stored = [...view.staged, view.shadow, view.previous, view.scheduled?.policy, view.active];
    const policy = stored.find((one) => one?.digest === candidate.digest);
    if (!policy) throw new Problem({ detail: `${policyName(candidate)} is no longer staged`, hint: "Stage it again." });
    const warnings = await readWarnings(slot, policy);
    return {
      isHarmful: warnings.length > 0,
      effect: html`<p>${view.active ? `It replaces ${policyName(view.active)}` : "It becomes active"} for all nodes, after the notice period.${describeHandover(policy)}</p>
        ${question(warnings)}
        <${Switch} slot=${slot} policy=${policy} />`,
      async apply(reason, key) {
        const from = await send("POST", `v1/policies/${slot}/activate`, { digest: policy.digest, reason }, { key, condition });
        return confirmChanges(
          `${policyName(policy)} decides from round ${from.round}.${describeHandover(policy)}`,
          policy.diff,
        );
      },
    };
  },
});

export const rollBack = (slot) => ({
  label: "Roll back",
  title: `Roll back the ${slot} policy`,
  needs: "admin",
  isHarmful: true,
  async preview() {
    const { view, condition } = await readSlot(slot);
    const { active, scheduled } = view;
    const previous = view.rolled_back || scheduled?.cancellable ? null : view.previous;
    if (!scheduled && !previous) {
      const detail = view.rolled_back ? "The previous policy was rolled back" : "This slot has no previous policy";
      throw new Problem({ detail, hint: "Stage and activate another one." });
    }
    if (previous && !isApproved(previous)) {
      const missing = previous.approvals.missing.map(({ name }) => name).join(", ");
      throw new Problem({
        detail: `The previous policy, ${policyName(previous)}, is not approved`,
        hint: `Missing: ${missing}. Approvers run \`${approveCommand(slot, previous)}\`.`,
      });
    }
    const warnings = !previous || scheduled?.digest === previous.digest ? [] : await readWarnings(slot, previous);
    return {
      effect: !previous
        ? html`<p>This cancels the switch to ${policyName(scheduled.policy)}. ${active ? `${policyName(active)} stays active.` : "The slot stays empty."}</p>
            ${slot === "check" && !active && html`<p>While checks are enforced, nobody is paid without a check.</p>`}`
        : html`<p>${policyName(previous)} replaces ${policyName(active)}. Past bans and payments stay.${describeRollback(previous)}</p>
            ${scheduled && scheduled.digest !== previous.digest && html`<p>The scheduled switch to ${policyName(scheduled.policy)} is cancelled.</p>`}
            ${question(warnings)}
            <${Switch} slot=${slot} policy=${previous} />`,
      async apply(reason, key) {
        const from = await send("POST", `v1/policies/${slot}/rollback`, { reason }, { key, condition });
        return confirmChanges(
          previous && !from.cancelled
            ? `The rollback applies from round ${from.round}.${describeRollback(previous)}`
            : "The switch is cancelled.",
          previous?.diff ?? [],
        );
      },
    };
  },
});

/** Without a policy, this ends the slot's shadow. */
export const shadow = (slot, policy) => ({
  label: policy ? "Run as shadow" : "End shadow",
  title: policy ? `Run ${policyName(policy)} as a shadow` : `End the shadow of the ${slot} policy`,
  needs: "admin",
  async preview() {
    const { view, condition } = await readSlot(slot);
    return {
      effect: html`<p>No node is affected: a shadow decides beside the active policy, without effect.</p>
        ${view.shadow && view.shadow.digest !== policy?.digest && html`<p>This ends the shadow of ${policyName(view.shadow)}.</p>`}
        ${policy && html`<${ChangedValues} diff=${policy.diff} />`}`,
      async apply(reason, key) {
        const from = await send("POST", `v1/policies/${slot}/shadow`, { digest: policy?.digest ?? null, reason }, { key, condition });
        return policy ? `The shadow runs from round ${from.round}.` : "The shadow has ended.";
      },
    };
  },
});

export const acceptMoves = (slot) => ({
  label: "Accept",
  title: `Accept the held moves of the ${slot} policy`,
  needs: "admin",
  isHarmful: true,
  async preview() {
    const [{ held }, status, { condition }] = await Promise.all([get("v1/followers/summary"), get("v1/status"), readSlot(slot)]);
    const round = await get(`v1/rounds/${status.trusted_round}`);
    return {
      effect: html`<p>The policy suspends or bans up to ${count(Math.max(round.held, held.length), "node")}, if it decides as before.
          If these exceed the guardrails' limit again, the rest wait for another approval.</p>
        <${Table} rows=${held} columns=${{ Node: nodeName, Strikes: (node) => node.strikes }} />
        ${round.held > held.length && html`<p>And ${count(round.held - held.length, "other")}.</p>`}`,
      async apply(reason, key) {
        await send("POST", `v1/policies/${slot}/accept`, { reason }, { key, condition });
        return "The held moves take effect with the next round.";
      },
    };
  },
});
