// All nodes in memory, so that searching, sorting and scrolling need no request.
//
// The whole list is read rarely. In between, only the rows in view are read again.

import { useEffect, useState } from "../vendor/preact.js";
import { get } from "./api.js";
import { useResource } from "./resource.js";
import { isOwnOnly, session } from "./session.js";

export const MAX_NODES = 50_000;
/** The pause between two reads grows with the list, so their cost per second does not: 5 minutes at 10,000 nodes. */
const GAP_MS_PER_NODE = 30;
const MIN_GAP_MS = 2_000;
export const gapFor = (nodes) => Math.max(MIN_GAP_MS, nodes * GAP_MS_PER_NODE);
/** The API accepts this number of keys in a query. */
export const MAX_KEYS = 100;

/** The uptimes of the daily bars. They come from history, and the table must also work if that cannot be read. */
async function readUptimes() {
  if (isOwnOnly(session.get())) return {};
  return get("v1/page/uptimes").then(
    ({ uptimes }) => uptimes,
    () => ({}),
  );
}

/** Yields the pages of a list of nodes. */
async function* pagesOf(path, signal) {
  let next;
  do {
    const page = await get(next ? `${path}&after=${next}` : path);
    yield page;
    next = page.next;
  } while (next && !signal.aborted);
}

/** A `load` for `useResource` that joins the `nodes` of all pages. */
export async function readPages(path, _previous, signal) {
  const nodes = [];
  for await (const page of pagesOf(path, signal)) nodes.push(...page.nodes);
  return { nodes };
}

async function readAll(path, previous, signal, showPart) {
  const nodes = new Map();
  const pendingUptimes = readUptimes();
  let next;
  for await (const page of pagesOf(path, signal)) {
    const uptimes = await pendingUptimes;
    for (const node of page.nodes) {
      node.uptime = uptimes[node.node] ?? previous?.nodes.get(node.node)?.uptime;
      nodes.set(node.node, node);
    }
    next = page.next;
    if (next && !previous) showPart({ path, nodes, isLoading: true });
    if (nodes.size >= MAX_NODES) break;
  }
  return { nodes, isCut: Boolean(next), readMs: Date.now() };
}

/** Returns a resource with `nodes`, a map by key. Each node also has its `uptime`. `owner` is optional. */
export function useNodeList(owner) {
  const path = `v1/nodes?limit=1000${owner ? `&owner=${encodeURIComponent(owner)}` : ""}`;
  const [part, setPart] = useState();
  const { data = part?.path === path ? part : undefined, error } = useResource(path, {
    load: (path, previous, signal) => readAll(path, previous, signal, setPart),
    gapMs: ({ nodes }) => gapFor(nodes.size),
  });
  return { data, error };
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
