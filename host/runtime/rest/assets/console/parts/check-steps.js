// The steps from a cluster without checks to enforced ones.

import { html } from "../vendor/preact.js";
import { number } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { isApproved } from "./approvals.js";
import { Card } from "./basics.js";
import { actionButton } from "./dialog.js";
import { activate, stage } from "./policy-actions.js";
import { setCheckMode } from "./setting-actions.js";

const Step = ({ title, isDone, action, children }) => html`<li class=${isDone ? "good" : "plain"}>
  <div><strong>${title}</strong> ${isDone && html`<span class="badge good">done</span>`}<p class="muted">${children}</p></div>
  ${action}
</li>`;

/** The text of the first step, and its action while it is open. */
function choice({ active, scheduled, staged }) {
  const name = (policy) => policy.name ?? "The check";
  if (active) return [`${name(active)} is active.`];
  if (scheduled?.policy) return [`${name(scheduled.policy)} is active from round ${number(scheduled.round)}.`];
  if (staged.length > 1) return ["Activate one of the staged checks below."];
  const [policy] = staged;
  if (policy && !isApproved(policy)) return [`${name(policy)} is staged, and waits for approvals.`];
  if (policy) return [`${name(policy)} is staged, and not active yet.`, activate("check", policy)];
  const text = "HTTP, TCP and NTP are built in. You can try a check on one node first.";
  return [text, { ...stage("check"), label: "Choose", confirmLabel: "Stage" }];
}

const results = ({ passed, failed, unknown }) => html`
  In the last round, ${number(passed)} passed, ${number(failed)} failed and ${number(unknown)} had no result.${" "}
  <a href="#/nodes?sort=check">Show the reasons</a>`;

/** `view` is the slot `check`. */
export function CheckSteps({ view, status }) {
  const { mode = "off", last } = status.service_checks ?? {};
  const next = useResource("v1/settings", { gapMs: 500 }).data?.next;
  const coming = next?.settings["checks.mode"] ?? mode;
  const isAdmin = useRole("admin");
  const [text, action] = choice(view);
  const isSettled = view.active && coming === mode;
  const start = (step) => coming === step && mode !== step && `It starts with round ${number(next.round)}.`;
  const observe = isSettled && mode === "off" && actionButton(setCheckMode("observe", "Observe"), "primary");
  const enforce = {
    observe: actionButton(setCheckMode("enforce", "Enforce"), "primary"),
    enforce: actionButton(setCheckMode("observe", "Only observe")),
  };
  const title = { off: "Checks are off", observe: "Checks are observed", enforce: "Checks are enforced" }[mode];
  return html`<${Card} title=${title} actions=${html`<a href="#/nodes?state=in-pool">Pool</a><a href="#/settings?q=checks.">Settings</a>`}>
    <ol class="steps">
      <${Step} title="Choose a check" isDone=${view.active} action=${action && actionButton(action, "primary")}>${text}<//>
      <${Step} title="Observe" isDone=${mode !== "off"} action=${observe}>
        ${start("observe") || (last ? results(last) : "Every node is checked, and those that pass form the pool. A failure makes no node down.")}
      <//>
      <${Step} title="Enforce" isDone=${mode === "enforce"} action=${isSettled && enforce[mode]}>
        ${start("enforce") || "A node is up and paid only if it passes."}
        ${coming !== "enforce" && " The preview counts the nodes that this would hit."}
      <//>
    </ol>
    ${!isAdmin && mode === "off" && html`<p class="muted">An admin can take these steps after a sign-in.</p>`}
  <//>`;
}
