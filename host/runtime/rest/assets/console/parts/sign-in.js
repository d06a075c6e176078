// Signing in, and who is signed in.

import { html } from "../vendor/preact.js";
import { Problem, get, rejection } from "../lib/api.js";
import { short, time } from "../lib/format.js";
import { session, signIn, signOut } from "../lib/session.js";
import { useStore } from "../lib/store.js";
import { Notice, withCode } from "./basics.js";
import { Form } from "./form.js";

const SOURCE_ON_SUPERS =
  "Use your token from `pingward operators add`, or the file `admin.token` in this super's data folder; " +
  "`pingward demo` shows it in its terminal. Owners get one from `pingward owner token`.";
const SOURCE_ELSEWHERE = "The token is in the file `admin.token` in this node's data folder.";

/** Says why the page has signed out, if the node has rejected the token. */
export function RejectionNotice({ children }) {
  const why = useStore(rejection);
  return (
    why &&
    html`<div role="alert">
      <${Notice} tone="warn" title="You were signed out at ${time(why.timeMs)}: ${why.error.message}" hint=${why.error.hint} parts=${why.error.hint_parts}>${children}<//>
    </div>`
  );
}

/** The browser submits no form while its required box is empty. It counts loopback as secure. */
const PlainHttpQuestion = () => html`<${Notice} tone="warn" title="This connection is not encrypted"
    hint=${"Others on the network could read the token. Use an SSH tunnel, or set `rest.tls_cert` and `rest.tls_key`."} />
  <label class="consent"><input name="allow_http" type="checkbox" required />Send the token without encryption</label>`;

/** `nodeRole` is the role of the node that serves the page. */
export function SignIn({ nodeRole = "super", cancel, done }) {
  async function submit(values) {
    const bearer = values.token.trim();
    // A header cannot carry other characters.
    if (!/^[!-~]+$/.test(bearer)) {
      throw new Problem({ detail: "This is not a token", hint: "Paste only the token: it has no spaces." });
    }
    await signIn(bearer);
    done?.();
    const { key } = session.get();
    if (!key) return;
    const isOwner = (await get(`v1/nodes?limit=1&owner=${key}`)).nodes.length > 0;
    location.hash = `#/my-nodes?${isOwner ? "owner" : "keys"}=${key}`;
  }
  return html`<${Form} submit=${submit} cancel=${cancel} label="Sign in">
    <${RejectionNotice} />
    <p>${withCode(nodeRole === "super" ? SOURCE_ON_SUPERS : SOURCE_ELSEWHERE)} Only this tab stores the token.</p>
    <label>Token<input name="token" type="password" autocomplete="off" required /></label>
    ${!isSecureContext && html`<${PlainHttpQuestion} />`}
  <//>`;
}

/** Takes the place of every screen while reads need a token. */
export const SignInPage = ({ nodeRole }) => html`<section class="card sign-in">
  <h1>Sign in</h1>
  <p>This node shows its data only with a token.</p>
  <${SignIn} nodeRole=${nodeRole} />
</section>`;

export function SignedIn() {
  const { key, expires_ms: expiresMs, ...operator } = useStore(session);
  const { name, role } = key ? { name: short(key), role: "own nodes" } : operator;
  const validity = expiresMs ? `valid until ${time(expiresMs)}` : "does not expire";
  return html`<div class="signed-in">
    <span class="identity" title="${name ?? "The admin token"}: ${validity}"><strong>${name ?? "admin token"}</strong><small>${role}</small></span>
    <button onClick=${signOut}>Sign out</button>
  </div>`;
}
