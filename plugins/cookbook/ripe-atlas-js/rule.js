// RIPE Atlas' credits: points for each minute connected, ten times as many for an anchor, posted at intervals.
//
// The same policy as ../ripe-atlas, which explains it in detail. Config, decisions, reasons and memory are equal, so
// either one can replace the other on a live network.
import { Presence, refuse } from './pingward/pingward.js';
/** @import * as sdk from './pingward/pingward.js' */

const MINUTE_MS = 60_000;

/** Values from the config. */
let creditsPerMinute = 0, anchorClass = 0, anchorFactor = 0, postSecs = 0;

/** Reason codes. */
let posted = 0, counted = 0, down = 0, unknown = 0, notPaid = 0;

/** @type {sdk.Configure} */
export function configure(config) {
  creditsPerMinute = config.integer('credits_per_minute', 15, 0, MINUTE_MS);
  anchorClass = config.integer('anchor_class', 1, 0, 4_294_967_295);
  anchorFactor = config.integer('anchor_factor', 10, 1, MINUTE_MS);
  postSecs = config.integer('post_secs', 60, 0, 2_592_000);

  const ofAnchors = creditsPerMinute * anchorFactor;
  if (ofAnchors > 0 && MINUTE_MS % ofAnchors !== 0) {
    refuse(
      `\`credits_per_minute\` times \`anchor_factor\` (${ofAnchors}) does not divide 60000: a point would be no whole ` +
        'number of milliseconds',
    );
  }
}

/** @type {sdk.Describe} */
export function about(about) {
  // Connected time in milliseconds that is not posted as points yet.
  about.memory(4, 'ripe-atlas/1');

  posted = about.reason(`connected: ${creditsPerMinute} points a minute, posted in this round`);
  counted = about.reason('connected: counted, not yet posted');
  down = about.reason('did not answer');
  unknown = about.reason('was not observed: nothing moves');
  notPaid = about.reason('is suspended; what it is owed stays');
}

/** Whether the time passed a multiple of `post_secs` since the previous settlement. */
let isPosted = false;

/** @type {sdk.Before} */
export function before(round) {
  const period = (/** @type {number} */ ms) => Math.floor(ms / (postSecs * 1000));
  isPosted = postSecs === 0 || period(round.nowMs) !== period(Math.max(round.nowMs - round.elapsedMs, 0));
}

/**
 * The payment for a member in a round.
 * @type {sdk.PayOne}
 */
export function payOne(round, row, memory) {
  const { presence } = row;
  if (presence === Presence.UNKNOWN) return { points: 0, reason: unknown };
  const isUp = presence === Presence.UP;
  if (!isUp && round.suspect) return { points: 0, reason: unknown };
  if (!row.isPaid) return { points: 0, reason: notPaid };

  let owedMs = memory.getUint32(0, true);
  if (isUp) owedMs = Math.min(owedMs + round.intervalMs, 4_294_967_295);

  let points = 0;
  if (isPosted) {
    const perMinute = creditsPerMinute * (anchorClass !== 0 && row.class === anchorClass ? anchorFactor : 1);
    // With 0 points per minute, no time is owed.
    const pointMs = perMinute === 0 ? 0 : MINUTE_MS / perMinute;
    points = pointMs === 0 ? 0 : Math.floor(owedMs / pointMs);
    owedMs = pointMs === 0 ? 0 : owedMs % pointMs;
  }

  memory.setUint32(0, owedMs, true);
  return { points, reason: points > 0 ? posted : isUp ? counted : down };
}
