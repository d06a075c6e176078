// The table of bans.

import { html } from "../vendor/preact.js";
import { get } from "../lib/api.js";
import { NONE, actor, capitalize, time, withLocalTimes } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { useRole } from "../lib/session.js";
import { Card, Select, nodeLink } from "./basics.js";
import { actionButton } from "./dialog.js";
import { causeOf } from "./node-state.js";
import { liftBan } from "./node-actions.js";
import { History, PagedTable } from "./table.js";

const isInForce = (ban) => ban.active && !ban.over;
const LiftButton = ({ ban }) => (useRole("operator") ? actionButton(liftBan(ban), "link") : "in force");
const endCell = (round, ms) => html`<span class="nowrap" title="after round ${round}">about ${time(ms)}</span>`;

const FILTERS = [
  ["", "All bans"],
  ["in-force", "Bans in force"],
];
const BANNED_COLUMNS = {
  Node: nodeLink,
  Cause: (node) => capitalize(withLocalTimes(node.state_cause ?? node.reason ?? NONE)),
  Time: ({ began }) => time(began?.time_ms),
  By: ({ began }) => (began ? actor(began.by) : NONE),
  Ends: ({ ban }) => (ban ? endCell(ban.until_round, ban.until_ms) : NONE),
  State: (node) => html`<${LiftButton} ban=${node} />`,
};

/** A page of nodes, each with its `ban`, and with the change of standing that `began` it if history has that. */
async function readBanned(path) {
  const page = await get(path);
  const nodes = page.nodes.map(async ({ node }) => {
    const [detail, { moves }] = await Promise.all([get(`v1/nodes/${node}`), get(`v1/nodes/${node}/moves?limit=10`)]);
    return { ...detail, began: moves.findLast(({ to }) => to === "banned") };
  });
  return { ...page, nodes: await Promise.all(nodes) };
}

/** History can have forgotten the start of a long ban, so this lists the nodes. */
const BansInForce = () => html`
  <${PagedTable} path="v1/nodes?standing=banned&sort=name" field="nodes" limit=${10} gapMs=${5_000} load=${readBanned}
    columns=${BANNED_COLUMNS} rowKey=${({ node }) => node} none="No ban is in force." />`;

function AllBans({ status }) {
  const roundMs = useResource("v1/settings", { gapMs: 60_000 }).data?.settings["round.interval_ms"];
  const end = (round) => status.settled_ms + (round - status.round) * roundMs;
  const columns = {
    Node: nodeLink,
    Cause: (ban) => causeOf(ban, ban.active),
    Time: (ban) => time(ban.time_ms),
    By: (ban) => actor(ban.by),
    Ends: (ban) => (isInForce(ban) && roundMs ? endCell(ban.until_round, end(ban.until_round)) : NONE),
    State: (ban) => (isInForce(ban) ? html`<${LiftButton} ban=${ban} />` : html`<span class="muted">ended</span>`),
  };
  return html`<${History} path="v1/bans" field="bans" columns=${columns} none="No node has been banned." />`;
}

export function Bans({ status, query: { only = "" } }) {
  const filter = html`<${Select} label="Filter the bans" value=${only} options=${FILTERS} onChange=${(only) => setQuery({ only })} />`;
  return html`<${Card} title="Bans" actions=${filter}>${only ? html`<${BansInForce} />` : html`<${AllBans} status=${status} />`}<//>`;
}
