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
const nodeFacts = (node) => ({ Node: nodeName(node), Key: code(node.node) });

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
      effect: html`<${Facts} of=${{ ...nodeFacts(node), From: time(planned.start_ms), To: time(planned.end_ms) }} />
        <p>Meanwhile the node is out of the pool, and the default policies give it no strikes. Its owner cannot end this window.</p>`,
      async apply(reason, key) {
        const done = await send("POST", "v1/maintenance/add", { ...request, reason }, { key });
        return `${nodeName(node)} has maintenance ${period(done)}.`;
      },
    };
  },
});

/** The API names windows by their times, so these are all of the operators' windows with the same times. */
function end(node, windows) {
  const [{ status, start_ms, end_ms }] = windows;
  const verb = status === "active" ? "End" : "Cancel";
  const line = (window) => html`<div>${period(window)}: <q>${window.reason}</q></div>`;
  return {
    label: `${verb} maintenance`,
    title: `${verb} the maintenance of ${nodeName(node)}`,
    needs: "operator",
    async preview() {
      const request = { node: node.node, start_ms, end_ms };
      await send("POST", "v1/maintenance/lift", { ...request, reason: "preview", dry_run: true });
      return {
        effect: html`<${Facts} of=${{ ...nodeFacts(node), [windows.length > 1 ? "Windows" : "Window"]: windows.map(line) }} />
          <p>Unless another window covers it, the node can get strikes again from the next round on.</p>`,
        async apply(reason, key) {
          await send("POST", "v1/maintenance/lift", { ...request, reason }, { key });
          return `The maintenance ${windows.map(period).join(" and ")} is over.`;
        },
      };
    },
  };
}

/** The second button is for the operators' first windows, which another one can hide in `node.maintenance`. */
export function MaintenanceButtons({ node }) {
  const path = useRole("operator") && node.maintenance ? `v1/nodes/${node.node}/maintenance` : null;
  const all = useResource(path).data?.windows.filter(({ reason }) => reason) ?? [];
  const first = all.filter(({ start_ms, end_ms }) => start_ms === all[0].start_ms && end_ms === all[0].end_ms);
  return html`${actionButton(declare(node))}${first.length > 0 && actionButton(end(node, first))}`;
}
