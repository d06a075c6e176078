// The building blocks of all screens.

import { html, useLayoutEffect, useState } from "../vendor/preact.js";
import { NONE, capitalize, nodeName, withLocalTimes } from "../lib/format.js";
import { status } from "../lib/live.js";
import { pageTitle } from "../lib/router.js";
import { lackingRoles, session } from "../lib/session.js";
import { STATE_TONES, stateWord } from "../lib/states.js";
import { useStore } from "../lib/store.js";

/** For words other than the states of nodes. */
const TONES = {
  good: ["good", "ready", "signed", "passed", "connected", "active", "leader", "accepted", "admitted", "paid"],
  warn: ["warned", "waiting", "ordered", "suspect", "not checked", "not confirmed", "open"],
  bad: ["failed", "refused", "disconnected", "charged"],
  info: ["probation", "scheduled", "shadow", "staged", "planned"],
};
export const STANDINGS = ["good", "probation", "warned", "suspended", "banned"];
export const toneOf = (word) => Object.keys(TONES).find((tone) => TONES[tone].includes(word)) ?? STATE_TONES[word] ?? "plain";

/** A state as a word, a shape and a colour. */
export const badge = (word) => (word ? html`<span class="badge ${toneOf(word)}">${stateWord(word)}</span>` : NONE);
export const connection = (isConnected) => badge(isConnected ? "connected" : "disconnected");
export const nodeLink = (node) => html`<a class="nowrap" href="#/nodes/${node.node}">${nodeName(node)}</a>`;
export const listLink = (name) => html`<a href="#/nodes?${new URLSearchParams({ list: name })}">${name}</a>`;
export const labelLink = (key, value, text = `${key}=${value}`) =>
  html`<a href="#/nodes?${new URLSearchParams({ label: `${key}=${value}` })}">${text}</a>`;
/** A URL that somebody else has chosen. Only HTTP and HTTPS become links, and search engines give them no weight. */
export const urlLink = (url, text = url) =>
  /^https?:\/\//.test(url) ? html`<a href=${url} rel="nofollow noreferrer" title=${url}>${text}</a>` : (url ?? NONE);
/** The link to the project's site, if the operator has set one. */
export const siteLink = (page) => page?.link && urlLink(page.link, page.link.replace(/^https?:\/\/|\/$/g, ""));
const keepFlag = (part, at) => (at % 2 ? html`<span class="nowrap">${part}</span>` : part);
/** A key or command, which one click selects. No line ends inside a flag. */
export const code = (text) => text &&
  html`<code class=${/^pingward /.test(text) ? "command" : undefined}>${String(text).split(/(?<= )(--[a-z-]{1,20})/).map(keepFlag)}</code>`;
export const empty = (text) => html`<p class="empty">${withCode(text)}</p>`;
/** Shows the parts between backticks as commands. It is only for our own texts, not for reasons. */
export const withCode = (text) => text.split("`").map((part, at) => (at % 2 ? code(part) : part));

/** Tells an operator why buttons are missing. Visitors expect none. */
function RoleNote() {
  const [role, needed] = [useStore(session)?.role, [...new Set(useStore(lackingRoles))]];
  return role && needed.length > 0 && html`<p class="muted">You have the role ${role}. Some changes on this screen need the role ${needed.join(" or ")}.</p>`;
}

export function Page({ title, about, actions, children }) {
  useLayoutEffect(() => {
    pageTitle.set(title);
    return () => pageTitle.get() === title && pageTitle.set("");
  }, [title]);
  return html`
    <div class="page-head">
      <div><h1 tabindex="-1">${title}</h1>${about && html`<p class="muted">${about}</p>`}<${RoleNote} /></div>
      <div class="actions">${actions}</div>
    </div>
    ${children}`;
}

export const Card = ({ title, actions, children }) => html`<section class="card">
  <div class="card-head"><h2>${title}</h2><div class="actions">${actions}</div></div>
  ${children}
</section>`;

