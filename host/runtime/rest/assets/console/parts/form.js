// The form of a dialog or of the sign-in.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
import { Failure } from "./basics.js";

/** A form that runs one `submit(values)` at a time, and shows its error. With `isBinding`, a running one cannot be cancelled. */
export function Form({ submit, cancel, label, style = "primary", submitsAtOnce, isBinding, children }) {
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
  // Enter can submit a long form while its end is out of view.
  useLayoutEffect(() => void (error && form.current.lastElementChild.scrollIntoView({ block: "nearest" })), [error]);
  return html`<form ref=${form} onSubmit=${onSubmit}>
    ${children}
    <${Failure} error=${error} />
    <div class="actions">
      ${cancel && html`<button type="button" disabled=${isBinding && isBusy} onClick=${cancel}>Cancel</button>`}
      <button class=${style} aria-disabled=${isBusy}>${isBusy ? "Working…" : label}</button>
    </div>
  </form>`;
}
