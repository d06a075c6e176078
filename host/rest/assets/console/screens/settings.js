// The cluster's settings.

import { html } from "../vendor/preact.js";
import { getTagged, send } from "../lib/api.js";
import { capitalize, duration, number } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Card, Loaded, Notice, Page, Search, badge, empty, withCode } from "../parts/basics.js";
import { ChangedValues, confirmChanges } from "../parts/changed-values.js";
import { actionButton } from "../parts/dialog.js";
import { stage } from "../parts/policy-actions.js";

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
    const { tag } = await getTagged("v1/settings");
    const { diff, warnings } = await send("POST", "v1/settings/preview", { settings });
    return {
      effect: html`<${ChangedValues} diff=${diff} none="The setting already has this value." isBrief />
        ${warnings.map(({ text }) => html`<${Notice} tone="warn" title=${withCode(capitalize(text))} />`)}
        ${warnings.length === 0 && html`<p>It applies to the whole cluster. The super has no warning about any node.</p>`}`,
      async apply(reason, key) {
        const done = await send("PUT", "v1/settings", { settings, reason }, { key, tag });
        return confirmChanges(
          `The change applies from round ${done.round}, in about ${duration(done.applies_in_ms)}.`,
          diff,
        );
      },
    };
  },
});

const inWords = (value, readable) =>
  html`<strong>${show(value)}</strong> ${readable && html`<span class="muted">(${readable})</span>`}`;

/** People look for the rules of bans and rewards among the settings, but those are in the configs of policies. */
function PolicyKeys({ slot, policy, keys }) {
  const row = ({ key, meaning, value, readable }) => html`<div class="setting" key=${key}>
    <div><span class="mono">${key}</span>${meaning && html`<p class="muted">${withCode(capitalize(meaning))}</p>`}</div>
    <div class="number">${inWords(typeof value === "object" ? JSON.stringify(value) : value, readable)}</div>
  </div>`;
  const actions = [html`<a href="#/policies/${slot}">Show the policy</a>`, actionButton(stage(slot, policy))];
  return html`<${Card} title="The config of the ${slot} policy" actions=${actions}>${keys.map(row)}<//>`;
}

function Setting({ setting, view }) {
  const value = view.settings[setting.name];
  const next = (setting === VERSIONS && view.next_versions) || view.next;
  const nextValue = next?.accept_versions ?? next?.settings[setting.name] ?? value;
  const initial =
    typeof value === "boolean"
      ? Boolean(setting.default)
      : (setting.words?.[setting.default] ?? setting.default ?? value);
  return html`<div class="setting">
    <div><span class="mono">${setting.name}</span><p class="muted">${withCode(capitalize(setting.meaning))}</p></div>
    <div class="number">
      ${inWords(value, view.readable[setting.name])}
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
  const slots = useResource(q.trim() ? "v1/policies" : null).data?.slots ?? {};
  const policyCards = Object.entries(slots).flatMap(([slot, { active }]) => {
    const keys = active?.about.keys.filter(({ key, meaning }) =>
      isFound({ name: `${slot} ${key}`, meaning: meaning ?? "" }),
    );
    return keys?.length > 0 ? html`<${PolicyKeys} key=${slot} slot=${slot} policy=${active} keys=${keys} />` : [];
  });
  const section = ([name, settings]) => html`<${Card} key=${name} title=${capitalize(name.replace("_", " "))}>
    ${settings.map((setting) => html`<${Setting} key=${setting.name} setting=${setting} view=${values.data} />`)}
  <//>`;
  const sections = [...Map.groupBy(found, ({ name }) => name.split(".")[0])];
  const search = html`<${Search} label="Find a setting" value=${q} onInput=${(event) => setQuery({ q: event.target.value })} />`;
  return html`<${Page} title="Settings" about=${html`They apply to the whole cluster. The rules of bans and rewards are in the <a href="#/policies">policies</a>.`} actions=${search}>
    <${Loaded} from=${keys.data ? values : keys}>
      ${() => (found.length + policyCards.length > 0 ? [...policyCards, ...sections.map(section)] : empty("No setting matches."))}
    <//>
  <//>`;
}
