// The field in which people name their nodes.

import { html, useState } from "../vendor/preact.js";
import { Problem, get } from "../lib/api.js";
import { short, splitList } from "../lib/format.js";
import { MAX_KEYS } from "../lib/node-list.js";
import { Failure } from "./basics.js";
import { ExactField } from "./fields.js";

const isKey = (text) => /^[0-9a-f]{64}$/.test(text);

function checkSize(keys) {
  if (keys.length <= MAX_KEYS) return keys;
  throw new Problem({
    detail: `A list has at most ${MAX_KEYS} nodes`,
    hint: "For more, give them one owner key, clear the list, and enter that key.",
  });
}

/** Anybody can take any name. So a key comes first, and a name must be unique. */
function pick(text, nodes) {
  const byKey = nodes.filter(({ node }) => text.length >= 8 && node.startsWith(text));
  const found = byKey.length > 0 ? byKey : nodes.filter(({ name }) => name === text);
  if (found.length === 1) return found[0].node;
  if (found.length === 0) {
    throw new Problem({ detail: `No node has the name or key ${text}`, hint: "A node's own page shows both." });
  }
  const keys = found.slice(0, 10).map(({ node }) => `\`${short(node)}\``);
  throw new Problem({
    detail: `Several nodes match ${text}`,
    hint: `Enter the key of yours instead: ${keys.join(", ")}.`,
  });
}

/** The selection that has the `keys` and the nodes in the text. */
async function extend(keys, text) {
  const terms = checkSize(splitList(text));
  if (terms.length === 0) return { keys };

  const mayBeOwner = terms.length === 1 && isKey(terms[0]);
  const owned = mayBeOwner ? (await get(`v1/nodes?limit=${MAX_KEYS + 1}&owner=${terms[0]}`)).nodes.map(({ node }) => node) : [];
  // An owner key also covers future nodes, but it can stand for the list only if no node is lost.
  if (owned.length > 0) {
    return keys.every((key) => owned.includes(key)) ? { owner: terms[0] } : { keys: checkSize([...new Set([...keys, ...owned])]) };
  }

  const { nodes } = await get(`v1/nodes?role=follower&limit=1000&keys=${terms.map(encodeURIComponent)}`);
  return { keys: checkSize([...new Set([...keys, ...terms.map((term) => pick(term, nodes))])]) };
}

export function NodePicker({ keys, onChange }) {
  const [{ isBusy, error }, setState] = useState({});
  async function onSubmit(event) {
    event.preventDefault();
    if (isBusy) return;
    const form = event.target;
    setState({ isBusy: true });
    try {
      onChange(await extend(keys, new FormData(form).get("nodes")));
      form.reset();
      setState({});
    } catch (error) {
      setState({ error });
    }
  }
  return html`<form class="stack" onSubmit=${onSubmit}>
    <div class="field-row">
      <${ExactField} label="Names or keys of your nodes, or your owner key" name="nodes" placeholder="home-1, home-2" required />
      <button class=${keys.length > 0 ? "" : "primary"} aria-disabled=${isBusy}>Add</button>
    </div>
    <${Failure} error=${error} />
  </form>`;
}
