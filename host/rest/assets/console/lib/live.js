// The page's only event stream, and the node's status.
//
// Browsers open at most six connections to a host, for all tabs together. So a hidden tab closes its stream.

import { ROOT, get, token } from "./api.js";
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

let source;
let retry;

function disconnect() {
  source?.close();
  clearTimeout(retry);
  streaming.set(false);
}

/** `EventSource` gives up after an error response, as proxies send during a restart. So the page reconnects itself. */
function reconnectLater() {
  disconnect();
  retry = setTimeout(() => connect(reload), RETRY_MS * (0.5 + Math.random()));
}

function connect(onOpen) {
  disconnect();
  if (document.hidden) return;
  source = new EventSource(new URL(`v1/events?kinds=${KINDS}`, ROOT));
  source.onopen = () => {
    streaming.set(true);
    onOpen?.();
  };
  source.onerror = () => {
    reconnectLater();
    events.set({ kind: "tick" });
  };
  source.addEventListener("lagged", reload);
  for (const kind of KINDS) source.addEventListener(kind, ({ data }) => events.set({ kind, data: JSON.parse(data) }));
}

async function readStatus() {
  try {
    status.set({ data: await get("v1/status", { timeoutMs: STATUS_TIMEOUT_MS }), readMs: Date.now() });
  } catch (error) {
    status.set({ ...status.get(), error });
    // A stream does not notice that its network is gone.
    if (error.code === "unreachable" && streaming.get()) reconnectLater();
  }
}

export function startLive() {
  connect();
  keepFresh(readStatus, () => 500);
  setInterval(() => events.set({ kind: "tick" }), TICK_MS);
  document.addEventListener("visibilitychange", () => connect(reload));
  token.subscribe(reload);
}
