// The page's only event stream, and the node's status.
//
// Browsers open at most six connections to a host, for all tabs together. So a hidden tab closes its stream.

import { get, request, token } from "./api.js";
import { readEvents } from "./event-stream.js";
import { checkSession, isLocked, isOwnOnly, session } from "./session.js";
import { createStore } from "./store.js";

/** Records and claims are left out, because there can be thousands per second. */
const KINDS = ["round", "standing", "policy", "leader", "settings", "change", "suspect", "clock", "owner"];
/** Some changes have no event, such as a validator that disconnects. */
const TICK_MS = 5_000;
const RETRY_MS = 2_000;
const STATUS_TIMEOUT_MS = 10_000;

/** The latest event, as `{ kind, data }`. The page adds the kinds `tick` and `reload`. */
export const events = createStore(null);
/** Whether the stream is open. */
export const streaming = createStore(false);
/** `/v1/status`, as `{ data, error, readMs }`. */
export const status = createStore({});

/** Makes every screen read its data at once. */
export const reload = () => events.set({ kind: "reload" });

/**
 * Calls `refresh` now, and after events: one call at a time, with at least `gapMs()` between two.
 * Returns the function that ends this.
 */
export function keepFresh(refresh, gapMs) {
  let timer;
  let [isStale, isUrgent, isRunning, isStopped, endedMs] = [true, true, false, false, 0];
  async function runIfDue() {
    clearTimeout(timer);
    if (!isStale || isRunning || isStopped || document.hidden) return;
    const waitMs = isUrgent ? 0 : endedMs + gapMs() - performance.now();
    if (waitMs > 0) {
      timer = setTimeout(runIfDue, Math.min(waitMs, TICK_MS));
      return;
    }
    [isStale, isUrgent, isRunning] = [false, false, true];
    await refresh();
    [isRunning, endedMs] = [false, performance.now()];
    runIfDue();
  }
  const unsubscribe = events.subscribe(({ kind }) => {
    isStale = true;
    isUrgent ||= kind === "reload";
    runIfDue();
  });
  runIfDue();
  return () => {
    isStopped = true;
    unsubscribe();
  };
}

/** Aborts the open stream. */
let stream;
let retry;

const canRead = () => Boolean(session.get()) && !isLocked(session.get());

function disconnect() {
  stream?.abort();
  clearTimeout(retry);
  streaming.set(false);
}

function reconnectLater() {
  disconnect();
  retry = setTimeout(() => connect(reload), RETRY_MS * (0.5 + Math.random()));
}

async function follow(signal, onOpen) {
  // With the cache, a second tab would wait for the end of the first tab's response.
  const options = { signal, cache: "no-store", headers: { accept: "text/event-stream" } };
  const response = await request(`v1/events?kinds=${KINDS}`, options);
  if (signal.aborted) return;
  streaming.set(true);
  onOpen?.();
  for await (const event of readEvents(response)) {
    if (event.kind === "lagged") reload();
    else if (KINDS.includes(event.kind)) events.set(event);
  }
}

function connect(onOpen) {
  disconnect();
  if (document.hidden || !canRead() || isOwnOnly(session.get())) return;
  stream = new AbortController();
  const { signal } = stream;
  // The next read of the status reports why the stream has ended.
  function onEnd() {
    if (signal.aborted) return;
    reconnectLater();
    events.set({ kind: "tick" });
  }
  follow(signal, onOpen).then(onEnd, onEnd);
}

async function readStatus() {
  const options = { timeoutMs: STATUS_TIMEOUT_MS };
  try {
    await checkSession(options);
    const who = session.get();
    const data =
      canRead() && (isOwnOnly(who) ? { cluster: who.cluster, time_ms: who.time_ms } : await get("v1/status", options));
    // The user can sign out during the request.
    status.set(data && canRead() ? { data, readMs: Date.now() } : {});
  } catch (error) {
    // The rejected token is removed, so the next read goes without it.
    if (error.code === "bad_token" && !token.get()) return reload();
    // The node has restarted with `rest.public = false`.
    if (error.code === "no_token" && !token.get()) return session.set({ public: false });
    status.set({ ...status.get(), error });
    // A stream does not notice that its network is gone.
    if (error.code === "unreachable" && streaming.get()) reconnectLater();
  }
}

export function startLive() {
  // The token with which the page reads; null while it cannot read.
  let reader;
  session.subscribe(() => {
    const next = canRead() ? token.get() : null;
    if (next === reader) return;
    const isFirst = reader === undefined;
    reader = next;
    if (!canRead()) status.set({});
    connect();
    // Later, so that the screens have first stopped the reads that the new session does not allow.
    if (!isFirst) setTimeout(reload);
  });
  keepFresh(readStatus, () => 500);
  setInterval(() => events.set({ kind: "tick" }), TICK_MS);
  document.addEventListener("visibilitychange", () => connect(reload));
}
