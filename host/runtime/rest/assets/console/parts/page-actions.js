// How an operator changes the first page. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { Problem, readCondition, send } from "../lib/api.js";
import { Facts } from "./basics.js";
import { ExactField } from "./fields.js";

const NAMES = { title: "Title", text: "Text", notice: "Notice", group_by: "Group by", link: "Link" };

export const editPage = (page) => ({
  label: "Edit this page",
  confirmLabel: "Publish",
  title: "Edit the first page",
  needs: "operator",
  fields: html`
    <p>Visitors see these texts exactly as you type them, without links or formatting. An empty field removes its text.</p>
    <label>Title<input name="title" autocomplete="off" defaultValue=${page.title} /></label>
    <label>Text: what this network is, and how to reach its operators
      <textarea class="prose" name="text" rows="4" defaultValue=${page.text} />
    </label>
    <label>Notice about a current event<textarea class="prose" name="notice" rows="2" defaultValue=${page.notice} /></label>
    <${ExactField} label="Link to your project's site" name="link" type="url" defaultValue=${page.link} />
    <${ExactField} label="Label by which nodes are grouped, such as country" name="group_by" defaultValue=${page.group_by} />`,
  async preview(values) {
    // Only changed fields are sent, so that a notice keeps its time, and other operators' changes of other fields stay.
    const changes = Object.keys(NAMES)
      .map((name) => [name, values[name].replaceAll("\r\n", "\n").trim()])
      .filter(([name, text]) => text !== (page[name] ?? ""));
    if (changes.length === 0) throw new Problem({ detail: "You have changed no field" });

    const condition = await readCondition("v1/page", (latest) => changes.map(([name]) => latest[name]));
    const shown = ([name, text], at) => [
      NAMES[name],
      html`${text ? html`<span class="own-text">${text}</span>` : html`<em>removed</em>`}
        ${condition.shown[at] && html`<p class="muted own-text">before: ${condition.shown[at]}</p>`}`,
    ];
    return {
      effect: html`<${Facts} of=${Object.fromEntries(changes.map(shown))} />`,
      async apply(reason, key) {
        await send("PUT", "v1/page", { ...Object.fromEntries(changes), reason }, { key, condition });
        return "The page is changed.";
      },
    };
  },
});
