// An owner's objection, with its evidence and its answer.

import { html } from "../vendor/preact.js";
import { time } from "../lib/format.js";
import { Facts, badge, nodeLink } from "./basics.js";
import { actionButton } from "./dialog.js";
import { answerObjection } from "./node-actions.js";

function Decision({ objection }) {
  const { node, contested_standing: standing, contested_reason: reason, contested_round: round } = objection;
  const isOver = objection.status === "open" && objection.in_force === false;
  return html`
    ${["banned", "suspended"].includes(standing) ? badge(standing) : "An earlier ban or suspension"}${" "}
    ${reason && html`<q>${reason}</q> `}
    <a class="nowrap" href="#/nodes/${node}${round ? `?round=${round}` : ""}">Show the evidence</a>
    ${isOver && html`<p class="muted">It is no longer in force, so accepting changes no standing.</p>`}`;
}

function Objection({ objection }) {
  const { status, answer } = objection;
  const facts = {
    Objection: html`<q>${objection.reason}</q>`,
    Against: html`<${Decision} objection=${objection} />`,
    Answer:
      objection.answered_ms &&
      html`${answer && html`<q>${answer}</q> `}<span class="muted">${time(objection.answered_ms)}</span>`,
  };
  return html`<div class="objection">
    <div class="card-head">
      <h3>${nodeLink(objection)} ${badge(status)} <span class="muted">${time(objection.time_ms)}</span></h3>
      <div class="actions">${status === "open" && [true, false].map((accept) => actionButton(answerObjection(objection, accept)))}</div>
    </div>
    <${Facts} of=${facts} />
  </div>`;
}

export const objectionList = (objections) =>
  objections.map((one) => html`<${Objection} key="${one.node}/${one.number ?? one.time_ms}" objection=${one} />`);
