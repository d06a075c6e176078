// A check that uses every field of requests and replies. echo.toml has its cases.
import { Outcome, Transport } from './pingward/pingward.js';

let took, cut, wrong;

export function configure() {}

export function about(about) {
  about.transport = Transport.HTTPS;
  took = about.reason('took {micros}');
  cut = about.reason('cut after {number} bytes');
  wrong = about.reason('wrong at {number}');
}

export function prepareOne(seed, nowMs) {
  const headers = { Accept: 'text/plain' };
  return { method: 'POST', path: `/${nowMs}`, headers, body: seed.subarray(0, 4), replyBytes: 8, replyEnd: 'ö' };
}

export function judgeReply(reply) {
  if (reply.truncated) return { outcome: Outcome.UNKNOWN, reason: cut, value: reply.body.length };
  if (reply.header('echo') !== reply.text()) {
    return { outcome: Outcome.FAILED, reason: wrong, value: -reply.sentUs - reply.seed[31] };
  }
  return { outcome: Outcome.PASSED, reason: took, value: reply.receivedUs - reply.sentUs };
}
