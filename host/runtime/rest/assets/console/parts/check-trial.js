// Tries a check on one node, inside the preview of a change.

import { html, useState } from "../vendor/preact.js";
import { capitalize, nodeName, roundTrip } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { Failure, Notice, code } from "./basics.js";
import { ExactField } from "./fields.js";

const OUTCOMES = { passed: ["good", "passed"], failed: ["bad", "failed"], unknown: ["warn", "could not be checked"] };

function Result({ trial }) {
  const { outcome, text, observer, duration_us } = trial.check;
  const [tone, verb] = OUTCOMES[outcome];
  const duration = duration_us && `, in ${roundTrip(duration_us)}`;
  return html`<${Notice} tone=${tone} title="${nodeName(trial)} ${verb}" hint=${text && capitalize(text)} />
    ${trial.url && html`<p class="muted">${code(trial.url)} from ${observer}${duration}</p>`}`;
}

/** `run(node)` returns the super's preview with a `trial`. A preview is inside a form, so this cannot be one. */
export function CheckTrial({ run }) {
  const nodes = useResource("v1/nodes?role=follower&sort=-uptime_hour_percent&limit=100", { gapMs: Infinity }).data?.nodes ?? [];
  const [typed, setTyped] = useState("");
  const [{ isBusy, trial, error }, setState] = useState({});
  const suggested = nodes.find(({ endpoint }) => endpoint) ?? nodes[0];
  // The suggestion arrives late, so it must not enter a field in which somebody may be typing.
  const placeholder = suggested && nodeName(suggested);
  const node = typed.trim() || placeholder;
  async function start(event) {
    event.preventDefault();
    if (isBusy || !node) return;
    setState({ isBusy: true });
    setState(await run(node).catch((error) => ({ error })));
  }
  return html`<div class="field-row">
      <${ExactField} label="Try it on one node; the result counts for nothing" list="trial-nodes" placeholder=${placeholder ?? "name or key"}
        value=${typed} onInput=${({ target }) => setTyped(target.value)} onKeyDown=${(event) => event.key === "Enter" && start(event)} />
      <button type="button" aria-disabled=${Boolean(isBusy) || !node} onClick=${start}>${isBusy ? "Trying…" : "Try"}</button>
      <datalist id="trial-nodes">${nodes.map((one) => html`<option value=${nodeName(one)} />`)}</datalist>
    </div>
    <div class="stack" role="status">${trial && html`<${Result} trial=${trial} />`}</div>
    <${Failure} error=${error} />`;
}
