// What the pages of a node, on a super and on the node itself, say about its state and its plans.

import { html } from "../vendor/preact.js";
import { capitalize, time, withLocalTimes } from "../lib/format.js";
import { hasLeft, stateWord } from "../lib/states.js";
import { Notice, Stat, badge } from "./basics.js";

/** A table's cell for a change of standing: what failed, the cure if it is still needed, and the policy's reason. */
export const causeOf = ({ cause, reason }, needsCure) =>
  cause ? html`${capitalize(cause.text)}${needsCure && `. ${cause.cure}`}<div class="muted">${reason}</div>` : reason;

/** `subject` is the node's name. */
export const stateTitle = (subject, { state, state_cause: cause }) => (cause ? `${subject} ${withLocalTimes(cause)}` : `${subject}: ${stateWord(state)}`);

/** The reason for a standing, unless the cause of the state has it already. The reason for a probation explains no failure. */
export function standingReason(node) {
  const failsOnProbation = node.standing === "probation" && node.state && node.state !== "up";
  const isNeeded = node.standing !== "good" && !failsOnProbation && !hasLeft(node) && !node.state_cause?.includes(node.reason);
  return isNeeded && node.reason;
}

/** When a banned or suspended node returns. The end of a ban is not enough, because the node must also work again. */
export const returnHint = ({ ban, list, earliest_return: earliest }) =>
  ban?.over
    ? `Its last ban has ended. It returns on probation when it ${list ? "passes a check" : "connects"}.`
    : earliest && `It can return at about ${time(earliest)}.`;

/** `notes` are further phrases, of which empty ones are left out. */
export function StateStat({ node: { state, state_since_ms: sinceMs }, notes }) {
  const note = [sinceMs && `since ${time(sinceMs)}`, ...notes].filter(Boolean).join("; ");
  return html`<${Stat} label="State" value=${badge(state)} note=${note} />`;
}

export const maintenanceNotice = (window, button) =>
  window &&
  window.status !== "over" &&
  html`<${Notice} tone="info" quote=${window.reason} hint=${window.reason && "An operator has declared this window."}
    title="${window.status === "active" ? "In maintenance" : "Maintenance is planned"} from ${time(window.start_ms)} to ${time(window.end_ms)}">${button}<//>`;
