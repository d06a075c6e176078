// All nodes in memory, so that searching, sorting and scrolling need no request.
//
// The whole list is read rarely. In between, events update the standings, and only the rows in view are read again.

import { useEffect, useState } from "../vendor/preact.js";
import { get } from "./api.js";
import { events } from "./live.js";
import { useResource } from "./resource.js";

export const MAX_NODES = 50_000;
/** The pause between two reads grows with the list, so their cost per second does not: 5 minutes at 10,000 nodes. */
const GAP_MS_PER_NODE = 30;
const MIN_GAP_MS = 2_000;
/** The API accepts this number of keys in a query. */
export const MAX_KEYS = 100;

/** Applies an event to the nodes, and returns whether one of them changed. */
function applyEvent(nodes, { kind, data }) {
  const node = kind === "standing" && nodes.get(data.node);
  if (node) node.standing = data.to;
  return Boolean(node);
}

async function readAll(path, signal, showPart) {
  const [nodes, meanwhile] = [new Map(), []];
  const unsubscribe = events.subscribe((event) => meanwhile.push(event));
  let next;
  try {
    do {
      const page = await get(next ? `${path}&after=${next}` : path);
      for (const node of page.nodes) nodes.set(node.node, node);
      next = page.next;
      if (next) showPart?.({ path, nodes, isLoading: true });
    } while (next && nodes.size < MAX_NODES && !signal.aborted);
  } finally {
    unsubscribe();
  }
  for (const event of meanwhile) applyEvent(nodes, event);
  return { nodes, isCut: Boolean(next), readMs: Date.now() };
}

/** Returns a resource with `nodes`, a map by key. `version` changes whenever a standing does. `owner` is optional. */
export function useNodeList(owner) {
  const path = `v1/nodes?limit=1000${owner ? `&owner=${encodeURIComponent(owner)}` : ""}`;
  const [part, setPart] = useState();
  const [version, setVersion] = useState(0);
  const { data = part?.path === path ? part : undefined, error } = useResource(path, {
    load: (path, previous, signal) => readAll(path, signal, previous ? null : setPart),
    gapMs: ({ nodes }) => Math.max(MIN_GAP_MS, nodes.size * GAP_MS_PER_NODE),
  });
  useEffect(() => {
    if (!data) return;
    let frame;
    return events.subscribe((event) => {
      if (!applyEvent(data.nodes, event)) return;
      // A round can move hundreds of nodes. They are sorted once.
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(setVersion);
    });
  }, [data]);
  return { data, error, version };
}

/** Updates the rows in place once scrolling has stopped. Their order stays, so that nothing moves under the pointer. */
export function useFreshRows(rows, total) {
  const keys =
    total * GAP_MS_PER_NODE > MIN_GAP_MS
      ? rows
          .slice(0, MAX_KEYS)
          .map((row) => row.node)
          .join()
      : "";
  const [restingKeys, setRestingKeys] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setRestingKeys(keys), 300);
    return () => clearTimeout(timer);
  }, [keys]);
  const { data } = useResource(keys && keys === restingKeys ? `v1/nodes?keys=${keys}` : null);
  const [, setApplied] = useState();
  useEffect(() => {
    for (const fresh of data?.nodes ?? []) Object.assign(rows.find((row) => row.node === fresh.node) ?? {}, fresh);
    setApplied(data);
  }, [data]);
}
