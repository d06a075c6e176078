// Requests to the public API of the node that served the page.

import { createSavedStore, createStore } from "./store.js";

/** The node's root, including the path prefix of a proxy. */
export const ROOT = new URL("../../", import.meta.url);
// A bookmark may contain the password of a proxy, and `fetch` refuses such URLs.
Object.assign(ROOT, { username: "", password: "" });
/** The longest silence. It is longer than the node's own timeout, whose error says more. */
const TIMEOUT_MS = 35_000;
/** The repeat of a conditional change fails only if the tag changes again between a read and the next request. */
const MAX_ATTEMPTS = 10;

/** The operator's token; empty if nobody is signed in. One proxy can serve several nodes, each with its own token. */
export const token = createSavedStore("sessionStorage", `pingward.token${ROOT.pathname}`, "");
/** Why and when the node has rejected the stored token, as `{ error, timeMs }`; null after a sign-in. */
export const rejection = createStore(null);

/**
 * An error with the `code`, `hint` and `hint_parts` of the API's problems. A replaced key also has a `successor`, an
 * ambiguous name `candidates`, and a forgotten key its `node`.
 */
export class Problem extends Error {
  constructor({ detail, hint, hint_parts, code, successor, candidates, node }) {
    super(detail);
    Object.assign(this, { hint, hint_parts, code, successor, candidates, node });
  }
}

/** A signal that aborts after a time, unless `restart` is called again. */
function createTimeout() {
  const controller = new AbortController();
  let timer;
  const restart = (ms) => {
    clearTimeout(timer);
    timer = setTimeout(() => controller.abort(), ms);
  };
  return { signal: controller.signal, restart, stop: () => clearTimeout(timer) };
}

/** The time that a body needs at 8 kbit/s, ms. A browser does not show the progress of an upload. */
function uploadMs(body = "") {
  const parts = body instanceof FormData ? [...body.values()] : [body];
  return new Blob(parts).size;
}

/** The same response, which calls `onChunk` whenever a part of its body arrives. */
function withProgress(response, onChunk, flush) {
  const transform = (chunk, output) => {
    onChunk();
    output.enqueue(chunk);
  };
  return response.body ? new Response(response.body.pipeThrough(new TransformStream({ transform, flush })), response) : response;
}

/** Sends a request, and returns the response if it succeeded. A `signal` replaces the timeout. */
export async function request(path, { bearer = token.get(), headers, timeoutMs = TIMEOUT_MS, ...options } = {}) {
  const unreachable = (detail) => ({ code: "unreachable", detail, hint: "Check the server and your connection." });
  const timeout = createTimeout();
  timeout.restart(timeoutMs + uploadMs(options.body));
  const response = await fetch(new URL(path, ROOT), {
    signal: timeout.signal,
    ...options,
    // The browser may need the header Authorization for the password of a proxy.
    headers: { ...headers, "pingward-token": bearer },
  }).catch(() => {
    throw new Problem(unreachable("The server does not answer"));
  });
  if (response.ok && options.signal) return response;
  // The timeout of a poll can be short, but the parts of a large answer may arrive far apart.
  const waitForChunk = () => timeout.restart(Math.max(timeoutMs, TIMEOUT_MS));
  waitForChunk();
  if (response.ok) return withProgress(response, waitForChunk, timeout.stop);

  const problem = await response.json().catch(() => null);
  const error = new Problem(problem?.detail ? problem : unreachable(`A proxy answered with status ${response.status}`));
  if (error.code === "bad_token" && bearer && bearer === token.get()) {
    rejection.set({ error, timeMs: Date.now() });
    token.set("");
  }
  throw error;
}

/** Reads the node's own state. That needs no leader, so the console also works while the group does not. */
export async function get(path, options) {
  return (await request(`${path}${path.includes("?") ? "&" : "?"}read=local`, options)).json();
}

/**
 * Reads the cluster's latest state for a preview. The result is the `condition` of the change.
 *
 * `select(data)` returns what the change ends or replaces, which the result has as `shown`.
 */
export async function readCondition(path, select = (data) => data) {
  const response = await request(path);
  const data = await response.json();
  return { data, shown: await select(data), tag: response.headers.get("etag"), readAgain: () => readCondition(path, select) };
}

/** Returns the current tag. Fails with the code `changed` if the preview would show something else. */
async function recheck(condition) {
  const latest = await condition.readAgain();
  if (JSON.stringify(latest.shown) === JSON.stringify(condition.shown)) return latest.tag;
  throw new Problem({ code: "changed", detail: "The cluster changed after this preview" });
}

/**
 * Sends JSON. A request that is repeated with the same `key` takes effect once.
 *
 * With a `condition`, it fails with the code `changed` if the preview would show something else. The supers check the
 * tag, which covers more than that. So the request is repeated with the current tag while the preview is still true.
 */
export async function send(method, path, body, { key, condition } = {}) {
  // A proxy can remove the tags.
  let tag = condition && (condition.tag ?? (await recheck(condition)));
  for (let attempt = 1; ; attempt++) {
    const headers = { "content-type": "application/json", ...(key && { "idempotency-key": key }), ...(tag && { "if-match": tag }) };
    try {
      return await (await request(path, { method, headers, body: JSON.stringify(body) })).json();
    } catch (error) {
      // During an upgrade, some changes accept no tag yet. Then only this page compares.
      const isTagRefused = tag && ["changed", "bad_if_match"].includes(error.code);
      if (!isTagRefused || attempt === MAX_ATTEMPTS) throw error;

      const latestTag = await recheck(condition);
      tag = error.code === "changed" ? latestTag : null;
    }
  }
}

/** A new idempotency key. Pages without TLS have no `crypto.randomUUID`. */
export const createKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
