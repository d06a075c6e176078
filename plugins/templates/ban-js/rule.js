// A template for ban policies. It suspends members that miss `limit` rounds in a row until they answer. It never bans.
//
// Change `judgeOne`, and the expected results in cases.toml. `pingward policy build .` builds the component.
import { Presence, Standing, stay } from './pingward/pingward.js';
/** @import * as sdk from './pingward/pingward.js' */

/** Value from the config. */
let limit = 0;

/** Reason codes. */
let missed = 0;

/** @type {sdk.Configure} */
export function configure(config) {
  limit = config.integer('limit', 3, 1, 1000);
}

/** @type {sdk.Describe} */
export function about(about) {
  missed = about.reason(`missed ${limit} rounds in a row`);
}

/**
 * The decision on a member after a round.
 * @type {sdk.JudgeOne}
 */
export function judgeOne(round, row, memory) {
  const { presence } = row;
  if (presence === Presence.UP) return { standing: Standing.GOOD, strikes: 0, until: 0, reason: 0 };
  // No observer had a fair chance to see the member, or it is in maintenance, so nothing changes.
  if (presence === Presence.UNKNOWN || row.inMaintenance) return stay(row);

  const strikes = Math.min(row.strikes + 1, 65535);
  if (strikes < limit) return stay(row, { strikes });
  return { standing: Standing.SUSPENDED, strikes, until: 1, reason: missed };
}
