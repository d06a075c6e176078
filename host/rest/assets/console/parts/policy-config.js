// The config of a policy: what its keys mean, and the fields that change it.

import { html, useState } from "../vendor/preact.js";
import { NONE, capitalize } from "../lib/format.js";
import { Notice, withCode } from "./basics.js";
import { Table } from "./table.js";

const show = (value) => (value == null ? NONE : JSON.stringify(value));
const KEY_COLUMNS = {
  Key: ({ key }) => html`<span class="mono">${key}</span>`,
  Value: ({ value, readable }) =>
    html`<span class="mono">${show(value)}</span> ${readable && html`<span class="muted nowrap">(${readable})</span>`}`,
};
const MEANING_COLUMNS = {
  Default: (key) => html`<span class="mono">${show(key.default)}</span>`,
  Meaning: ({ meaning }) => withCode(meaning ?? NONE),
};

/** `keys` are those of a policy's `about`. Only built-in components have meanings and defaults. */
export function ConfigKeys({ keys }) {
  const columns = { ...KEY_COLUMNS, ...(keys.some((key) => key.meaning) && MEANING_COLUMNS) };
  return html`<${Table} rows=${keys} columns=${columns} />`;
}

/** The reasons of a policy state its rules, with the values of its config. */
export const Reasons = ({ reasons }) =>
  reasons.length > 0 &&
  html`<details><summary>The reasons that it can give</summary><ul>${reasons.map((text) => html`<li>${text}</li>`)}</ul></details>`;

const format = (config) => JSON.stringify(config, null, 2);
/** The default tells the type of a key, and so which field it needs. */
const hasField = (key) => ["number", "boolean"].includes(typeof key.default);

function KeyField({ about, onChange }) {
  const { key, value, readable, meaning } = about;
  const name = `config.${key}`;
  const input =
    typeof about.default === "boolean"
      ? html`<select name=${name} onChange=${({ target }) => onChange(target.value === "true")}>
        ${[true, false].map((is) => html`<option defaultSelected=${is === value}>${String(is)}</option>`)}
      </select>`
      : html`<input name=${name} type="number" defaultValue=${value} placeholder=${about.default}
        onInput=${({ target }) => onChange(target.value === "" ? undefined : Number(target.value))} />`;
  return html`<label class="config-key">
    <span>
      <span class="mono">${key}</span>
      <small class="muted">${withCode(capitalize(meaning))}. Now ${show(value)}${readable && ` (${readable})`}, default ${show(about.default)}.</small>
    </span>
    ${input}
  </label>`;
}

/** The fields `file` and `config`. Without a file, they change the config of the `active` policy. */
export function PolicyFields({ active }) {
  const [hasFile, setHasFile] = useState(false);
  const [text, setText] = useState(format(active?.config ?? {}));
  const keys = (!hasFile && active?.about.keys) || [];
  const [wantsJson, setWantsJson] = useState(false);
  const isJson = wantsJson || keys.length === 0 || !keys.every(hasField);
  const name = active?.name ?? "the active policy";
  // Another component would reject the keys of this one.
  function onFile({ target }) {
    const isChosen = target.files.length > 0;
    setHasFile(isChosen);
    setText(format((!isChosen && active?.config) || {}));
  }
  const field = (about) => html`<${KeyField} key=${about.key} about=${about}
    onChange=${(value) => setText((text) => format({ ...JSON.parse(text), [about.key]: value }))} />`;
  const editor = isJson
    ? html`<label>Config, as JSON<textarea name="config" rows="6" spellcheck=${false} value=${text} onInput=${({ target }) => setText(target.value)} /></label>
      ${keys.some((key) => key.meaning) && html`<details><summary>What the keys mean</summary><${ConfigKeys} keys=${keys} /></details>`}`
    : html`${keys.map(field)}<input type="hidden" name="config" value=${text} />
      <button type="button" class="link" onClick=${() => setWantsJson(true)}>Edit as JSON</button>`;
  const file = html`<label key="file">
    ${active ? `Another component, instead of ${name}` : "Component"}
    <input name="file" type="file" accept=".wasm" required=${!active} onChange=${onFile} />
  </label>`;
  return html`
    ${!hasFile && active?.about.summary && html`<p><strong>${name}</strong>: ${active.about.summary}</p>`}
    ${editor}${file}
    ${
      hasFile &&
      active &&
      html`<${Notice} tone="info" title="The new component starts with an empty config" hint="If it is a new version of ${name}, it may accept the same keys.">
      <button type="button" onClick=${() => setText(format(active.config))}>Use the active config</button>
    <//>`
    }`;
}
