// A template for reward policies. It pays `points` for each round in which a member answers, and twice as many after
// 100 rounds in the queue.
//
// Change `payOne`, and the expected results in cases.toml. `pingward policy build .` builds the component.
import { Presence } from './pingward/pingward.js';
/** @import * as sdk from './pingward/pingward.js' */

/** Number of rounds after which a member gets twice the points. */
const LOYAL = 100;

/** Value from the config. */
let points = 0;

/** Reason codes. */
let answered = 0, loyal = 0;

/** @type {sdk.Configure} */
export function configure(config) {
  points = config.integer('points', 10, 0, 1000);
}

/** @type {sdk.Describe} */
export function about(about) {
  answered = about.reason('answered');
  loyal = about.reason(`answered, and has been here for ${LOYAL} rounds`);
}

/**
 * The payment for a member in a round. The host does not pay members that end the round suspended or banned.
 * @type {sdk.PayOne}
 */
export function payOne(round, row, memory) {
  // The member did not answer, or no observer had a fair chance to see it.
  if (row.presence !== Presence.UP) return { points: 0, reason: 0 };
  if (row.age >= LOYAL) return { points: 2 * points, reason: loyal };
  return { points, reason: answered };
}
