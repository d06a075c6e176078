// Starts the console, and shows the screen that the address names.

import { html, render, useEffect, useErrorBoundary } from "./vendor/preact.js";
import { startLive, status } from "./lib/live.js";
import { filterRenderedTexts } from "./lib/plain.js";
import { useResource } from "./lib/resource.js";
import { pageTitle, route } from "./lib/router.js";
import { isOwnOnly, session } from "./lib/session.js";
import { useStore } from "./lib/store.js";
import { Loaded, Notice, Page } from "./parts/basics.js";
import { Shell } from "./parts/shell.js";

// `screen` and `detail` are files in `screens`. `detail` shows one item, as in `#/nodes/KEY`.
// A section with `isListed` is in the navigation only if that function accepts the session.
// `parts/navigation.js` describes `group` and `bar`.
const RECORDS = { path: "records", title: "Records", screen: "records", detail: "record" };
const isSignedIn = (who) => who?.role;
const group = (name, sections) => sections.map((section) => ({ ...section, group: name }));
const SECTIONS = {
  super: [
    ...group("Watch", [
      { path: "", title: "Network", screen: "network", bar: "always" },
      { path: "nodes", title: "Nodes", screen: "nodes", detail: "node", bar: "always" },
      { path: "pool", title: "Pool", screen: "pool", bar: "wide" },
      { path: "supers", title: "Supers", screen: "group" },
      RECORDS,
    ]),
    ...group("Owners", [
      { path: "my-nodes", title: "My nodes", screen: "my-nodes", bar: "always" },
      { path: "payouts", title: "Payouts", screen: "payouts", detail: "payout" },
      { path: "objections", title: "Objections", screen: "objections" },
      { path: "maintenance", title: "Maintenance", screen: "maintenance" },
      { path: "statements", title: "Statements", screen: "statements" },
    ]),
    ...group("Rules", [
      { path: "policies", title: "Policies", screen: "policies", detail: "policies", bar: "wide" },
      { path: "settings", title: "Settings", screen: "settings", bar: "wide" },
      { path: "changes", title: "Changes", screen: "changes", bar: "wide" },
    ]),
    ...group("Access", [
      { path: "invitations", title: "Invitations", screen: "invitations", isListed: isSignedIn },
      { path: "operators", title: "Operators", screen: "operators", isListed: isSignedIn },
    ]),
  ],
  follower: [{ path: "", title: "My node", screen: "follower" }, RECORDS],
  validator: [{ path: "", title: "Validator", screen: "validator" }, RECORDS],
  bootstrap: [{ path: "", title: "Directory", screen: "bootstrap" }],
};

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
  const start = isOwnOnly(useStore(session)) ? "my-nodes" : "";
  const section = SECTIONS[role].find((section) => section.path === (path || start));
  const file = item ? section?.detail : section?.screen;
  const title = [node.error && "Offline", useStore(pageTitle) || section?.title, name || role, "pingward"];
  useEffect(() => {
    document.title = title.filter(Boolean).join(" · ");
  }, title);
  // The key discards a screen's data when the cluster is restored or created again.
  const content = file
    ? html`<${Screen} key=${`${cluster}/${file}/${item}`} file=${file} item=${item} query=${query} />`
    : html`<${Page} title="Not found"><p>A ${role} has no such screen. <a href="#/">Go to the first one.</a></p><//>`;
  return html`<${Shell} role=${role} name=${name} sections=${SECTIONS[role]} current=${section}>${content}<//>`;
}

const root = document.getElementById("app");
filterRenderedTexts();
startLive();
root.replaceChildren();
render(html`<${App} role=${root.dataset.role} name=${root.dataset.name} />`, root);
