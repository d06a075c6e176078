// The periods for which people ask for earnings, as the parameters of `/v1/earnings`.

export const BROWSER_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
export const ZONES = [...new Set([BROWSER_ZONE, "UTC", ...Intl.supportedValuesOf("timeZone")])];

/** Today's year, month from 0, and day in a zone. The API accepts zones that a browser may not know. */
function today(timeZone) {
  const parts = (timeZone) =>
    new Intl.DateTimeFormat("en", { timeZone, year: "numeric", month: "numeric", day: "numeric" }).formatToParts();
  let found;
  try {
    found = parts(timeZone);
  } catch {
    found = parts("UTC");
  }
  const { year, month, day } = Object.fromEntries(found.map(({ type, value }) => [type, Number(value)]));
  return [year, month - 1, day];
}

/** `Date.UTC` carries a day or month that is out of range over. */
const date = (...parts) => new Date(Date.UTC(...parts)).toISOString().slice(0, 10);

/** Each has its title, its usual unit, and its first and last day. */
export const PERIODS = {
  "30-days": { title: "Last 30 days", by: "day", days: (y, m, d) => [date(y, m, d - 29), date(y, m, d)] },
  "this-month": { title: "This month", by: "day", days: (y, m, d) => [date(y, m, 1), date(y, m, d)] },
  "last-month": { title: "Last month", by: "day", days: (y, m) => [date(y, m - 1, 1), date(y, m, 0)] },
  "12-months": { title: "Last 12 months", by: "month", days: (y, m, d) => [date(y, m - 11, 1), date(y, m, d)] },
  "this-year": { title: "This year", by: "month", days: (y, m, d) => [date(y, 0, 1), date(y, m, d)] },
  "last-year": { title: "Last year", by: "month", days: (y) => [date(y - 1, 0, 1), date(y, 0, 0)] },
};

export const OTHER_DATES = "other";

/** Completes the parameters of an address. Its dates decide: the `period` is `OTHER_DATES` unless it has these dates today. */
export function readPeriod(query) {
  const tz = query.tz || BROWSER_ZONE;
  const name = Object.hasOwn(PERIODS, query.period) ? query.period : "30-days";
  const [from, to] = PERIODS[name].days(...today(tz));
  const by = ["day", "month"].includes(query.by) ? query.by : PERIODS[name].by;
  const dates = { from: query.from || from, to: query.to || to };
  const isNamed = query.period !== OTHER_DATES && dates.from === from && dates.to === to;
  return { period: isNamed ? name : OTHER_DATES, by, tz, ...dates };
}
