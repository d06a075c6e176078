// Fields that several forms have.

import { html, useState } from "../vendor/preact.js";
import { number } from "../lib/format.js";

const UNIT_MS = { minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

/** A field for a key, a name or an address, which browsers must not correct. */
export const ExactField = ({ label, ...props }) => html`
  <label>${label}<input autocapitalize="off" autocomplete="off" spellcheck=${false} ...${props} /></label>`;

/** The field `declare_public`, which is empty unless the operator overrules the super. `what` is the subject of its label. */
export const PublicityField = ({ what }) => html`
  <label>If ${what} seems to contain a secret<select name="declare_public">
    <option value="">Refuse it</option>
    <option value="true">Declare it public</option>
  </select></label>`;

/** A super of the previous release refuses the field in some requests, so it is sent only if it is set. */
export const readPublicity = (values) => (values.declare_public ? { declare_public: true } : {});

export const KeyField = (props) =>
  html`<${ExactField} pattern="\\s*[0-9a-fA-F]{64}\\s*" title="64 hex digits" ...${props} />`;

/** `maxlength` would silently cut a pasted text, and counts some characters twice. */
export function ReasonField({ label, maxLength }) {
  const [problem, setProblem] = useState("");
  function onInput({ target }) {
    const { length } = [...target.value];
    const text =
      length > maxLength
        ? `Shorten this text: it has ${number(length)} characters, and the limit is ${number(maxLength)}.`
        : "";
    target.setCustomValidity(text);
    setProblem(text);
  }
  return html`<label>
    ${label}
    <input name="reason" autocomplete="off" required aria-invalid=${Boolean(problem)} onInput=${onInput} />
    <small class="problem" aria-live="polite">${problem}</small>
  </label>`;
}

/** A number and a unit, which `readLength` reads. */
export const LengthField = ({ label, amount, unit, units = Object.keys(UNIT_MS), isOptional }) => html`
  <div class="field-row">
    <label>${label}<input name="length" type="number" min="1" defaultValue=${amount} required=${!isOptional} /></label>
    <select name="unit" aria-label="Unit">${units.map((name) => html`<option defaultSelected=${name === unit}>${name}</option>`)}</select>
  </div>`;

/** The length in ms; undefined if the field is empty. `roundMs` is for the unit `rounds`. */
export const readLength = ({ length, unit }, roundMs) => (length ? length * (UNIT_MS[unit] ?? roundMs) : undefined);
