// Policies for pingward in JavaScript: the types of inputs and results.
//
// A policy exports `configure(config)`, `about(about)`, and one of `judgeOne(round, row, memory)` (a ban policy),
// `payOne` with the same arguments (a reward policy) or `reviewOne(batch, record)` (a signing policy). They are called
// in this order, in a fresh instance for every round or batch. So the module's variables can store values from
// `configure`, but only the members' memory survives a round. Optional exports are `before(round)`, which is called
// before the first member and can look at all of them, and for a reward policy, `tariff()`.
//
// `reviewOne` returns 0 to sign a record, or a code from `about.reason` to refuse it. A batch has `number`, `round`,
// `orderedMs` and `setSize`; a record is a `SubmittedRecord`.
//
// A check exports `configure`, `about`, `prepareOne(seed, nowMs)` and `judgeReply(reply)`. The last two run in different
// instances. `prepareOne` gets 32 random bytes and returns a request with any of the fields `method`, `path`, `headers`
// (an object), `body`, `replyBytes` and `replyEnd`; `body` and `replyEnd` are texts or Uint8Arrays. `judgeReply` gets a
// `Reply`, and returns `{ outcome, reason, value }`. The last two fields are optional. `value` is an integer, which
// replaces `{number}`, `{seconds}` or `{micros}` in the reason's text.
//
// The same inputs must give the same result. There is no clock, no timer and no file, and `Date.now()` and
// `Math.random()` throw: use `round.nowMs`, and derive random numbers from `round.seed`.
// Numbers are exact up to 2^53. Use integers, and divide with `Math.floor`.

/** The presence of a member in a round. */
export const Presence = Object.freeze({
  /** No valid answer, although there was a fair chance; or, if checks are enforced, a failed check. */
  DOWN: 0,
  /** The member answered. If checks are enforced, it also passed its check. */
  UP: 1,
  /** No observer had a fair chance to see the member. Do not change any counter. */
  UNKNOWN: 2,
});

/** The standing of a member. */
export const Standing = Object.freeze({
  GOOD: 0,
  /** Close to a limit, without any effect. */
  WARNED: 1,
  /** Still pinged, but not paid. */
  SUSPENDED: 2,
  /** Disconnected and rejected until the end of the ban. */
  BANNED: 3,
  /** Returned from a ban. Only the host sets this standing; returning it has the same effect as GOOD. */
  PROBATION: 4,
});

/** Bits of `row.facts`. */
export const Fact = Object.freeze({
  ABSENT: 1,
  MISSED: 2,
  LATE: 4,
  STALE_NONCE: 8,
  OUT_OF_TURN: 16,
  MALFORMED: 32,
  FLOOD: 64,
  FAILED_CHECK: 256,
});

/** Bits of `row.flags`. */
export const Flag = Object.freeze({
  /** The owner or an operator declared maintenance that covers this round. */
  MAINTENANCE: 1,
  /** The member uses a newer protocol version than the host. */
  NEWER_VERSION: 2,
  /** The member asked to return since the previous settlement. */
  ASKED_TO_RETURN: 4,
});

/** Names of extra columns about the members, for `about.column`. pingward.d.ts describes them. */
export const Extra = Object.freeze({
  LISTED: 'member.listed',
  RESPONSE_US: 'member.response-us',
  OWNER: 'member.owner',
  AWAY_MS: 'member.away-ms',
  LAST_BAN_MS: 'member.last-ban-ms',
  LAST_BAN_END_MS: 'member.last-ban-end-ms',
  hasLabel: (key, values) => `label.${key}=${values}`,
  sameLabel: (key) => `label.${key}`,
  number: (key) => `number.${key}`,
  reading: (name) => `reading.${name}`,
  NO_NUMBER: -(2 ** 63),
});

/** How the host carries a check. */
export const Transport = Object.freeze({ HTTP: 0, HTTPS: 1, TCP: 2, TLS: 3, UDP: 4 });

