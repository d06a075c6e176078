// The steps of every change by an operator: preview, reason, confirmation.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Problem, createKey, token } from "../lib/api.js";
import { reload } from "../lib/live.js";
import { hasRole, lackingRoles, session, useRole } from "../lib/session.js";
import { createStore, useStore } from "../lib/store.js";
import { Notice } from "./basics.js";
import { ReasonField } from "./fields.js";
import { Form } from "./form.js";
import { SignIn } from "./sign-in.js";

const SIGN_IN = { title: "Sign in" };
const REASON_LENGTH = 200;
const STALE = "The cluster changed after this preview";
const opened = createStore(null);
/** Whether a change is in flight. Closing the dialog would not stop it, but would lose its result. */
const sending = createStore(false);
/** Whether the result has a secret that is shown only once. Only the button closes the dialog then. */
const showsSecret = createStore(false);
const mustStay = () => sending.get() || showsSecret.get();
/** Whether the open dialog has made its change. */
let hasChanged = false;
const close = () => document.querySelector("dialog")?.close();

export const openSignIn = () => opened.set(SIGN_IN);

addEventListener("beforeunload", (event) => void (mustStay() && event.preventDefault()));

function ActionButton({ action, style }) {
  const isAllowed = useRole(action.needs);
  useLayoutEffect(() => {
    if (isAllowed) return;
    lackingRoles.set([...lackingRoles.get(), action.needs]);
    return () => lackingRoles.set(lackingRoles.get().toSpliced(lackingRoles.get().indexOf(action.needs), 1));
  }, [isAllowed, action.needs]);
  return isAllowed && html`<button class=${style} title=${action.title} onClick=${() => opened.set(action)}>${action.label}…</button>`;
}

/**
 * A button that opens the dialog of an action, which has:
 *
 * - `label` for the button, `title` for the dialog, and `confirmLabel` if the last button needs another one;
 * - `needs`, the lowest role that sees the button;
 * - optional `fields`, whose values go to `preview`;
 * - `preview(values)`, which changes nothing and returns `{ effect, apply }`, which can also have `isHarmful`;
 * - the optional flags `isHarmful` and `hasNoReason`, and an optional `reason` with another `label` and `maxLength`.
 *
 * `effect` names all that the change ends or replaces. `preview` reads that with `readCondition`.
 *
 * `apply(reason, key)` makes the change, and sends that condition along. It returns a sentence about the result, or
 * `{ text, more }` with a view to show below the sentence, and with `hasSecret` if that view cannot be shown again.
 */
export const actionButton = (action, style) =>
  html`<${ActionButton} key=${action.title} action=${action} style=${style} />`;

function Result({ text, more, hasSecret = false }) {
  const button = useRef();
  useLayoutEffect(() => button.current.focus(), []);
  useLayoutEffect(() => {
    showsSecret.set(hasSecret);
    return () => showsSecret.set(false);
  }, []);
  function done() {
    showsSecret.set(false);
    close();
  }
  return html`<div class="stack">
    <div role="alert"><${Notice} tone="good" title=${text} /></div>
    ${more}
    <div class="actions"><button ref=${button} class="primary" onClick=${done}>Done</button></div>
  </div>`;
}

/** Takes the place of an action's forms while the session does not allow it. */
function NewSignIn({ who, needs }) {
  return html`<div class="stack">
    ${who.role && html`<${Notice} tone="warn" title="This needs the role ${needs}, and you have the role ${who.role}" />`}
    <p>Sign in to continue. What you have entered stays.</p>
    <${SignIn} cancel=${close} />
  </div>`;
}

/** Stays until the result is known, because a later error says nothing about the attempt that got no answer. */
function Unanswered({ plan: { isStale, unanswered } }) {
  function advice() {
    if (isStale) return "Your earlier attempt may be what has changed the cluster.";
    // Each token has idempotency keys of its own.
    if (unanswered.bearer !== token.get()) return "You have signed in again since, so confirming may repeat it. Look at the change log first.";
    return "Confirm it again to see its result: it takes effect only once. If you cancel, any new token is lost.";
  }
  return html`<div role="alert"><${Notice} tone="warn" title="The change may have been made" hint=${advice()} /></div>`;
}

