// The frame around every screen: navigation, state of the connection, theme and sign-in.

import { html } from "../vendor/preact.js";
import { ROOT, rejection } from "../lib/api.js";
import { time } from "../lib/format.js";
import { status, streaming } from "../lib/live.js";
import { isLocked, isOwnOnly, session } from "../lib/session.js";
import { createSavedStore, useStore } from "../lib/store.js";
import { Notice, Select, siteLink } from "./basics.js";
import { Dialogs, openSignIn } from "./dialog.js";
import { Navigation } from "./navigation.js";
import { RejectionNotice, SignInPage, SignedIn } from "./sign-in.js";

export const theme = createSavedStore("localStorage", "pingward.theme", "system");
theme.subscribe((name) => (document.documentElement.dataset.theme = name));
const THEMES = Object.entries({ system: "Auto", light: "Light", dark: "Dark" });

addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.key !== "/" || !search || event.target.closest("input, textarea, dialog")) return;
  event.preventDefault();
  search.focus();
});

function ConnectionState({ error }) {
  const isStreaming = useStore(streaming);
  const [tone, text] = error ? ["bad", "Offline"] : isStreaming ? ["good", "Live"] : ["warn", "Connecting"];
  return html`<span role="status" class="badge ${tone}">${text}</span>`;
}

function Staleness({ data, error, readMs, isSignedIn }) {
  if (data && error) {
    const hint = `This page shows data from ${time(readMs)}. It reconnects automatically.`;
    return html`<${Notice} tone="bad" title=${error.message} hint=${hint} />`;
  }
  const isCutOff = data?.role === "super" && (!data.leader || data.alerts?.some(({ code }) => code === "no_majority"));
  const hint = isSignedIn && "This super has no working leader, so it accepts no changes.";
  return isCutOff && html`<${Notice} tone="warn" title="The data on this page may be old" hint=${hint} />`;
}

export function Shell({ role, name, page, sections, current, children }) {
  const node = useStore(status);
  const who = useStore(session);
  const locked = isLocked(who);
  const signInButton = who && !locked && role === "super" && html`<button onClick=${openSignIn}>Sign in</button>`;
  const content = locked
    ? html`<${SignInPage} nodeRole=${role} />`
    : html`
      <${RejectionNotice}>${signInButton}<button onClick=${() => rejection.set(null)}>Dismiss</button><//>
      <${Staleness} ...${node} isSignedIn=${Boolean(who?.role)} />${children}`;
  const isOffered = (section) =>
    section === current ||
    (isOwnOnly(who) ? section.path === "my-nodes" : !section.isOffered || section.isOffered(who));
  return html`
    <header>
      <button class="skip" onClick=${() => document.querySelector("main").focus()}>Skip to content</button>
      <a class="brand" href="#/">
        <img src=${new URL("console/icon.svg", ROOT).href} alt="" width="28" height="28" />
        <span><strong>${page?.title ?? "pingward"}</strong><small>${name}</small></span>
      </a>
      <${Navigation} sections=${locked ? [] : sections.filter(isOffered)} current=${current} isSignedIn=${Boolean(who?.role)} />
      <div class="actions">
        ${!locked && !isOwnOnly(who) && html`<${ConnectionState} error=${node.error} />`}
        <${Select} label="Theme" value=${useStore(theme)} options=${THEMES} onChange=${theme.set} />
        ${who?.role || who?.key ? html`<${SignedIn} />` : signInButton}
      </div>
    </header>
    <main tabindex="-1" class=${node.error ? "offline" : ""}>${content}</main>
    <footer>
      <div class="inline-list">${siteLink(page)}<a href=${new URL("openapi.json", ROOT).href}>Description of the API</a></div>
    </footer>
    <${Dialogs} />`;
}
