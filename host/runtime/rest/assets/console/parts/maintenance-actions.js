// The maintenance of a node, and how an operator declares and ends it. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { Problem, readCondition, request, send } from "../lib/api.js";
import { nodeName, time } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Facts, code } from "./basics.js";
import { actionButton } from "./dialog.js";
import { LengthField, readLength } from "./fields.js";
import { maintenanceNotice } from "./node-state.js";

const period = (window) => `from ${time(window.start_ms)} to ${time(window.end_ms)}`;
const nodeFacts = (node) => ({ Node: nodeName(node), Key: code(node.node) });

export const declareMaintenance = (node) => ({
  label: "Declare maintenance",
  title: `Declare maintenance for ${nodeName(node)}`,
  needs: "operator",
  reason: { label: "Reason, shown on the node's page and in the change log" },
  fields: html`
    <${LengthField} label="Length" amount="1" unit="hours" />
    <label>Start, in your time zone; leave it empty to start one round from now<input name="start" type="datetime-local" /></label>`,
  async preview(values) {
    const start = values.start ? new Date(values.start).getTime() : undefined;
    const body = { node: node.node, start_ms: start, duration_ms: readLength(values) };
    const planned = await send("POST", "v1/maintenance/add", { ...body, reason: "preview", dry_run: true });
    return {
      effect: html`<${Facts} of=${{ ...nodeFacts(node), From: time(planned.start_ms), To: time(planned.end_ms) }} />
        <p>Meanwhile the node is out of the pool, and the default policies give it no strikes. Its owner cannot end this window.</p>`,
      async apply(reason, key) {
        const done = await send("POST", "v1/maintenance/add", { ...body, reason }, { key });
        return `${nodeName(node)} has maintenance ${period(done)}.`;
      },
    };
  },
});

const isOpen = ({ status }) => status !== "over";

/** A window without its status, which changes with time alone. */
const termsOf = ({ start_ms, end_ms, reason }) => ({ start_ms, end_ms, reason });

/** The API names windows by their times, so this ends all of the operators' windows with the times of the given one. */
function end(node, { status, start_ms, end_ms }) {
  const verb = status === "active" ? "End" : "Cancel";
  const isChosen = (window) => window.reason && window.start_ms === start_ms && window.end_ms === end_ms;
  const lines = (windows) => windows.length > 0 && windows.map((window) => html`<div>${period(window)}: ${window.reason ? html`<q>${window.reason}</q>` : "the owner's"}</div>`);
  async function readWindows() {
    const { windows } = await (await request(`v1/nodes/${node.node}/maintenance`)).json();
    return windows.filter(isOpen).map(termsOf);
  }
  return {
    label: `${verb} maintenance`,
    title: `${verb} the maintenance of ${nodeName(node)}`,
    needs: "operator",
    async preview() {
      const condition = await readCondition(`v1/nodes/${node.node}`, readWindows);
      const [ending, staying] = [condition.shown.filter(isChosen), condition.shown.filter((window) => !isChosen(window))];
      if (ending.length === 0) throw new Problem({ detail: "This window is over or cancelled already" });

      const remaining = html`<${Facts} of=${{ Stays: lines(staying) }} />`;
      return {
        effect: html`<${Facts} of=${{ ...nodeFacts(node), Ends: lines(ending), Stays: lines(staying) }} />
          <p>Outside of its windows, the node can get strikes again from the next round on.</p>`,
        async apply(reason, key) {
          await send("POST", "v1/maintenance/lift", { node: node.node, start_ms, end_ms, reason }, { key, condition });
          return { text: `The maintenance ${period(ending[0])} is over.`, more: remaining };
        },
      };
    },
  };
}

/** All active and planned windows. Each of the operators' has its own button. */
export function MaintenanceWindows({ node }) {
  const all = useResource(node.maintenance ? `v1/nodes/${node.node}/maintenance` : null).data?.windows;
  const windows = all ?? [node.maintenance].filter(Boolean);
  return windows.map((window) => maintenanceNotice(window, window.reason && actionButton(end(node, window))));
}