/** The outcome of a check, also in the extra columns `check.result` and `observer.N.check-result`. */
export const Outcome = Object.freeze({
  FAILED: 0,
  PASSED: 1,
  /** Counts neither for nor against the member. */
  UNKNOWN: 2,
});

/** The most that the host reads of a reply, bytes. */
export const REPLY_BYTES = 65536;

/** Default penalty and fees, for reward policies without `tariff()`. */
export const USUAL_TARIFF = Object.freeze({ overclaimBp: 1000, overclaimMin: 1, recordFee: 0, recordFeeKib: 0 });

/**
 * The data of one member in one round. The same object is reused for the next member, so do not store it. Each property
 * is a lookup, so read it only once if you need it repeatedly.
 */
export class Row {
  constructor(members, index) {
    /** All members' columns. */
    this.members = members;
    /** Index in the columns. It has no meaning for the member. */
    this.index = index;
  }

  /** See {@link Presence}. */
  get presence() { return this.members.presence[this.index]; }
  /** Bits of {@link Fact}. */
  get facts() { return this.members.facts[this.index]; }
  /** Lowest round-trip time in microseconds; 0 = none. */
  get rttUs() { return this.members.rttUs[this.index]; }
  /** Seats of the supers that pinged it: bit N is seat N. */
  get asked() { return this.members.observers[this.index] >> 8; }
  /** Seats of the supers that got an answer: bit N is seat N. */
  get seen() { return this.members.observers[this.index] & 255; }
  /** Rounds in the queue since the member joined. */
  get age() { return this.members.age[this.index]; }
  /** Standing after the previous settlement, see {@link Standing}. */
  get standing() { return this.members.standing[this.index]; }
  /** Strikes, as the ban policy last returned them. */
  get strikes() { return this.members.strikes[this.index]; }
  /** Points earned and not claimed yet. */
  get earned() { return this.members.earned[this.index]; }
  /** A number that the member chooses freely: never trust it. */
  get data() { return this.members.data[this.index]; }
  /** A number that the operator assigned to the member. */
  get class() { return this.members.class[this.index]; }
  /** Network group. */
  get group() { return this.members.group[this.index]; }
  /** Bits of {@link Flag}. */
  get flags() { return this.members.flags[this.index]; }
  /** Whether the owner or an operator declared maintenance that covers this round. */
  get inMaintenance() { return (this.flags & Flag.MAINTENANCE) !== 0; }
  /** Whether the member is paid: good, warned or on probation. */
  get isPaid() { return this.standing !== Standing.SUSPENDED && this.standing !== Standing.BANNED; }
}

/** Keeps standing and strikes, except for the fields in `changes`. */
export function stay(row, changes) {
  return { standing: row.standing, strikes: row.strikes, until: 0, reason: 0, ...changes };
}

/** Decodes bytes as text; null if they are not UTF-8. */
export function textOf(bytes) {
  let text = '';
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at++];
    const more = first < 0x80 ? 0 : first >= 0xc2 && first <= 0xdf ? 1 : (first & 0xf0) === 0xe0 ? 2
      : first >= 0xf0 && first <= 0xf4 ? 3 : -1;
    if (more < 0 || at + more > bytes.length) return null;

    let code = more === 0 ? first : first & (0x3f >> more);
    for (let i = 0; i < more; i++, at++) {
      if ((bytes[at] & 0xc0) !== 0x80) return null;
      code = (code << 6) | (bytes[at] & 0x3f);
    }

    // Reject overlong encodings, surrogates and code points above the last one.
    if (code < [0, 0x80, 0x800, 0x10000][more] || (code >= 0xd800 && code <= 0xdfff) || code > 0x10ffff) return null;
    text += String.fromCodePoint(code);
  }
  return text;
}

/** Encodes a text as UTF-8. */
export function bytesOf(text) {
  return Uint8Array.from(unescape(encodeURIComponent(text)), (character) => character.charCodeAt(0));
}

/** A text with one character for each byte. Built-in functions search it with much less fuel than a loop needs. */
function charactersOf(bytes) {
  let text = '';
  for (let at = 0; at < bytes.length; at += 4096) text += String.fromCharCode.apply(null, bytes.subarray(at, at + 4096));
  return text;
}

