// A template for signing policies. It signs records with a text of at most `limit` bytes, and refuses all others.
//
// Change `reviewOne`, and the expected results in cases.toml. `pingward policy build .` builds the component.
import { textOf } from './pingward/pingward.js';
/** @import * as sdk from './pingward/pingward.js' */

/** Value from the config. */
let limit = 0;

/** Reason codes. */
let tooLong = 0, noText = 0;

/** @type {sdk.Configure} */
export function configure(config) {
  limit = config.integer('limit', 1000, 1, 65536);
}

/** @type {sdk.Describe} */
export function about(about) {
  tooLong = about.reason(`the body has more than ${limit} bytes`);
  noText = about.reason('the body is no text');
}

/**
 * Returns 0 to sign a record, or the reason for refusing it, which its author gets.
 * @type {sdk.ReviewOne}
 */
export function reviewOne(batch, record) {
  if (record.body.length > limit) return tooLong;
  if (textOf(record.body) === null) return noText;
  return 0;
}
