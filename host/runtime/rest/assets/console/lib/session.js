// Who is signed in, and what that allows. The node enforces the rights; the page only leaves out what would be refused.

import { rejection, request, token } from "./api.js";
import { createStore, useStore } from "./store.js";

/** Each role has the rights of those before it. */
const ROLES = ["auditor", "operator", "admin"];
/** Most public reads ignore the token, so only a new check notices that it has expired or was revoked. */
const CHECK_GAP_MS = 4_000;

/** `/v1/whoami`, as `{ name, role, key, expires_ms, public, shows_addresses }`; null until the node has answered. */
export const session = createStore(null);
let checkedMs = 0;

/** Whether the node shows nothing until somebody signs in. */
export const isLocked = (who) => Boolean(who && !who.public && !who.role && !who.key);
/** Whether the node shows only the nodes of the key that has signed the token. */
export const isOwnOnly = (who) => Boolean(who?.key && !who.public);
export const hasRole = (who, role) => ROLES.indexOf(who?.role) >= ROLES.indexOf(role);
export const useRole = (role) => hasRole(useStore(session), role);

/** The role that each hidden button of the screen needs. */
export const lackingRoles = createStore([]);

const identify = async (bearer, options) => (await request("v1/whoami?read=local", { ...options, bearer })).json();

/** Reads the session, unless it is fresh or cannot change. */
export async function checkSession(options) {
  const [who, bearer] = [session.get(), token.get()];
  if (who && ((who.public && !bearer) || performance.now() - checkedMs < CHECK_GAP_MS)) return;
  const latest = await identify(bearer, options);
  checkedMs = performance.now();
  if (bearer === token.get()) session.set(latest);
}

/** Stores the token only if the node accepts it. */
export async function signIn(bearer) {
  const who = await identify(bearer);
  rejection.set(null);
  // The token comes first, because the session's listeners send requests.
  token.set(bearer);
  session.set(who);
}

export const signOut = () => token.set("");

token.subscribe((bearer) => {
  if (!bearer && session.get()) session.set({ public: session.get().public });
});
