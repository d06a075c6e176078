// The config of a policy: what its keys mean, and the fields that change it.

import { html, useState } from "../vendor/preact.js";
import { NONE, capitalize } from "../lib/format.js";
import { useOnce } from "../lib/resource.js";
import { Loaded, Notice, withCode } from "./basics.js";
import { CheckedInput, NumberInput, PublicityField } from "./fields.js";
import { Table } from "./table.js";

const show = (value) => (value == null ? NONE : JSON.stringify(value));
const KEY_COLUMNS = {
  Key: ({ key }) => html`<span class="mono">${key}</span>`,
  Value: ({ value, readable }) =>
    html`<span class="mono">${show(value)}</span> ${readable && html`<span class="muted">(${readable})</span>`}`,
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

/** The values of the field `source` that name no built-in component. */
export const ACTIVE = "(active)";
const FILE = "(file)";
const BUILTINS = {
  reward: {
    "reward-flat": "the same points for every node",
    "reward-table": "rules by class, latency or age",
    "reward-readings": "points for plausible readings",
    "tor-flags": "more for stable nodes",
    "solana-tvc": "more for faster answers",
    "ripe-atlas": "points by connected time",
    "network-share": "one reward for each network",
    "owner-cap": "a limit for each owner",
    "work-share": "a share by work or stake",
    "rpc-lag": "points by block height",
  },
  ban: {
    "ban-strikes": "strikes in a row",
    "ban-uptime": "a share of uptime",
    "ntp-pool": "a decaying score",
    "cosmos-window": "misses in a window of rounds",
    "storj-online": "a monthly score with a review",
    "oxen-credit": "credit for downtime",
    "lido-csm": "a comparison with the mean",
    "fail2ban-repeat": "a longer ban for each repeat",
    "rpc-ban": "a limit on the lag in blocks",
  },
  signing: { "sign-basic": "a limit on the size", "sign-quota": "a daily quota for each author" },
  check: {
    "check-http": "a web server or mirror",
    "check-tcp": "any TCP service",
    "check-ntp": "a time server",
    "check-dns": "a name server",
  },
};
/** The keys that few need. They are folded until the config has them. */
const RARE_KEYS = { "check-http": ["statuses", "method", "body", "headers", "number", "time_after", "files", "chain_id"] };

const format = (config) => JSON.stringify(config, null, 2);
/** A field has one line, and many protocols need line ends. */
const ESCAPES = { "\r": "\\r", "\n": "\\n", "\\": "\\\\" };
const write = (value) =>
  typeof value === "string" ? value.replace(/[\r\n\\]/g, (sign) => ESCAPES[sign]) : JSON.stringify(value);

function read(text, type) {
  if (text === "") return undefined;
  if (type === "string") return text.replace(/\\[rn\\]/g, (escape) => JSON.parse(`"${escape}"`));
  if (type === "number") return Number(text);
  try {
    return JSON.parse(text);
  } catch {
    // The component rejects the text, and says which form the key needs.
    return text;
  }
}

/** The browser's message has the line and the column. */
function checkJson(text) {
  try {
    if (text.trim()) JSON.parse(text);
    return "";
  } catch (error) {
    return `This is not JSON: ${error.message}`;
  }
}

const checkConfig = (text) => checkJson(text) || (/^\s*(\{|$)/.test(text) ? "" : 'A config is an object, such as {"key": 1}.');

/** Some keys take a text as well as a list, so only a text that begins like JSON must be JSON. */
const checkValue = (text, type) => (type !== "string" && /^\s*[[{]/.test(text) ? checkJson(text) : "");

/** A list of tables, such as rules, with a line for each table. */
const isTables = (value) => Array.isArray(value) && value.some((entry) => typeof entry === "object");
const writeTables = (tables) => `[\n${tables.map((table) => `  ${JSON.stringify(table)}`).join(",\n")}\n]`;

function TablesField({ about, value, onChange }) {
  return html`<label>
    <span class="mono">${about.key}</span>
    <small class="muted">${withCode(capitalize(about.meaning))}. For example: <code>${write(about.example)}</code></small>
    <${CheckedInput} tag="textarea" check=${checkJson} name=${`config.${about.key}`} rows="6" spellcheck=${false} defaultValue=${writeTables(value ?? about.default)}
      onInput=${({ target }) => onChange(read(target.value.trim(), "object"))} />
  </label>`;
}

function KeyField({ about, value, isActive, onChange }) {
  const { key, readable, meaning, example } = about;
  const [name, type] = [`config.${key}`, typeof (about.default ?? example)];
  const [Input, rules] =
    type === "number"
      ? [NumberInput, { allowsFractions: true, min: Number.MIN_SAFE_INTEGER }]
      : [CheckedInput, { check: (text) => checkValue(text, type) }];
  const input =
    type === "boolean"
      ? html`<select name=${name} onChange=${({ target }) => onChange(target.value === "true")}>
        ${[true, false].map((is) => html`<option defaultSelected=${is === (value ?? about.default)}>${String(is)}</option>`)}
      </select>`
      : html`<${Input} ...${rules} name=${name} defaultValue=${value == null ? "" : write(value)}
        placeholder=${example === undefined ? write(about.default) : `e.g. ${write(example)}`}
        autocapitalize="off" spellcheck=${false} onInput=${({ target }) => onChange(read(target.value, type))} />`;
  const now = isActive && type === "number" && about.default !== null;
  return html`<label class="config-key">
    <span>
      <span class="mono">${key}</span>
      <small class="muted">
        ${withCode(capitalize(meaning))}.
      </small>
      ${now && html`<small class="muted">Now ${about.value}${readable && ` (${readable})`}, default ${about.default}.</small>`}
    </span>
    ${input}
  </label>`;
}

/** Edits `text`, the config as JSON. Only built-in components have a `summary`, and a field for each key. */
function ConfigEditor({ name, about: { summary, keys }, isActive, text, setText }) {
  const [wantsJson, setWantsJson] = useState(false);
  // The fields show their own input, so they must not follow the text.
  const [config] = useState(() => (summary ? JSON.parse(text) : {}));
  const intro = summary && html`<p>${summary}</p>`;
  if (wantsJson || !summary) {
    return html`${intro}
      <label>Config, as JSON<${CheckedInput} tag="textarea" check=${checkConfig} rows="6" spellcheck=${false} value=${text} onInput=${({ target }) => setText(target.value)} /></label>
      ${summary && html`<details><summary>What the keys mean</summary><${ConfigKeys} keys=${keys} /></details>`}`;
  }
  const field = (about) => html`<${isTables(about.default) ? TablesField : KeyField} key=${about.key} about=${about} value=${config[about.key]} isActive=${isActive}
    onChange=${(value) => setText((text) => format({ ...JSON.parse(text), [about.key]: value }))} />`;
  // The JSON cannot show a field that is not valid.
  const showJson = ({ target }) => setWantsJson(target.form.reportValidity());
  const rare = keys.filter(({ key }) => RARE_KEYS[name]?.includes(key) && !(key in config));
  return html`${intro}${keys.filter((key) => !rare.includes(key)).map(field)}
    ${rare.length > 0 && html`<details><summary>More keys</summary><div class="stack">${rare.map(field)}</div></details>`}
    <button type="button" class="link" onClick=${showJson}>Edit as JSON</button>`;
}

function SourceFields({ source, active, describe }) {
  // Another component would reject the keys of the active one. A built-in one of the same name is its new version.
  const [text, setText] = useState(format(source === ACTIVE || source === active?.name ? active.config : {}));
  const about = useOnce(async () => {
    if (source === FILE) return {};
    return (source === ACTIVE ? active : await describe(source)).about;
  });
  return html`
    ${source === FILE && html`<label>File<input name="file" type="file" accept=".wasm" required /></label>`}
    <input type="hidden" name="config" value=${text} />
    <${Loaded} from=${about}>
      ${(about) => html`<${ConfigEditor} name=${source === ACTIVE ? active.name : source} about=${about} isActive=${source === ACTIVE} text=${text} setText=${setText} />`}
    <//>
    <small class="muted">The config is public, so do not enter a credential.</small>
    ${
      source === FILE &&
      active &&
      html`<${Notice} tone="info" title="The new component starts with an empty config" hint="A new version of the active one may accept the same keys.">
      <button type="button" onClick=${() => setText(format(active.config))}>Use the active config</button>
    <//>`
    }`;
}

/** The fields `source`, `config` and, for that source, `file`. `describe(name)` returns the preview of a built-in component. */
export function PolicyFields({ slot, active, describe }) {
  const builtins = Object.entries(BUILTINS[slot]).filter(([name]) => name !== active?.name || !active.about.summary);
  const sources = [
    ...(active ? [[ACTIVE, `${active.name ?? "Unnamed"} (active)`]] : []),
    ...builtins.map(([name, use]) => [name, `${name}: ${use}`]),
    [FILE, "Your own .wasm file"],
  ];
  const [source, setSource] = useState(sources[0][0]);
  // The fields of a component stay while another one is chosen, and so keep what was typed. A disabled set is not sent.
  const [seen, setSeen] = useState([source]);
  function choose({ target }) {
    setSource(target.value);
    setSeen([...new Set([...seen, target.value])]);
  }
  const fields = (name) => html`<fieldset key=${name} class="stack" hidden=${name !== source} disabled=${name !== source}>
    <${SourceFields} source=${name} active=${active} describe=${describe} />
  </fieldset>`;
  return html`<label>
      Component
      <select name="source" value=${source} onChange=${choose}>
        ${sources.map(([value, text]) => html`<option value=${value}>${text}</option>`)}
      </select>
    </label>
    ${seen.map(fields)}
    ${slot === "check" && html`<${PublicityField} what="the request" />`}`;
}
