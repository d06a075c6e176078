// The rules of sign-quota, which read every fact about an author.
import { Standing, refuse } from './pingward/pingward.js';

let records, bytes, membersOnly, refused;

export function configure(config) {
  records = config.integer('records_per_day', 1e15, 1, 1e15);
  bytes = config.integer('bytes_per_day', 1e15, 1, 1e15);
  membersOnly = config.boolean('members_only', false);
}

export function about(about) {
  refused = about.reason('refused');
}

export function reviewOne(batch, { body, facts }) {
  const isStranger = !facts.isMember && !facts.isOwner;
  if (isStranger !== (facts.standing === null)) refuse('only strangers have no standing');
  if (membersOnly && (isStranger || facts.standing === Standing.BANNED)) return refused;
  return facts.recordsToday < records && facts.bytesToday + body.length <= bytes ? 0 : refused;
}