/** Like `textOf`, with built-in functions. */
function decode(bytes) {
  const escaped = escape(charactersOf(bytes));
  try {
    return decodeURIComponent(escaped);
  } catch {
    return null;
  }
}

/** Maximum nesting of lists and objects, as in Rust. Much deeper JSON would overflow the interpreter's stack. */
const JSON_DEPTH = 128;

function isTooDeep(text) {
  // Most texts have too few brackets to need the loop, which costs more fuel than parsing.
  if (text.split('[').length + text.split('{').length - 2 <= JSON_DEPTH) return false;

  let depth = 0;
  for (const bracket of text.replace(/\\./g, '').replace(/"[^"]*"|[^[\]{}"]+/g, '')) {
    depth += bracket === '[' || bracket === '{' ? 1 : -1;
    if (depth > JSON_DEPTH) return true;
  }
  return false;
}

/** The value of a JSON text in UTF-8; undefined if the bytes are something else. */
function parseJson(bytes) {
  const text = decode(bytes);
  if (text === null || isTooDeep(text)) return undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** A record, as its author submitted it. */
export class SubmittedRecord {
  #parsed;
  #facts;

  constructor({ sequence, author, digest, expiresMs, body, facts }, index) {
    this.#facts = facts;
    /** Index in the batch. */
    this.index = index;
    /** Number of the record in the order of all records. */
    this.sequence = Number(sequence);
    /** The author's key, 32 bytes. */
    this.author = author;
    /** Identifies the record, 32 bytes. */
    this.digest = digest;
    /** Latest time for ordering the record, in ms since 1970. */
    this.expiresMs = Number(expiresMs);
    /** A Uint8Array of 0 to 65,536 bytes. */
    this.body = body;
  }

  /** The author at the time when the record was ordered. `authors/authors.wit` describes the fields. */
  get facts() {
    if (this.#facts === undefined) refuse('record.facts needs `"authors": true` in the section `pingward` of package.json');
    const { isMember, isOwner, standing, recordsToday, bytesToday } = this.#facts;
    return {
      isMember, isOwner, standing: standing ?? null, recordsToday: Number(recordsToday), bytesToday: Number(bytesToday),
    };
  }

  /**
   * The value at a JSON pointer (RFC 6901), such as `/kind`; undefined if there is none, or the body is not JSON. If a
   * key occurs twice, the last value is returned.
   */
  json(pointer) {
    const [start, ...steps] = pointer.split('/');
    if (start !== '') return undefined;

    this.#parsed ??= { value: parseJson(this.body) };
    let { value } = this.#parsed;

    for (const step of steps) {
      const key = step.replaceAll('~1', '/').replaceAll('~0', '~');
      // Inherited properties and the length of a list are not enumerable, and are no part of the JSON.
      if (typeof value !== 'object' || value === null || !{}.propertyIsEnumerable.call(value, key)) return undefined;
      value = value[key];
    }
    return value;
  }
}

/** The answer of a service to a check. The member chooses every byte of it. */
export class Reply {
  constructor({ seed, status, headers, body, truncated, sentUs, receivedUs }) {
    /** The seed of the request, 32 bytes. */
    this.seed = seed;
    /** HTTP and HTTPS: the status. Otherwise 0. */
    this.status = status;
    /** HTTP and HTTPS: pairs of a name in lower case and a value. */
    this.headers = headers;
    /** A Uint8Array: the body, the bytes from the connection, or the datagram. */
    this.body = body;
    /** Whether the host stopped reading at the request's `replyBytes`. */
    this.truncated = truncated;
    /** When the host sent the request, in microseconds since 1970 on the super's clock. */
    this.sentUs = Number(sentUs);
    /** When it had read the reply. */
    this.receivedUs = Number(receivedUs);
  }

  /** The value of the first header with this name in lower case, or undefined. */
  header(name) {
    return this.headers.find(([found]) => found === name)?.[1];
  }

  /** Whether the body contains the text. */
  contains(text) {
    return charactersOf(this.body).includes(unescape(encodeURIComponent(text)));
  }

  /** The body as text; null if it is not UTF-8. */
  text() {
    return decode(this.body);
  }
}

/** The keys of the config that were not read yet. Remaining keys are rejected after `configure`. */
export class Config {
  #rest;
  #known = [];

  constructor(text) {
    let value;
    try {
      value = text.trim() === '' ? {} : JSON.parse(text);
    } catch {
      refuse('the config is not valid JSON');
    }

    if (value === null || typeof value !== 'object' || Array.isArray(value)) {
      refuse('the config is no JSON object, such as {"limit":3}');
    }
    this.#rest = new Map(Object.entries(value));
  }

  /** Reads an integer from `low` to `high`; `usual` if the key is missing. */
  integer(key, usual, low, high) {
    const value = this.take(key);
    if (value === undefined) return usual;

    if (!Number.isSafeInteger(value) || value < 0) {
      refuse(`\`${key}\` is ${kind(value)}; it must be a whole number from ${low} to ${high}`);
    }
    if (value < low || value > high) refuse(`\`${key}\` is ${value}; it may be ${low} to ${high}`);
    return value;
  }

  /** Reads a boolean. */
  boolean(key, usual) {
    const value = this.take(key);
    if (value === undefined) return usual;
    if (typeof value !== 'boolean') refuse(`\`${key}\` is ${kind(value)}; it must be true or false`);
    return value;
  }

  /** Reads a string. */
  string(key, usual) {
    const value = this.take(key);
    if (value === undefined) return usual;
    if (typeof value !== 'string') refuse(`\`${key}\` is ${kind(value)}; it must be a text in quotes`);
    return value;
  }

  /** Reads any value, for lists and objects; `undefined` if the key is missing. */
  take(key) {
    this.#known.push(key);
    const value = this.#rest.get(key);
    this.#rest.delete(key);
    return value;
  }

  /** Rejects the remaining keys. */
  finish() {
    for (const key of this.#rest.keys()) {
      const known = this.#known.map((key) => `\`${key}\``).join(', ');
      refuse(`unknown key \`${key}\`; ${known === '' ? 'it takes no config' : `it knows ${known}`}`);
    }
  }
}

function kind(value) {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'number') {
    if (!Number.isSafeInteger(value)) return 'a fraction';
    return value < 0 ? 'a number below zero' : 'a number';
  }
  return { boolean: 'a boolean', string: 'a text', object: 'an object' }[typeof value];
}

/** Properties of the policy. Name and version come from package.json. */
export class About {
  memoryBytes = 0;
  memorySchema = '';
  reasons = [];
  extra = [];
  /** For checks, which have no memory and no extra columns: see {@link Transport}. */
  transport = Transport.HTTP;

  /** Adds the text of a reason and returns its code: 1, 2, 3 and so on. */
  reason(text) {
    return this.reasons.push(text);
  }

  /** Requests `bytes` bytes of memory for each member. `schema` names their format: change it with the format. */
  memory(bytes, schema) {
    this.memoryBytes = bytes;
    this.memorySchema = schema;
  }

  /** Requests an extra column, such as `observer.0.presence` or `check.value`. `round.extra[k].values` contains it. */
  column(name) {
    this.extra.push(name);
  }
}

/** An error that rejects a config, or ends a round, with a message for the operator. */
export class Refusal extends Error {}

/** In `configure`, rejects the config. Elsewhere it is a fault: the round has no result of this policy. */
export function refuse(text) {
  throw new Refusal(text);
}

let write = () => {};

/** Internal: used by the entry module that `pingward policy build` generates. */
export function connect(host) {
  write = host;
}

/** Log lines for the operator. Write only a few: more than 64 KiB per round is a fault. */
export const log = Object.freeze({
  debug(text) { write(1, String(text)); },
  info(text) { write(2, String(text)); },
  warn(text) { write(3, String(text)); },
  error(text) { write(4, String(text)); },
});
