// Who has approved a policy, and how the others can.

import { html } from "../vendor/preact.js";
import { code, withCode } from "./basics.js";

/** A policy has no `approvals` if the cluster requires none. */
export const isApproved = (policy) => policy.approvals?.approved ?? true;
export const approveCommand = (slot, policy) => `pingward policy approve ${slot} ${policy.digest} --key FILE`;

const names = (approvers) =>
  approvers.length > 0 &&
  html`<div class="inline-list">${approvers.map(({ name, key }) => html`<span title=${key}>${name}</span>`)}</div>`;

/** The rows for `Facts`. `effect` says what the lack of approvals means for a policy in this state. */
export function approvalFacts(slot, policy, effect = "It cannot be activated yet.") {
  if (!policy.approvals) return {};
  const { approved, threshold, signed, missing } = policy.approvals;
  const advice =
    "Add `--api URL`. To rely on no super, name the component file that you have examined and its `--policy-config` instead of the digest.";
  return {
    Approvals: approved
      ? html`<span class="badge good">approved</span>`
      : html`<span class="badge warn">${signed.length} of ${threshold}</span> ${effect}`,
    "Approved by": names(signed),
    [approved ? "Not signed" : "Missing"]: names(missing),
    "To approve": !approved && html`${code(approveCommand(slot, policy))}<p class="muted">${withCode(advice)}</p>`,
  };
}
