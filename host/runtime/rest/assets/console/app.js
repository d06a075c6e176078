// Starts the console, and shows the screen that the address names.

import { html, render, useEffect, useErrorBoundary } from "./vendor/preact.js";
import { startLive, status } from "./lib/live.js";
import { filterRenderedTexts } from "./lib/plain.js";
import { useResource } from "./lib/resource.js";
import { pageTitle, route } from "./lib/router.js";
import { isLocked, isOwnOnly, session } from "./lib/session.js";
import { useStore } from "./lib/store.js";
import { Loaded, Notice, Page } from "./parts/basics.js";
import { Shell } from "./parts/shell.js";

// `screen` and `detail` are files in `screens`. `detail` shows one item, as in `#/nodes/KEY`.
// A section with `isOffered` is in the navigation only if that function accepts the session.
// A section with `isUsed` is always in the bar if that function accepts the network.
// `parts/navigation.js` describes `group` and `bar`.
const RECORDS = { path: "records", title: "Records", screen: "records", detail: "record" };
const isSignedIn = (who) => who?.role;
/** The visitors of a network that only checks services come for those. */
const showsPolicies = (network) => network.pays || network.hasRecords;
const group = (name, sections) => sections.map((section) => ({ ...section, group: name }));
const SECTIONS = {
  super: [
    ...group("Watch", [
      { path: "", title: "Status", screen: "status", bar: "always" },
      { path: "nodes", title: "Nodes", screen: "nodes", detail: "node", bar: "always" },
      { path: "outages", title: "Outages", screen: "outages", bar: "always" },
      { path: "activity", title: "Activity", screen: "activity", bar: "wide" },
      { path: "lists", title: "Lists", screen: "lists" },
      { path: "supers", title: "Supers", screen: "group" },
      { ...RECORDS, isUsed: (network) => network.hasRecords },
    ]),
    ...group("Owners", [
      { path: "my-nodes", title: "My nodes", screen: "my-nodes", bar: "wide" },
      { path: "payouts", title: "Payouts", screen: "payouts", detail: "payout" },
      { path: "objections", title: "Objections", screen: "objections" },
      { path: "maintenance", title: "Maintenance", screen: "maintenance" },
      { path: "statements", title: "Statements", screen: "statements" },
    ]),
    ...group("Rules", [
      { path: "policies", title: "Policies", screen: "policies", detail: "policies", bar: "operators", isUsed: showsPolicies },
      { path: "settings", title: "Settings", screen: "settings", bar: "operators" },
      { path: "changes", title: "Changes", screen: "changes" },
    ]),
    ...group("Access", [
      { path: "invitations", title: "Invitations", screen: "invitations", isOffered: isSignedIn },
      { path: "operators", title: "Operators", screen: "operators", isOffered: isSignedIn },
    ]),
  ],
  follower: [{ path: "", title: "My node", screen: "follower" }, RECORDS],
  validator: [{ path: "", title: "Validator", screen: "validator" }, RECORDS],
  bootstrap: [{ path: "", title: "Directory", screen: "bootstrap" }],
};
/** The screens that an owner's token can read in a private network. */
const OWN_SCREENS = ["my-nodes", "nodes", "node", "outages"];

function Screen({ file, ...props }) {
  const module = useResource(file, { load: () => import(`./screens/${file}.js`), gapMs: Infinity });
  const [crash] = useErrorBoundary(console.error);
  const node = useStore(status);
  // Browsers remember a failed import until the page is reloaded.
  const error = crash ?? module.error;
  if (error) {
    return html`<${Notice} tone="bad" title="This screen cannot be shown" hint=${error.message}>
      <button onClick=${() => location.reload()}>Reload</button>
    <//>`;
  }
  return html`<${Loaded} from=${module.data ? node : module}>
    ${(data) => html`<${module.data.default} status=${data} ...${props} />`}
  <//>`;
}

function App({ role, name }) {
  const { path, item, query } = useStore(route);
  const node = useStore(status);
  const cluster = node.data?.cluster;
  const who = useStore(session);
  const hasPage = role === "super" && who && !isLocked(who) && !isOwnOnly(who);
  const page = useResource(hasPage ? "v1/page" : null, { gapMs: 5_000 });

  const summary = useResource(hasPage ? "v1/followers/summary" : null, { gapMs: (data) => (data?.pays ? Infinity : 15_000) });
  const network = { pays: summary.data?.pays, hasRecords: node.data?.validators > 0 };
  const sections = SECTIONS[role].map((section) => (section.isUsed?.(network) ? { ...section, bar: "always" } : section));

  const start = isOwnOnly(who) ? "my-nodes" : "";
  const section = sections.find((section) => section.path === (path || start));
  const file = item ? section?.detail : section?.screen;
  // Visitors of a network need not know which of its supers answers them.
  const shownName = role === "super" && !who?.role ? "" : name || role;
  const title = [node.error && "Offline", useStore(pageTitle) || section?.title, shownName, page.data?.title ?? "pingward"];
  useEffect(() => {
    document.title = [...new Set(title)].filter(Boolean).join(" · ");
  }, title);
  function content() {
    if (!file) return html`<${Page} title="Not found"><p>A ${role} has no such screen. <a href="#/">Go to the first one.</a></p><//>`;
    if (isOwnOnly(who) && !OWN_SCREENS.includes(file)) {
      return html`<${Page} title=${section.title}>
        <p>This network is private, and your token shows only <a href="#/my-nodes">your own nodes</a>.</p>
      <//>`;
    }
    // The key discards a screen's data when the cluster is restored or created again.
    return html`<${Screen} key=${`${cluster}/${file}/${item}`} file=${file} item=${item} query=${query} page=${page} />`;
  }
  return html`<${Shell} role=${role} name=${shownName} page=${page.data} sections=${sections} current=${section}>${content()}<//>`;
}

const root = document.getElementById("app");
filterRenderedTexts();
startLive();
root.replaceChildren();
render(html`<${App} role=${root.dataset.role} name=${root.dataset.name} />`, root);
