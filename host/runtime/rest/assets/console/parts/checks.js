// The checks of a node's service, for the screens of supers and followers.

import { html } from "../vendor/preact.js";
import { NONE, roundTrip, time } from "../lib/format.js";
import { Notice, badge } from "./basics.js";
import { Table } from "./table.js";

export const MODE_EFFECTS = {
  observe: "Checks are observed: a failed check keeps a node out of the pool, but does not make it down.",
  enforce: "Checks are enforced: a node is up only if it passes a check.",
};

const EXCUSED = "This failure is excused, so it gives no strike. The explanation says why, and until when.";

const COLUMNS = {
  Super: (check) => check.observer,
  Outcome: (check) => badge(check.outcome),
  Reason: (check) => check.text ?? NONE,
  Duration: (check) => html`<span class="nowrap">${roundTrip(check.duration_us)}</span>`,
};

function origin({ spot_ms: spotMs, round, excused, mode }, isListed) {
  if (spotMs) return html`As of a spot check at ${time(spotMs)}, which changes neither pay nor strikes.`;
  return html`As of round ${round}. ${excused ? EXCUSED : !isListed && MODE_EFFECTS[mode]}`;
}

/** Each super's check in one round, or a spot check. */
export const CheckTable = ({ checks, isListed }) => html`
  <${Table} rows=${checks.supers} columns=${COLUMNS} none="No super checked it in round ${checks.round}." />
  <p class="muted">${origin(checks, isListed)}</p>`;

/** A notice if a node's checks did not pass, unless the cause of its state says so already. `subject` begins the title. */
export function checkNotice({ checks, state_cause: cause }, subject) {
  const deciding = checks?.supers.find(({ outcome }) => outcome === checks.outcome);
  if (!deciding || checks.outcome === "passed" || cause?.includes(deciding.text ?? "")) return null;
  if (checks.outcome === "unknown") {
    return html`<${Notice} tone="info" title="${subject} could not be checked" quote=${deciding.text}
      hint="This check counts neither for nor against the node." />`;
  }
  return html`<${Notice} tone="warn" title="${subject} failed its check" quote=${deciding.text} />`;
}
