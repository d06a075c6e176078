// The values that a change replaces. The super writes their texts, so they are those of the commands.

import { html } from "../vendor/preact.js";
import { capitalize } from "../lib/format.js";
import { withCode } from "./basics.js";

/** `diff` is the field of that name in the API. `none` is the text for an empty one. */
export function ChangedValues({ diff, none, isBrief }) {
  if (diff.length === 0) return none && html`<p>${none}</p>`;
  const item = ({ key, text, meaning }) => html`<li key=${key}>
    <span class="mono">${text}</span>
    ${meaning && !isBrief && html`<p class="muted">${withCode(capitalize(meaning))}</p>`}
  </li>`;
  return html`<ul class="changed-values">${diff.map(item)}</ul>`;
}

/** Repeats the texts after a change, for the result of its dialog. */
export const confirmChanges = (text, diff, more) => ({
  text,
  more: html`<${ChangedValues} diff=${diff} isBrief />${more}`,
});