function Steps({ action }) {
  const [who, isSending] = [useStore(session), useStore(sending)];
  const [plan, setPlan] = useState(null);
  const [result, setResult] = useState(null);
  const typedReason = useRef("");
  // The change can end the session, so its result comes first.
  if (result) return html`<${Result} ...${result.text ? result : { text: result }} />`;

  // One key per plan: if an answer is lost, confirming again does not repeat the change.
  const preview = async (values) => setPlan({ ...(await action.preview(values)), values, key: createKey() });
  async function confirm({ reason }) {
    const bearer = token.get();
    sending.set(true);
    try {
      setResult(await plan.apply(reason?.trim(), plan.key));
      hasChanged = true;
    } catch (error) {
      const isStale = error.code === "changed";
      const isUnanswered = !(error instanceof Problem) || ["unreachable", "outcome_unknown"].includes(error.code);
      setPlan({ ...plan, isStale, unanswered: plan.unanswered ?? (isUnanswered ? { bearer } : null) });
      if (isStale) throw new Problem({ detail: STALE, hint: `${plan.unanswered ? "" : "Nothing was done. "}Preview it again.` });
      throw isUnanswered ? new Problem({ detail: error.message }) : error;
    } finally {
      sending.set(false);
      reload();
    }
  }

  const next = plan?.isStale
    ? { submit: () => preview(plan.values), label: "Preview again" }
    : { submit: confirm, label: action.confirmLabel ?? action.label, style: action.isHarmful || plan?.isHarmful ? "danger" : "primary", isBinding: true };
  // Another input or reason would be another request.
  const isFixed = isSending || Boolean(plan?.unanswered);
  const reason = { label: `Reason, for the ${who.public ? "public " : ""}change log`, maxLength: REASON_LENGTH, ...action.reason };
  // The forms are only hidden, so that they keep what was typed.
  const isAllowed = hasRole(who, action.needs) || isSending;
  return html`
    ${!isAllowed && html`<${NewSignIn} who=${who} needs=${action.needs} />`}
    <div hidden=${!isAllowed || Boolean(plan)}>
      <${Form} submit=${preview} cancel=${close} label="Preview" submitsAtOnce=${!action.fields}>${action.fields}<//>
    </div>
    <div hidden=${!isAllowed}>
      ${
        plan &&
        html`<${Form} key=${plan.key} cancel=${close} ...${next}>
        <div class="preview" role="region" aria-label="Preview" tabindex="0">${plan.effect}</div>
        ${
          !action.hasNoReason &&
          html`<${ReasonField} ...${reason} readOnly=${isFixed} defaultValue=${typedReason.current}
          onInput=${({ target }) => (typedReason.current = target.value)} />`
        }
        ${action.fields && html`<button type="button" class="link" disabled=${isFixed} onClick=${() => setPlan(null)}>Edit the input</button>`}
        ${plan.unanswered && html`<${Unanswered} plan=${plan} />`}
      <//>`
      }
    </div>`;
}

export function Dialogs() {
  const [action, isSending, hasSecret] = [useStore(opened), useStore(sending), useStore(showsSecret)];
  const dialog = useRef();
  // One action can lead to the next one in the same dialog.
  useLayoutEffect(() => void (dialog.current?.open || dialog.current?.showModal()), [action]);
  function onClose(event) {
    // The event arrives late, when the next action may be open already.
    if (event.target.open) return;
    // A browser that ignores `closedby` still closes the dialog at Escape.
    if (mustStay()) return event.target.showModal();

    opened.set(null);
    // The browser returns the focus to the action's button, which a change often removes.
    if (hasChanged) document.querySelector("main h1")?.focus({ preventScroll: true });
    hasChanged = false;
  }
  return (
    action &&
    html`<dialog ref=${dialog} aria-labelledby="dialog-title" closedby=${isSending || hasSecret ? "none" : "closerequest"} onClose=${onClose}>
    <h2 id="dialog-title">${action.title}</h2>
    ${action === SIGN_IN ? html`<${SignIn} cancel=${close} done=${close} />` : html`<${Steps} key=${action} action=${action} />`}
  </dialog>`
  );
}

/** Shows its children, which read what is not public, only after a sign-in. `what` completes "Sign in to see". */
export const SignedInOnly = ({ what, children }) =>
  useRole("auditor")
    ? children
    : html`<${Notice} tone="info" title="Sign in to see ${what}"><button onClick=${openSignIn}>Sign in</button><//>`;
