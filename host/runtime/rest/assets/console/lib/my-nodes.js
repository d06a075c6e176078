// The nodes that this browser remembers as its user's own.

import { ROOT } from "./api.js";
import { MAX_KEYS } from "./node-list.js";
import { createSavedStore } from "./store.js";

/** The part of the address of "My nodes" that selects them: `keys=A,B` or `owner=KEY`; empty if there are none. */
export const myNodes = createSavedStore("localStorage", `pingward.my-nodes${ROOT.pathname}`, "");

export const encodeSelection = ({ keys, owner }) => (owner ? `owner=${owner}` : keys.length > 0 ? `keys=${keys}` : "");

/** `parameters` come from an address or from the store. */
export function decodeSelection(parameters) {
  const { keys = "", owner = "" } = Object.fromEntries(new URLSearchParams(parameters));
  const words = (text) => [...new Set(text.toLowerCase().match(/[\w.-]+/g))];
  return { keys: words(keys), owner: words(owner)[0] ?? "" };
}

export function isInMyNodes(node) {
  const { keys, owner } = decodeSelection(myNodes.get());
  return owner
    ? node.owner === owner
    : [node.node, ...node.former_keys.map(({ key }) => key)].some((key) => keys.includes(key));
}

/** Whether the list has room, and does not stand for all nodes of an owner. */
export function canAddToMyNodes() {
  const { keys, owner } = decodeSelection(myNodes.get());
  return !owner && keys.length < MAX_KEYS;
}

export const addToMyNodes = ({ node }) =>
  myNodes.set(encodeSelection({ keys: [...decodeSelection(myNodes.get()).keys, node] }));
