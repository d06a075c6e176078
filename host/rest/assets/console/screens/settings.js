// The cluster's settings.

import { html } from "../vendor/preact.js";
import { getTagged, send } from "../lib/api.js";
import { capitalize, duration, number } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Card, Facts, Loaded, Notice, Page, Search, badge, empty, withCode } from "../parts/basics.js";
import { actionButton } from "../parts/dialog.js";

const VERSIONS = { name: "cluster.accept_versions", meaning: "protocol versions with which followers may join" };
const show = (value) => (typeof value === "number" ? number(value) : String(value));

function inputFor({ min, max, default: initial, words = [] }, value) {
  if (words.length > 0) {
    const option = (word) => html`<option defaultSelected=${word === value}>${word}</option>`;
    return html`<label>New value<select name="text">${words.map(option)}</select></label>`;
  }
  if (typeof value === "string")
    return html`<label>New value<input name="text" defaultValue=${value} required /></label>`;
  if (typeof value === "boolean") {
    return html`<label>New value<select name="text">${[!value, value].map((is) => html`<option>${show(is)}</option>`)}</select></label>`;
  }
  return html`<label>
    New value, from ${number(min)} to ${number(max)}; the default is ${number(initial)}
    <input name="text" type="number" min=${Math.min(min, initial)} max=${max} defaultValue=${value} required />
  </label>`;
}

const change = (setting, current) => ({
  label: "Change",
  title: `Change ${setting.name}`,
  needs: "admin",
  fields: html`<p>${withCode(capitalize(setting.meaning))}.</p>${inputFor(setting, current)}`,
  async preview({ text }) {
    const value = { number: Number(text), boolean: text === "true", string: text }[typeof current];
    const settings = { [setting.name]: value };
    const { data, tag } = await getTagged("v1/settings");
    const { warnings } = await send("POST", "v1/settings/preview", { settings });
    return {
      effect: html`<${Facts} of=${{ From: show(data.settings[setting.name]), To: show(value) }} />
        ${warnings.map(({ text }) => html`<${Notice} tone="warn" title=${withCode(capitalize(text))} />`)}
        ${warnings.length === 0 && html`<p>It applies to the whole cluster. The super has no warning about any node.</p>`}`,
      async apply(reason, key) {
        const done = await send("PUT", "v1/settings", { settings, reason }, { key, tag });
        return `The change applies from round ${done.round}, in about ${duration(done.applies_in_ms)}.`;
      },
    };
  },
});

function Setting({ setting, view }) {
  const value = view.settings[setting.name];
  const next = (setting === VERSIONS && view.next_versions) || view.next;
  const nextValue = next?.accept_versions ?? next?.settings[setting.name] ?? value;
  const initial =
    typeof value === "boolean" ? Boolean(setting.default) : (setting.words?.[setting.default] ?? setting.default ?? value);
  return html`<div class="setting">
    <div><span class="mono">${setting.name}</span><p class="muted">${withCode(capitalize(setting.meaning))}</p></div>
    <div class="number">
      <strong>${show(value)}</strong>
      ${initial !== value && html`<p class="muted">default ${show(initial)}</p>`}
      ${nextValue !== value && html`<p>${badge("scheduled")} ${show(nextValue)} from round ${next.round}</p>`}
    </div>
    ${actionButton(change(setting, value))}
  </div>`;
}

export default function Settings({ query: { q = "" } }) {
  const keys = useResource("v1/settings/keys", { gapMs: Infinity });
  const values = useResource("v1/settings");
  const isFound = ({ name, meaning }) => `${name} ${meaning}`.toLowerCase().includes(q.trim().toLowerCase());
  const found = [...(keys.data?.settings ?? []), VERSIONS].filter(isFound);
  const section = ([name, settings]) => html`<${Card} key=${name} title=${capitalize(name.replace("_", " "))}>
    ${settings.map((setting) => html`<${Setting} key=${setting.name} setting=${setting} view=${values.data} />`)}
  <//>`;
  const sections = [...Map.groupBy(found, ({ name }) => name.split(".")[0])];
  const search = html`<${Search} label="Find a setting" value=${q} onInput=${(event) => setQuery({ q: event.target.value })} />`;
  return html`<${Page} title="Settings" about="They apply to the whole cluster." actions=${search}>
    <${Loaded} from=${keys.data ? values : keys}>
      ${() => (found.length > 0 ? sections.map(section) : empty("No setting matches."))}
    <//>
  <//>`;
}
