// Links to files of the API.

import { html, useState } from "../vendor/preact.js";
import { ROOT, request } from "../lib/api.js";
import { session } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Failure } from "./basics.js";

const TIMEOUT_MS = 600_000;
/** The browser needs the address of the data until it has begun to save it. */
const KEEP_MS = 60_000;

async function save(path, name) {
  const href = URL.createObjectURL(await (await request(path, { timeoutMs: TIMEOUT_MS })).blob());
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), KEEP_MS);
}

/**
 * A link that saves a route's answer as the file `name`; with `opens`, it shows the answer instead.
 * A link cannot send a header. So if reads need a token, this is a button, and the page fetches the file.
 */
export function Download({ path, name, opens, children }) {
  const [{ isBusy, error }, setState] = useState({});
  if (useStore(session).public) {
    return html`<a href=${new URL(path, ROOT).href} download=${opens ? undefined : name}>${children}</a>`;
  }
  function onClick() {
    if (isBusy) return;
    setState({ isBusy: true });
    save(path, name).then(
      () => setState({}),
      (error) => setState({ error }),
    );
  }
  return html`<button class="link" aria-disabled=${isBusy} onClick=${onClick}>${children}</button><${Failure} error=${error} />`;
}
