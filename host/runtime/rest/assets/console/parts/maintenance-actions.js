// How an operator declares and ends the maintenance of a node. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { send } from "../lib/api.js";
import { nodeName, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { useRole } from "../lib/session.js";
import { Facts, code } from "./basics.js";
import { actionButton } from "./dialog.js";
import { LengthField, readLength } from "./fields.js";

const period = (window) => `from ${time(window.start_ms)} to ${time(window.end_ms)}`;
const facts = (node, window) => ({ Node: nodeName(node), Key: code(node.node), From: time(window.start_ms), To: time(window.end_ms) });

const declare = (node) => ({
  label: "Declare maintenance",
  title: `Declare maintenance for ${nodeName(node)}`,
  needs: "operator",
  reason: { label: "Reason, shown on the node's page and in the change log" },
  fields: html`
    <${LengthField} label="Length" amount="1" unit="hours" />
    <label>Start, in your time zone; leave it empty to start one round from now<input name="start" type="datetime-local" /></label>`,
  async preview(values) {
    const start = values.start ? new Date(values.start).getTime() : undefined;
    const request = { node: node.node, start_ms: start, duration_ms: readLength(values) };
    const planned = await send("POST", "v1/maintenance/add", { ...request, reason: "preview", dry_run: true });
    return {
      effect: html`<${Facts} of=${facts(node, planned)} />
        <p>Meanwhile the node is out of the pool, and the default policies give it no strikes. Its owner cannot end this window.</p>`,
      async apply(reason, key) {
        const done = await send("POST", "v1/maintenance/add", { ...request, reason }, { key });
        return `${nodeName(node)} has maintenance ${period(done)}.`;
      },
    };
  },
});

const end = (node, window) => ({
  label: window.status === "active" ? "End maintenance" : "Cancel maintenance",
  title: `${window.status === "active" ? "End" : "Cancel"} the maintenance of ${nodeName(node)}`,
  needs: "operator",
  async preview() {
    const request = { node: node.node, start_ms: window.start_ms };
    await send("POST", "v1/maintenance/lift", { ...request, reason: "preview", dry_run: true });
    return {
      effect: html`<${Facts} of=${{ ...facts(node, window), Because: html`<q>${window.reason}</q>` }} />
        <p>Unless another window covers it, the node can get strikes again from the next round on.</p>`,
      async apply(reason, key) {
        await send("POST", "v1/maintenance/lift", { ...request, reason }, { key });
        return `The maintenance ${period(window)} is over.`;
      },
    };
  },
});

/** The second button is for the operators' active or next window, which one of the owner can hide in `node.maintenance`. */
export function MaintenanceButtons({ node }) {
  const path = useRole("operator") && node.maintenance ? `v1/nodes/${node.node}/maintenance` : null;
  const window = useResource(path).data?.windows.find(({ reason }) => reason);
  return html`${actionButton(declare(node))}${window && actionButton(end(node, window))}`;
}
