// Fields that several forms have.

import { html, useLayoutEffect, useRef, useState } from "../vendor/preact.js";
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

export const readPublicity = (values) => (values.declare_public ? { declare_public: true } : {});

export const KeyField = (props) =>
  html`<${ExactField} pattern="\\s*[0-9a-fA-F]{64}\\s*" title="64 hex digits" ...${props} />`;

/** An input or, with `tag`, a text area. It shows the problem that `check(text)` returns, and blocks its form until that is empty. */
export function CheckedInput({ tag = "input", check, onInput, ...props }) {
  const [problem, setProblem] = useState("");
  const field = useRef();
  function showProblem() {
    const text = check(field.current.value);
    field.current.setCustomValidity(text);
    setProblem(text);
  }
  useLayoutEffect(showProblem, [props.value]);
  function checkAndForward(event) {
    showProblem();
    onInput?.(event);
  }
  return html`<span class="checked">
    <${tag} ref=${field} autocomplete="off" aria-invalid=${Boolean(problem)} onInput=${checkAndForward} ...${props} />
    <small class="problem" aria-live="polite">${problem}</small>
  </span>`;
}

/** An input of the type `number` would drop the `h` of `1h` without a word. */
export function NumberInput({ min = 0, max = Number.MAX_SAFE_INTEGER, allowsFractions, ...props }) {
  function check(text) {
    if (text === "") return "";
    if (!(allowsFractions ? /^\s*-?\d+(\.\d+)?\s*$/ : /^\s*\d+\s*$/).test(text)) {
      return `Enter a ${allowsFractions ? "" : "whole "}number, without a unit or commas.`;
    }
    if (Number(text) < min) return `Enter at least ${number(min)}.`;
    return Number(text) > max ? `Enter at most ${number(max)}.` : "";
  }
  return html`<${CheckedInput} inputmode=${allowsFractions ? "text" : "numeric"} check=${check} ...${props} />`;
}

export const NumberField = ({ label, ...props }) => html`<label>${label}<${NumberInput} ...${props} /></label>`;

/** `maxlength` would silently cut a pasted text, and counts some characters twice. */
export function ReasonField({ label, maxLength, ...props }) {
  function check(text) {
    const { length } = [...text];
    if (length > maxLength) return `Shorten this text: it has ${number(length)} characters, and the limit is ${number(maxLength)}.`;
    return text && !text.trim() ? "Enter more than spaces." : "";
  }
  return html`<label>${label}<${CheckedInput} name="reason" required check=${check} ...${props} /></label>`;
}

/** A number and a unit, which `readLength` reads. */
export const LengthField = ({ label, amount, unit, units = Object.keys(UNIT_MS), isOptional }) => html`
  <div class="field-row">
    <${NumberField} label=${label} name="length" min=${1} defaultValue=${amount} required=${!isOptional} />
    <select name="unit" aria-label="Unit">${units.map((name) => html`<option defaultSelected=${name === unit}>${name}</option>`)}</select>
  </div>`;

/** The length in ms; undefined if the field is empty. `roundMs` is for the unit `rounds`. */
export const readLength = ({ length, unit }, roundMs) => (length ? length * (UNIT_MS[unit] ?? roundMs) : undefined);
