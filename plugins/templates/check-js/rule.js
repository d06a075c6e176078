// A template for checks. It requests the page `path`, and passes if the status is 200 and the body contains `text`.
//
// Change `prepareOne`, `judgeReply`, and the expected results in cases.toml. `pingward policy build .` builds the
// component.
import { Outcome, REPLY_BYTES, Transport, refuse } from './pingward/pingward.js';
/** @import * as sdk from './pingward/pingward.js' */

/** Values from the config. */
let path = '', text = '';

/** Reason codes. */
let status = 0, noText = 0;

/** @type {sdk.Configure} */
export function configure(config) {
  path = config.string('path', '/');
  if (!path.startsWith('/')) refuse('`path` must begin with /');
  text = config.string('text', 'ok');
}

/** @type {sdk.Describe} */
export function about(about) {
  about.transport = Transport.HTTP;
  // The node's owner sees these texts, with the verdict's value in place of `{number}`.
  status = about.reason('answered {number}');
  noText = about.reason('the page lacks the expected text');
}

/**
 * Builds the request for one member. Use the seed's first 24 bytes for what it must not know beforehand.
 * The config is public: for a credential, send `{secret}`, which a super replaces from its `checks.secret_file`.
 * @type {sdk.PrepareOne}
 */
export function prepareOne(seed, nowMs) {
  return { method: 'GET', path, replyBytes: REPLY_BYTES };
}

/**
 * Judges one reply. The member chooses every byte of it, so never throw here.
 * @type {sdk.JudgeReply}
 */
export function judgeReply(reply) {
  if (reply.status !== 200) return { outcome: Outcome.FAILED, reason: status, value: reply.status };
  if (!reply.contains(text)) return { outcome: Outcome.FAILED, reason: noText };
  return { outcome: Outcome.PASSED, reason: status, value: reply.status };
}
