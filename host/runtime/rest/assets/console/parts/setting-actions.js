// How an admin changes settings. `dialog.js` describes the form of an action.

import { html } from "../vendor/preact.js";
import { readCondition, send } from "../lib/api.js";
import { capitalize, duration, number, withLocalTimes } from "../lib/format.js";
import { Notice, withCode } from "./basics.js";
import { ChangedValues, confirmChanges } from "./changed-values.js";
import { NumberInput } from "./fields.js";

export const showValue = (value) => (typeof value === "number" ? number(value) : String(value) || "none");

function inputFor({ min, max, default: initial, words = [] }, value) {
  if (words.length > 0) {
    const option = (word) => html`<option defaultSelected=${word === value}>${word}</option>`;
    return html`<label>New value<select name="text">${words.map(option)}</select></label>`;
  }
  if (typeof value === "string")
    return html`<label>New value<input name="text" defaultValue=${value} required=${initial !== ""} /></label>`;
  if (typeof value === "boolean") {
    return html`<label>New value<select name="text">${[!value, value].map((is) => html`<option>${String(is)}</option>`)}</select></label>`;
  }
  return html`<label>
    New value, from ${number(min)} to ${number(max)}; the default is ${number(initial)}
    <${NumberInput} name="text" min=${Math.min(min, initial)} max=${max} defaultValue=${value} required />
  </label>`;
}

const inUseNotices = (values = []) => values.map(({ text }) => html`<${Notice} tone="warn" title=${text} />`);

async function previewSettings(settings) {
  // The warnings depend on other settings too. It is no change if a scheduled value becomes active.
  const condition = await readCondition("v1/settings", ({ settings, next, next_versions: versions }) => ({
    ...settings,
    ...next?.settings,
    ...(versions && { "cluster.accept_versions": versions.accept_versions }),
  }));
  const { diff, warnings, note, in_use: inUse } = await send("POST", "v1/settings/preview", { settings });
  const warning = ({ text }) => html`<${Notice} tone="warn" title=${withCode(capitalize(withLocalTimes(text)))} />`;
  const allClear = note
    ? html`<${Notice} tone="good" title=${note} />`
    : html`<p>It applies to the whole cluster. The super has no warning about any node.</p>`;
  return {
    isHarmful: warnings.length > 0,
    effect: html`<${ChangedValues} diff=${diff} none="The setting already has this value." isBrief />
      ${inUseNotices(inUse)}
      ${warnings.length > 0 ? warnings.map(warning) : allClear}`,
    async apply(reason, key) {
      const done = await send("PUT", "v1/settings", { settings, reason }, { key, condition });
      return confirmChanges(`The change applies from round ${done.round}, in about ${duration(done.applies_in_ms)}.`, diff, inUseNotices(done.in_use));
    },
  };
}

export const changeSetting = (setting, current) => ({
  label: "Change",
  title: `Change ${setting.name}`,
  needs: "admin",
  fields: html`<p>${withCode(capitalize(setting.meaning))}.</p>${inputFor(setting, current)}`,
  preview: ({ text }) =>
    previewSettings({ [setting.name]: { number: Number(text), boolean: text === "true", string: text }[typeof current] }),
});

export const setCheckMode = (mode, label) => ({
  label,
  title: `${label} checks`,
  needs: "admin",
  preview: () => previewSettings({ "checks.mode": mode }),
});
