// The table of bans.

import { html } from "../vendor/preact.js";
import { NONE, actor, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { nodeLink } from "./basics.js";
import { actionButton } from "./dialog.js";
import { causeOf } from "./node-state.js";
import { liftBan } from "./node-actions.js";
import { History } from "./table.js";

const isInForce = (ban) => ban.active && !ban.over;
const LiftButton = ({ ban }) => (useRole("operator") ? actionButton(liftBan(ban), "link") : "in force");

export function Bans({ status }) {
  const roundMs = useResource("v1/settings", { gapMs: 60_000 }).data?.settings["round.interval_ms"];
  const end = (round) => time(status.settled_ms + (round - status.round) * roundMs);
  const columns = {
    Node: nodeLink,
    Cause: (ban) => causeOf(ban, ban.active),
    Time: (ban) => time(ban.time_ms),
    By: (ban) => actor(ban.by),
    Ends: (ban) =>
      isInForce(ban) && roundMs
        ? html`<span class="nowrap" title="after round ${ban.until_round}">about ${end(ban.until_round)}</span>`
        : NONE,
    State: (ban) => (isInForce(ban) ? html`<${LiftButton} ban=${ban} />` : html`<span class="muted">ended</span>`),
  };
  return html`<${History} path="v1/bans" field="bans" columns=${columns} none="No node has been banned." />`;
}
