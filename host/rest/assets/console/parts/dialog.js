// The steps of every change by an operator: sign in, preview, reason, confirmation.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Problem, createKey, get, token } from "../lib/api.js";
import { reload } from "../lib/live.js";
import { createStore, useStore } from "../lib/store.js";
import { Failure, Notice, withCode } from "./basics.js";

const SIGN_IN = { title: "Sign in as the operator" };
const opened = createStore(null);
const close = () => document.querySelector("dialog")?.close();

export const openSignIn = () => opened.set(SIGN_IN);

/**
 * A button that opens the dialog of an action, which has:
 *
 * - `label` for the button and `title` for the dialog;
 * - optional `fields`, whose values go to `preview`;
 * - `preview(values)`, which changes nothing and returns `{ effect, apply }`;
 * - the optional flags `isHarmful` and `hasNoReason`.
 *
 * `apply(reason, key)` makes the change that `effect` shows, and returns a sentence about the result.
 */
export const actionButton = (action, style) =>
  html`<button class=${style} title=${action.title} onClick=${() => opened.set(action)}>${action.label}…</button>`;

/** A form that runs one `submit(values)` at a time, and shows its error. */
function Form({ submit, label, style = "primary", submitsAtOnce, children }) {
  const [{ isBusy, error }, setState] = useState({});
  const form = useRef();
  async function onSubmit(event) {
    event?.preventDefault();
    if (isBusy) return;
    const values = Object.fromEntries(new FormData(form.current));
    setState({ isBusy: true });
    setState(
      await submit(values).then(
        () => ({}),
        (error) => ({ error }),
      ),
    );
  }
  useLayoutEffect(() => {
    form.current.querySelector("input, select, textarea, button").focus();
    if (submitsAtOnce) onSubmit();
  }, []);
  return html`<form ref=${form} onSubmit=${onSubmit}>
    ${children}
    <${Failure} error=${error} />
    <div class="actions">
      <button type="button" onClick=${close}>Cancel</button>
      <button class=${style} aria-disabled=${isBusy}>${isBusy ? "Working…" : label}</button>
    </div>
  </form>`;
}

function SignIn() {
  async function submit(values) {
    const bearer = values.token.trim();
    if (!/^[0-9a-f]{64}$/i.test(bearer)) {
      throw new Problem({ detail: "A token has 64 hex digits", hint: "Paste the whole token." });
    }
    await get("v1/cluster/members", { bearer });
    if (opened.get() === SIGN_IN) close();
    token.set(bearer);
  }
  return html`<${Form} submit=${submit} label="Sign in">
    <p>${withCode("The token is in the file `admin.token` in this super's data folder; `pingward demo` shows it in its terminal. Only this tab stores it.")}</p>
    ${
      !isSecureContext &&
      html`<${Notice} tone="warn" title="This connection is not encrypted"
      hint="Others on the network can read the token. Prefer an SSH tunnel or a proxy with TLS." />`
    }
    <label>Operator's token<input name="token" type="password" autocomplete="off" required /></label>
  <//>`;
}

function Result({ text }) {
  const button = useRef();
  useLayoutEffect(() => button.current.focus(), []);
  return html`<div class="stack">
    <div role="alert"><${Notice} tone="good" title=${text} /></div>
    <div class="actions"><button ref=${button} class="primary" onClick=${close}>Done</button></div>
  </div>`;
}

function Steps({ action }) {
  const [plan, setPlan] = useState(null);
  const [result, setResult] = useState(null);
  if (result) return html`<${Result} text=${result} />`;
  // One key per plan: if an answer is lost, confirming again does not repeat the change.
  const preview = async (values) => setPlan({ ...(await action.preview(values)), key: createKey() });
  async function confirm({ reason }) {
    try {
      setResult(await plan.apply(reason, plan.key));
    } catch (error) {
      if (error.code !== "changed") throw error;
      throw new Problem({
        detail: "The cluster changed after this preview",
        hint: "Nothing was done. Cancel and start again.",
      });
    } finally {
      reload();
    }
  }
  return html`
    <div hidden=${Boolean(plan)}>
      <${Form} submit=${preview} label="Preview" submitsAtOnce=${!action.fields}>${action.fields}<//>
    </div>
    ${
      plan &&
      html`<${Form} submit=${confirm} label=${action.label} style=${action.isHarmful ? "danger" : "primary"}>
      <div class="preview" role="region" aria-label="Preview" tabindex="0">${plan.effect}</div>
      ${
        !action.hasNoReason &&
        html`<label>
        Reason, for the public change log<input name="reason" maxlength="200" autocomplete="off" required />
      </label>`
      }
      ${action.fields && html`<button type="button" class="link" onClick=${() => setPlan(null)}>Edit the input</button>`}
    <//>`
    }`;
}

export function Dialogs() {
  const action = useStore(opened);
  const needsToken = !useStore(token) || action === SIGN_IN;
  const dialog = useRef();
  useLayoutEffect(() => void dialog.current?.showModal(), [action]);
  // The event arrives late, when the next action may be open already.
  const onClose = (event) => event.target.open || opened.set(null);
  return (
    action &&
    html`<dialog ref=${dialog} aria-labelledby="dialog-title" onClose=${onClose}>
    <h2 id="dialog-title">${action.title}</h2>
    ${needsToken ? html`<${SignIn} />` : html`<${Steps} key=${action} action=${action} />`}
  </dialog>`
  );
}
