// Pays one decimal digit for each extra column. columns.toml has its cases.
import { Extra } from './pingward/pingward.js';

export function configure() {}

export function about(about) {
  const labels = [Extra.hasLabel('country', 'NZ'), Extra.sameLabel('country')];
  for (const name of [...labels, Extra.OWNER, Extra.AWAY_MS, Extra.RESPONSE_US, Extra.LISTED]) about.column(name);
}

export function payOne(round, row) {
  return { points: round.extra.reduce((points, { values }) => 10 * points + values[row.index], 0), reason: 0 };
}
