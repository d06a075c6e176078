// The address of a screen: `#/path/item?query`. A fragment works behind any proxy.

import { createStore } from "./store.js";

/** Links to `#/pool` lead to the pool's nodes in the table of all nodes. */
function redirect() {
  const [place, search] = location.hash.split("?");
  if (/^#\/pool\/?$/.test(place)) history.replaceState(null, "", `#/nodes?state=in-pool${search ? `&${search}` : ""}`);
}

function parse() {
  redirect();
  const [place, search] = location.hash.split("?");
  const [, path = "", item = ""] = place.split("/");
  // The item becomes part of a request's path, so it has only the characters of keys, digests and names.
  const plainItem = item.replace(/%3a/gi, ":").replace(/^\.|[^\w:.-]/g, "_");
  return { path, item: plainItem, query: Object.fromEntries(new URLSearchParams(search)) };
}

export const route = createStore(parse());
/** The heading of the screen, for the title of the tab. */
export const pageTitle = createStore("");

addEventListener("hashchange", () => {
  route.set(parse());
  scrollTo(0, 0);
  document.querySelector("main").focus({ preventScroll: true });
});

/** Changes parameters of the address without a new entry in the history. An empty value removes a parameter. */
export function setQuery(changes) {
  const entries = Object.entries({ ...route.get().query, ...changes }).filter(([, value]) => value);
  const search = entries.length > 0 ? `?${new URLSearchParams(entries)}`.replaceAll("%2C", ",") : "";
  history.replaceState(null, "", `${location.hash.split("?")[0] || "#/"}${search}`);
  route.set(parse());
}