/** A card that is closed at first. Its children exist only while it is open, so they read nothing before. */
export function Fold({ id, title, children }) {
  const [isOpen, setOpen] = useState(false);
  return html`<details id=${id} class="fold" onToggle=${(event) => setOpen(event.currentTarget.open)}>
    <summary><h2>${title}</h2></summary>
    ${isOpen && html`<div class="stack">${children}</div>`}
  </details>`;
}

export const Stat = ({ label, value, note }) => html`<div class="stat">
  <div class="muted">${label}</div><strong>${value}</strong><div class="muted">${note}</div>
</div>`;

/** Names with values. Missing values are left out. */
export function Facts({ of }) {
  const known = Object.entries(of).filter(([, value]) => value != null && value !== false && value !== NONE);
  return html`<dl class="facts">${known.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}

/** The screens of a super that do the work of an action: title and path. */
const ACTION_SCREENS = {
  list_changes: ["Changes", "changes"],
  list_nodes: ["Nodes", "nodes"],
  list_objections: ["Objections", "objections"],
  list_operators: ["Operators", "operators"],
  list_outages: ["Outages", "outages"],
  list_payouts: ["Payouts", "payouts"],
  list_policies: ["Policies", "policies"],
  list_settings: ["Settings", "settings"],
  list_supers: ["Supers", "supers"],
  list_tokens: ["Invitations", "invitations"],
  show_policy_status: ["Policies", "policies"],
  show_statements: ["Statements", "statements"],
};
const MACHINES = { this_node: "the node that reports this", member: "the node", owner: "the owner key", super: "a super", validator: "a validator" };

/** An action as a link, or else as a command for its machine. */
function actionText({ kind, machine, machine_name, command, route }) {
  const screen = machine === "any" && status.get().data?.role === "super" && ACTION_SCREENS[kind];
  if (screen) return html`<a href="#/${screen[1]}">${screen[0]}</a>`;
  const place = machine_name ?? MACHINES[machine];
  return html`<span title=${place && `Run it on the machine of ${place}`}>${code(command ?? route)}</span>`;
}

/** The `hint_parts` of the API. The console has no command line, so it leaves out the clauses about options. */
function hintText(parts) {
  const shown = parts.filter(({ option }) => !option);
  return (shown.length > 0 ? shown : parts).map(({ text, action }, at) =>
    action ? actionText(action) : withCode(at === 0 ? capitalize(text) : text),
  );
}

/** A message. `parts` are the `hint_parts` of its hint, if it has any. Its children are the buttons that help. */
export const Notice = ({ tone, title, hint, parts, quote, children }) => html`
  <div class="notice ${tone}">
    <div>
      <strong>${title}</strong>
      ${quote && html`<p><q>${quote}</q></p>`}
      ${hint && html`<p>${parts?.length > 0 ? hintText(parts) : withCode(capitalize(hint))}</p>`}
    </div>
    ${children && html`<div class="actions">${children}</div>`}
  </div>`;

export const Failure = ({ error }) =>
  error && html`<div role="alert"><${Notice} tone="bad" title=${withCode(withLocalTimes(error.message))} hint=${withLocalTimes(error.hint)} parts=${error.hint_parts} /></div>`;

/** Shows a resource: a placeholder, its error, or what the child function makes of its data. */
export function Loaded({ from: { data, error }, label = "Loading…", children }) {
  if (data === undefined) {
    return error ? html`<${Failure} error=${error} />` : html`<p class="empty" aria-busy="true">${label}</p>`;
  }
  // One banner reports a lost connection for the whole page.
  return html`${error?.code !== "unreachable" && html`<${Failure} error=${error} />`}${children(data)}`;
}

/** `options` are pairs of a value and its text. */
export const Select = ({ label, value, options, onChange }) => html`
  <select aria-label=${label} value=${value} onChange=${(event) => onChange(event.target.value)}>
    ${options.map(([option, text]) => html`<option value=${option}>${text}</option>`)}
  </select>`;

/** The search field of a screen. The key `/` leads to it. */
export const Search = ({ label, ...props }) => html`
  <input type="search" aria-label=${label} placeholder=${label} aria-keyshortcuts="/"
    autocapitalize="off" autocomplete="off" spellcheck=${false} ...${props} />`;
