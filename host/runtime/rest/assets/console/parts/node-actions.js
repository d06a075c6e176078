// What an operator can decide about nodes. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { Problem, get, readCondition, send } from "../lib/api.js";
import { compareTexts, count, exactDuration, nodeName, time } from "../lib/format.js";
import { status } from "../lib/live.js";
import { Facts, Notice, badge, code } from "./basics.js";
import { ExactField, LengthField, PublicityField, readLength, readPublicity } from "./fields.js";

const ANSWER_LENGTH = 1_000;

const readNode = (key) => get(`v1/nodes/${key}`);

/** Shows the key too, because names are not unique. */
function describeNode(node, effect, more) {
  const facts = { Node: nodeName(node), Key: code(node.node), Standing: badge(node.standing), Because: node.reason, ...more };
  return html`<${Facts} of=${facts} /><p>${effect}</p>`;
}

/** The ban or suspension of a node, as a condition. The estimated time of its end moves with every round. */
const readExclusion = (key) =>
  readCondition(`v1/nodes/${key}`, ({ ban, standing }) => [ban?.until_round, ban?.reason, standing === "suspended"]);

const banNotice = (verb, ban) =>
  ban && !ban.over && html`<${Notice} tone="warn" title="This ${verb} a ban that lasts until about ${time(ban.until_ms)}" quote=${ban.reason} />`;

export const liftBan = (node) => ({
  label: "Lift",
  title: `Lift the ban or suspension of ${nodeName(node)}`,
  needs: "operator",
  async preview() {
    const condition = await readExclusion(node.node);
    return {
      effect: html`${banNotice("ends", condition.data.ban)}
        ${describeNode(condition.data, "Only this node is affected. It returns to good standing, with no strikes.")}`,
      async apply(reason, key) {
        const { changed } = await send("POST", "v1/bans/lift", { node: node.node, reason }, { key, condition });
        return changed ? `${nodeName(node)} is in good standing.` : "There was nothing to lift.";
      },
    };
  },
});

export const ban = (node) => ({
  label: "Ban",
  title: `Ban ${nodeName(node)}`,
  needs: "operator",
  isHarmful: true,
  fields: html`<${LengthField} label="Length" amount="1" unit="hours" units=${["minutes", "hours", "days", "rounds"]} />`,
  async preview(values) {
    const [{ settings }, condition] = await Promise.all([get("v1/settings"), readExclusion(node.node)]);
    const roundMs = settings["round.interval_ms"];
    const rounds = Math.ceil(readLength(values, roundMs) / roundMs);
    const planned = await send("POST", "v1/bans", { node: node.node, rounds, reason: "preview", dry_run: true });
    const length = `${exactDuration(rounds * roundMs)} (${count(rounds, "round")})`;
    return {
      effect: html`${banNotice("replaces", condition.data.ban)}
        ${describeNode(condition.data, `This node is neither checked nor paid for ${length}, until about ${time(planned.until_ms)}.`)}`,
      async apply(reason, key) {
        const done = await send("POST", "v1/bans", { node: node.node, rounds, reason }, { key, condition });
        return `${nodeName(node)} is banned until about ${time(done.until_ms)}, through round ${done.until_round}.`;
      },
    };
  },
});

export const expel = (node) => ({
  label: "Expel",
  title: `Expel ${nodeName(node)}`,
  needs: "operator",
  isHarmful: true,
  preview: async () => ({
    effect: html`
      <${Notice} tone="bad" title="An expulsion does not end"
        hint=${"Only an admin can take it back, by admitting the key. To exclude the node for a while, ban it instead."} />
      ${describeNode(await readNode(node.node), "The node leaves the network, and its key is refused. Its earned points can still be claimed.")}
      ${!status.get().data?.closed && !node.list && html`<p>This network is open, so the node can join again with a new key.</p>`}`,
    async apply(reason, key) {
      const { changed } = await send("POST", `v1/keys/${node.node}/expel`, { reason }, { key });
      return `${nodeName(node)} ${changed ? "is expelled" : "was already expelled"}.`;
    },
  }),
});

export const answerObjection = (objection, accept) => ({
  label: accept ? "Accept" : "Reject",
  title: `${accept ? "Accept" : "Reject"} the objection of ${nodeName(objection)}`,
  needs: "operator",
  reason: { label: "Your answer, for the owner and the change log", maxLength: ANSWER_LENGTH },
  preview: async () => ({
    effect: describeNode(
      await readNode(objection.node),
      accept && objection.in_force !== false ? "It returns to good standing." : "Its standing stays.",
      { Objection: html`<q>${objection.reason}</q>`, Made: time(objection.time_ms) },
    ),
    async apply(reason, key) {
      const answer = { accept, reason, number: objection.number ?? undefined };
      const { status } = await send("POST", `v1/objections/${objection.node}/answer`, answer, { key });
      return `The objection is ${status}. The owner can read your answer.`;
    },
  }),
});

