// What the pages of a node, on a super and on the node itself, say about its past and its plans.

import { html } from "../vendor/preact.js";
import { capitalize, time } from "../lib/format.js";
import { Notice } from "./basics.js";

/** A table's cell for a change of standing: what failed, the cure if it is still needed, and the policy's reason. */
export const causeOf = ({ cause, reason }, needsCure) =>
  cause ? html`${capitalize(cause.text)}${needsCure && `. ${cause.cure}`}<div class="muted">${reason}</div>` : reason;

/** Only in good standing: until then, the standing shows the incident. `evidence` is a link or button. */
export const incidentNotice = (standing, incident, evidence) =>
  standing === "good" &&
  incident &&
  html`<${Notice} tone="plain" title="Last incident: ${incident.standing} at ${time(incident.time_ms)}${incident.by_operator ? ", by an operator" : ""}"
    quote=${incident.reason} hint=${incident.ended_ms && `In good standing again since ${time(incident.ended_ms)}.`}>${evidence}<//>`;

export const maintenanceNotice = (window) =>
  window &&
  window.status !== "over" &&
  html`<${Notice} tone="info"
    title="${window.status === "active" ? "In maintenance" : "Maintenance is planned"} from ${time(window.start_ms)} to ${time(window.end_ms)}" />`;
