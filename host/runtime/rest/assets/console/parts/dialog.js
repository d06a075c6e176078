// The steps of every change by an operator: preview, reason, confirmation.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Problem, createKey } from "../lib/api.js";
import { reload } from "../lib/live.js";
import { hasRole, isLocked, session, useRole } from "../lib/session.js";
import { createStore, useStore } from "../lib/store.js";
import { Notice } from "./basics.js";
import { ReasonField } from "./fields.js";
import { Form } from "./form.js";
import { SignIn } from "./sign-in.js";

const SIGN_IN = { title: "Sign in" };
const REASON_LENGTH = 200;
const opened = createStore(null);
/** Whether the open dialog has made its change. */
let hasChanged = false;
const close = () => document.querySelector("dialog")?.close();

export const openSignIn = () => opened.set(SIGN_IN);

// A dialog has data of the cluster, which a locked page must not show.
session.subscribe((who) => isLocked(who) && opened.set(null));

const ActionButton = ({ action, style }) =>
  useRole(action.needs) &&
  html`<button class=${style} title=${action.title} onClick=${() => opened.set(action)}>${action.label}…</button>`;

/**
 * A button that opens the dialog of an action, which has:
 *
 * - `label` for the button, `title` for the dialog, and `confirmLabel` if the last button needs another one;
 * - `needs`, the lowest role that sees the button;
 * - optional `fields`, whose values go to `preview`;
 * - `preview(values)`, which changes nothing and returns `{ effect, apply }`, which can also have `isHarmful`;
 * - the optional flags `isHarmful` and `hasNoReason`, and an optional `reason` with another `label` and `maxLength`.
 *
 * `apply(reason, key)` makes the change that `effect` shows. It returns a sentence about the result, or `{ text, more }`
 * with a view to show below the sentence.
 */
export const actionButton = (action, style) =>
  html`<${ActionButton} key=${action.title} action=${action} style=${style} />`;

function Result({ text, more }) {
  const button = useRef();
  useLayoutEffect(() => button.current.focus(), []);
  return html`<div class="stack">
    <div role="alert"><${Notice} tone="good" title=${text} /></div>
    ${more}
    <div class="actions"><button ref=${button} class="primary" onClick=${close}>Done</button></div>
  </div>`;
}

function Steps({ action }) {
  const [plan, setPlan] = useState(null);
  const [result, setResult] = useState(null);
  if (result) return html`<${Result} ...${result.text ? result : { text: result }} />`;
  // One key per plan: if an answer is lost, confirming again does not repeat the change.
  const preview = async (values) => setPlan({ ...(await action.preview(values)), key: createKey() });
  async function confirm({ reason }) {
    try {
      setResult(await plan.apply(reason, plan.key));
      hasChanged = true;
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
  const reasonLabel = `Reason, for the ${session.get().public ? "public " : ""}change log`;
  return html`
    <div hidden=${Boolean(plan)}>
      <${Form} submit=${preview} cancel=${close} label="Preview" submitsAtOnce=${!action.fields}>${action.fields}<//>
    </div>
    ${
      plan &&
      html`<${Form} submit=${confirm} cancel=${close} label=${action.confirmLabel ?? action.label} style=${action.isHarmful || plan.isHarmful ? "danger" : "primary"}>
      <div class="preview" role="region" aria-label="Preview" tabindex="0">${plan.effect}</div>
      ${!action.hasNoReason && html`<${ReasonField} label=${reasonLabel} maxLength=${REASON_LENGTH} ...${action.reason} />`}
      ${action.fields && html`<button type="button" class="link" onClick=${() => setPlan(null)}>Edit the input</button>`}
    <//>`
    }`;
}

/** If the token ends while an action is open, the action starts again after a new sign-in. */
function Content({ action }) {
  const who = useStore(session);
  if (action === SIGN_IN) return html`<${SignIn} cancel=${close} done=${close} />`;
  if (!who.role) return html`<${SignIn} cancel=${close} />`;
  if (hasRole(who, action.needs)) return html`<${Steps} key=${action} action=${action} />`;
  return html`<${Notice} tone="warn" title="This needs the role ${action.needs}, and you have the role ${who.role}">
    <button onClick=${close}>Close</button>
  <//>`;
}

export function Dialogs() {
  const action = useStore(opened);
  const dialog = useRef();
  // One action can lead to the next one in the same dialog.
  useLayoutEffect(() => void (dialog.current?.open || dialog.current?.showModal()), [action]);
  function onClose(event) {
    // The event arrives late, when the next action may be open already.
    if (event.target.open) return;
    opened.set(null);
    // The browser returns the focus to the action's button, which a change often removes.
    if (hasChanged) document.querySelector("main h1")?.focus({ preventScroll: true });
    hasChanged = false;
  }
  return (
    action &&
    html`<dialog ref=${dialog} aria-labelledby="dialog-title" onClose=${onClose}>
    <h2 id="dialog-title">${action.title}</h2>
    <${Content} action=${action} />
  </dialog>`
  );
}

/** Shows its children, which read what is not public, only after a sign-in. `what` completes "Sign in to see". */
export const SignedInOnly = ({ what, children }) =>
  useRole("auditor")
    ? children
    : html`<${Notice} tone="info" title="Sign in to see ${what}"><button onClick=${openSignIn}>Sign in</button><//>`;
