// Data of the API that stays fresh while a component shows it.

import { useLayoutEffect, useState } from "../vendor/preact.js";
import { get } from "./api.js";
import { keepFresh } from "./live.js";

const GAP_MS = 2_000;

/**
 * Returns `{ data, error }` for a path; both are missing at first, and if the path is null. Old data stays after an error.
 *
 * - `gapMs` is the least time between two reads, or a function that derives it from the data.
 * - `load(path, previousData, signal)` replaces the plain read.
 */
export function useResource(path, { gapMs = GAP_MS, load = (path) => get(path) } = {}) {
  const [state, setState] = useState({});
  useLayoutEffect(() => {
    if (!path) return;
    const unmounted = new AbortController();
    let latest = { path };
    async function refresh() {
      try {
        latest = { path, data: await load(path, latest.data, unmounted.signal) };
      } catch (error) {
        latest = { ...latest, error };
      }
      if (!unmounted.signal.aborted) setState(latest);
    }
    const stop = keepFresh(refresh, () => {
      if (latest.error) return GAP_MS;
      return typeof gapMs === "function" ? gapMs(latest.data) : gapMs;
    });
    return () => {
      unmounted.abort();
      stop();
    };
  }, [path]);
  return state.path === path ? state : {};
}

/** Like `useResource`, for work that must run only once for its inputs. */
export function useOnce(work, inputs = []) {
  const [state, setState] = useState({});
  useLayoutEffect(() => {
    let isCurrent = true;
    setState({});
    work().then(
      (data) => isCurrent && setState({ data }),
      (error) => isCurrent && setState({ error }),
    );
    return () => (isCurrent = false);
  }, inputs);
  return state;
}
