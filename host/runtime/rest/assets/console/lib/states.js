// The words and colours for the states that the API sends. The console derives no state itself.

/** From the best state to the worst. A test compares this table with the API's enum. */
export const STATE_TONES = {
  up: "good",
  no_traffic: "warn",
  suspended: "severe",
  down: "bad",
  doubtful: "doubt",
  maintenance: "info",
  absent: "bad",
  banned: "bad",
  outdated: "severe",
  retired: "plain",
  expelled: "bad",
  dropped: "plain",
  unknown: "plain",
};
export const STATES = Object.keys(STATE_TONES);
export const stateWord = (state) => state.replaceAll("_", " ");
/** Whether a node no longer belongs to the network. Its last standing then means nothing. */
export const hasLeft = ({ state }) => ["retired", "expelled", "dropped"].includes(state);
/** As the API's filter has it: a listed node serves its ban as a suspension, and probation follows a ban. */
export const standingOf = (node) => (node.banned ? "banned" : node.ban_ended ? "probation" : node.standing);
/** The standing, if it adds something to the state. "Good" would mislead beside a node that is down, and "probation" before its return. */
export const notableStanding = (node) => !hasLeft(node) && !node.ban_ended && !["good", node.state].includes(standingOf(node)) && standingOf(node);

/** For the network, and for a group of nodes. */
export const HEALTH_TONES = { healthy: "good", degraded: "warn", down: "bad", unknown: "plain", empty: "plain" };