const readEndpoint = (key) =>
  readCondition(`v1/nodes/${key}`, (node) => (node.endpoint_approved ? [node.endpoint, node.server_name] : null));

export const approveEndpoint = (node) => ({
  label: "Approve an endpoint",
  title: `Approve an endpoint for ${nodeName(node)}`,
  needs: "admin",
  fields: html`
    <p>Supers then check this endpoint instead of the node's own address, and the pool publishes it.</p>
    <${ExactField} label="Endpoint, such as mirror.example.org:443/debian" name="endpoint" defaultValue=${node.endpoint} required />
    <${ExactField} label="Server name for HTTP and TLS, if it is not the endpoint's host" name="name"
      defaultValue=${node.endpoint?.startsWith(`${node.server_name}:`) ? "" : node.server_name} />
    <${PublicityField} what="the endpoint" />`,
  async preview(values) {
    const [endpoint, name] = [values.endpoint.trim(), values.name.trim() || undefined];
    const condition = await readEndpoint(node.node);
    const now = condition.data;
    const facts = { Node: nodeName(now), Key: code(now.node), From: code(now.endpoint) ?? "none", To: code(endpoint) };
    return {
      effect: html`<${Facts} of=${{ ...facts, "Server name": code(name) }} />
        <p>Make sure that the node's owner runs this service. A new endpoint enters the pool when it passes a check.</p>`,
      async apply(reason, key) {
        const done = await send(
          "PUT",
          `v1/nodes/${node.node}/endpoint`,
          { endpoint, server_name: name, ...readPublicity(values), reason },
          { key, condition },
        );
        return `Supers check ${nodeName(node)} at ${done.endpoint}.`;
      },
    };
  },
});

export const withdrawEndpoint = (node) => ({
  label: "Withdraw",
  title: `Withdraw the approved endpoint of ${nodeName(node)}`,
  needs: "admin",
  isHarmful: true,
  async preview() {
    const condition = await readEndpoint(node.node);
    if (!condition.shown) throw new Problem({ detail: "The approval is withdrawn already" });

    const { endpoint, service } = condition.data;
    const next = service
      ? `They check port ${service.port} at the node's own address instead.`
      : "The node declares no service of its own, so its checks will fail.";
    return {
      effect: describeNode(condition.data, `Supers no longer check ${endpoint}. ${next}`),
      async apply(reason, key) {
        await send("DELETE", `v1/nodes/${node.node}/endpoint`, { reason }, { key, condition });
        return "The approval is withdrawn.";
      },
    };
  },
});

export const confirmTime = {
  label: "Confirm the time",
  title: "Confirm that the cluster's time is right",
  needs: "admin",
  async preview() {
    const { time_ms: timeMs } = await get("v1/status");
    return {
      effect: html`<p>The cluster's time is ${new Date(timeMs).toUTCString()}. It will not follow the clock back.</p>`,
      async apply(reason, key) {
        await send("POST", "v1/cluster/time/confirm", { reason }, { key });
        return "The time is confirmed.";
      },
    };
  },
};

export const acceptLoss = {
  label: "Accept the loss",
  title: "Confirm that the missing nodes are really down",
  needs: "admin",
  isHarmful: true,
  async preview() {
    const [{ rounds }, { not_up: nodes, not_up_total: total }] = await Promise.all([
      get("v1/rounds?limit=1"),
      get("v1/page/nodes"),
    ]);
    const failed = rounds[0].checks?.mode === "enforce" ? rounds[0].checks.failed : 0;
    const names = nodes.filter((node) => node.condition === "doubtful").map(nodeName).sort(compareTexts);
    return {
      effect: html`<p>The ban policy judges all nodes again. ${count(rounds[0].down, "missing node")} can get strikes.</p>
        ${names.length > 0 && html`<p>Not up: ${names.join(", ")}${total > nodes.length && " and others"}.</p>`}
        ${failed > 0 && html`<p>Checks failed for ${count(failed, "node")}. If the check itself is wrong, roll it back instead.</p>`}`,
      async apply(reason, key) {
        const { round, up } = await send("POST", "v1/rounds/accept", { reason }, { key });
        return `Round ${round} is trusted, with ${count(up, "node")} up.`;
      },
    };
  },
};
