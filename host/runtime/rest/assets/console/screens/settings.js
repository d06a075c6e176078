// The cluster's settings.

import { html } from "../vendor/preact.js";
import { capitalize } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { setQuery } from "../lib/router.js";
import { Card, Loaded, Page, Search, badge, empty, withCode } from "../parts/basics.js";
import { actionButton } from "../parts/dialog.js";
import { stage } from "../parts/policy-actions.js";
import { changeSetting, showValue } from "../parts/setting-actions.js";

const VERSIONS = { name: "cluster.accept_versions", meaning: "protocol versions with which nodes may join" };
const READINGS = {
  name: "readings.names",
  meaning: "names of the readings that supers keep from pongs, with commas between them; at most 8",
  default: "",
};

const inWords = (value, readable) =>
  html`<strong>${showValue(value)}</strong> ${readable && html`<span class="muted">(${readable})</span>`}`;

/** People look for the rules of bans and rewards among the settings, but those are in the configs of policies. */
function PolicyKeys({ slot, policy, keys }) {
  const row = ({ key, meaning, value, readable }) => html`<div class="setting" key=${key}>
    <div><span class="mono">${key}</span>${meaning && html`<p class="muted">${withCode(capitalize(meaning))}</p>`}</div>
    <div class="number">${inWords(typeof value === "object" ? JSON.stringify(value) : value, readable)}</div>
  </div>`;
  const actions = [html`<a href="#/policies/${slot}">Show the policy</a>`, actionButton(stage(slot, policy))];
  return html`<${Card} title="The config of the ${slot} policy" actions=${actions}>${keys.map(row)}<//>`;
}

function Setting({ setting, view, hasCheck }) {
  const value = view.settings[setting.name];
  const next = (setting === VERSIONS && view.next_versions) || view.next;
  const nextValue = next?.accept_versions ?? next?.settings[setting.name] ?? value;
  const initial =
    typeof value === "boolean"
      ? Boolean(setting.default)
      : (setting.words?.[setting.default] ?? setting.default ?? value);
  const inUse = view.in_use?.find(({ key }) => key === setting.name);
  // Without a check, `observe` does nothing and `enforce` stops all pay. So the link replaces the button.
  const lacksCheck = setting.name === "checks.mode" && !hasCheck;
  return html`<div class="setting">
    <div>
      <span class="mono">${setting.name}</span><p class="muted">${withCode(capitalize(setting.meaning))}</p>
      ${inUse && html`<p>${inUse.text}.</p>`}
      ${lacksCheck && html`<p>No check is active. <a href="#/policies/check">Choose a check first</a></p>`}
    </div>
    <div class="number">
      ${inWords(value, view.readable[setting.name])}
      ${inUse && html`<p><span class="badge warn">in use</span> ${showValue(inUse.used)}</p>`}
      ${initial !== value && html`<p class="muted">default ${showValue(initial)}</p>`}
      ${nextValue !== value && html`<p>${badge("scheduled")} ${showValue(nextValue)} from round ${next.round}</p>`}
    </div>
    ${!(lacksCheck && nextValue === "off") && actionButton(changeSetting(setting, value))}
  </div>`;
}

export default function Settings({ query: { q = "" } }) {
  const keys = useResource("v1/settings/keys", { gapMs: Infinity });
  const values = useResource("v1/settings");
  const isFound = ({ name, meaning }) => `${name} ${meaning}`.toLowerCase().includes(q.trim().toLowerCase());
  const found = [...(keys.data?.settings ?? []), READINGS, VERSIONS].filter(isFound);
  const slots = useResource("v1/policies").data?.slots;
  const hasCheck = !slots || Boolean(slots.check?.active ?? slots.check?.scheduled?.policy);
  const policyCards = Object.entries((q.trim() && slots) || {}).flatMap(([slot, { active }]) => {
    const keys = active?.about.keys.filter(({ key, meaning }) =>
      isFound({ name: `${slot} ${key}`, meaning: meaning ?? "" }),
    );
    return keys?.length > 0 ? html`<${PolicyKeys} key=${slot} slot=${slot} policy=${active} keys=${keys} />` : [];
  });
  const section = ([name, settings]) => html`<${Card} key=${name} title=${capitalize(name.replace("_", " "))}>
    ${settings.map((setting) => html`<${Setting} key=${setting.name} setting=${setting} view=${values.data} hasCheck=${hasCheck} />`)}
  <//>`;
  const sections = [...Map.groupBy(found, ({ name }) => name.split(".")[0])];
  const search = html`<${Search} label="Find a setting" value=${q} onInput=${(event) => setQuery({ q: event.target.value })} />`;
  return html`<${Page} title="Settings" about=${html`They apply to the whole cluster. The rules of bans and rewards are in the <a href="#/policies">policies</a>.`} actions=${search}>
    <${Loaded} from=${keys.data ? values : keys}>
      ${() => (found.length + policyCards.length > 0 ? [...policyCards, ...sections.map(section)] : empty("No setting matches."))}
    <//>
  <//>`;
}
