// Values that several components share.

import { useLayoutEffect, useState } from "../vendor/preact.js";

/** A value with listeners. `subscribe` returns the function that ends the subscription. */
export function createStore(value) {
  const listeners = new Set();
  return {
    get: () => value,
    set(next) {
      value = next;
      for (const listener of [...listeners]) listener(next);
    },
    subscribe(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

/** A text in `localStorage` or `sessionStorage`. If the browser blocks storage, it lasts until the next reload. */
export function createSavedStore(storage, key, fallback) {
  const attempt = (use) => {
    try {
      return use(window[storage]);
    } catch {
      return null;
    }
  };
  const store = createStore(attempt((saved) => saved.getItem(key)) ?? fallback);
  store.subscribe((text) => attempt((saved) => (text ? saved.setItem(key, text) : saved.removeItem(key))));
  // Otherwise this tab would later overwrite what another one has saved.
  addEventListener("storage", (event) => {
    if (event.key === key) store.set(attempt((saved) => saved.getItem(key)) ?? fallback);
  });
  return store;
}

/** Returns the store's value, and renders the component again when it changes. */
export function useStore(store) {
  const [, setValue] = useState(store.get());
  useLayoutEffect(() => {
    setValue(store.get());
    return store.subscribe(setValue);
  }, [store]);
  return store.get();
}
