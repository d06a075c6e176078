// Numbers, times and keys as text.

/** Stands for an unknown value. */
export const NONE = "–";

const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 2 });
const PERCENT = new Intl.NumberFormat("en", { maximumFractionDigits: 2, roundingMode: "floor" });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const optional = (format) => (value) => (value == null ? NONE : format(value));
const pad = (value) => String(value).padStart(2, "0");

export const number = optional(NUMBER.format);
export const compact = optional(COMPACT.format);
/** Rounds down, so that only a node without a miss has 100 %. */
export const percent = optional((value) => `${PERCENT.format(value)} %`);
export const roundTrip = optional((us) => `${(us / 1000).toFixed(1)} ms`);
export const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`;
/** An amount with its sign. */
export const signed = optional((value) => (value > 0 ? "+" : "") + number(value));
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** The items of a list that somebody has typed or pasted. */
export const splitList = (text) => [...new Set(text.toLowerCase().match(/[^\s,;]+/g))];

/** The first 8 digits of a key or digest, which the API and the commands accept too. */
export const short = optional((id) => id.replace("sha256:", "").slice(0, 8));
export const nodeName = (node) => node.name || short(node.node);
/** The order of the command line: `home-2` before `home-10`. */
export const compareTexts = new Intl.Collator("en", { numeric: true }).compare;
export const policyName = (policy) =>
  policy?.digest ? `${policy.name ?? "unnamed"} (${short(policy.digest)})` : "no policy";

/** Who changed a standing. The change log has the operator's name. */
export const actor = (by) => (["policy", "host", "cluster"].includes(by) ? by : "operator");

/** The time of day, in the browser's zone. */
export function clock(ms) {
  const date = new Date(ms);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(pad).join(":");
}

/** The date, in the browser's zone. */
export function day(ms) {
  const date = new Date(ms);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export const dayAndClock = optional((ms) => `${day(ms)} ${clock(ms)}`);

/** The time of day, with the date unless it is today. */
export const time = optional((ms) => (day(ms) === day(Date.now()) ? clock(ms) : dayAndClock(ms)));

/** The API writes the times within its sentences in UTC. This shows them like all other times. */
export const withLocalTimes = (text) =>
  text?.replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\dZ)/g, (utc, date, hour) => {
    const ms = Date.parse(`${date}T${hour}`);
    return Number.isNaN(ms) ? utc : time(ms);
  });

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

/** A duration as the command line writes it: rounded down to two units; below a minute, to a tenth of a second. */
export const duration = optional((ms) => {
  const step = ms >= DAY ? HOUR : ms >= HOUR ? MINUTE : ms >= MINUTE ? 1000 : ms >= 1000 ? 100 : 1;
  return exactDuration(Math.max(0, ms - (ms % step)));
});

/** A duration that is not rounded, such as `6 min 40 s`, so that two different values never look the same. */
export function exactDuration(ms) {
  if (ms > 0 && ms < 1000) return `${ms} ms`;
  const whole = (size, within) => Math.floor((ms % within) / size);
  const parts = { d: whole(DAY, Infinity), h: whole(HOUR, DAY), min: whole(MINUTE, HOUR), s: (ms % MINUTE) / 1000 };
  return Object.entries(parts).flatMap(([unit, value]) => (value > 0 ? `${value} ${unit}` : [])).join(" ") || "0 s";
}

export const bytes = optional((value) => {
  const power = Math.min(4, Math.floor(Math.log2(value || 1) / 10));
  return `${number(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
});
