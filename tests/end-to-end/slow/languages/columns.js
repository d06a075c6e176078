// Pays one decimal digit for each extra column. columns.toml has its cases.
import { Extra } from './pingward/pingward.js';

export function configure() {}

export function about(about) {
  const labels = [Extra.hasLabel('country', 'NZ'), Extra.sameLabel('country')];
  for (const name of [...labels, Extra.OWNER, Extra.AWAY_MS, Extra.RESPONSE_US, Extra.LISTED]) about.column(name);
  about.column(Extra.number('bytes'));
  about.column(Extra.reading('temp'));
}

export function payOne(round, row) {
  const digits = round.extra.map(({ values }) => values[row.index]);
  const [bytes, temp] = digits.splice(-2);
  digits.push(bytes === Extra.NO_NUMBER ? 9 : bytes / 1e9, temp === Extra.NO_NUMBER ? 9 : temp / -500_000);
  return { points: digits.reduce((points, digit) => 10 * points + digit, 0), reason: 0 };
}
