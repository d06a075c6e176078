// The types of pingward.js, for editors and `tsc`. That file and the contract explain the details.

/** `configure`: reads the config. */
export type Configure = (config: Config) => void;
/** `about`: sets the policy's properties. */
export type Describe = (about: About) => void;
/** `before`: optional, runs before the first member. */
export type Before = (round: Round) => void;
/** `judgeOne` of a ban policy. `memory` is null unless `about` requests it. */
export type JudgeOne = (round: Round, row: Row, memory: DataView) => Verdict;
/** `payOne` of a reward policy. `memory` is null unless `about` requests it. */
export type PayOne = (round: Round, row: Row, memory: DataView) => Pay;
/** `reviewOne` of a signing policy: returns 0 to sign, or the code of a reason to refuse. */
export type ReviewOne = (batch: Batch, record: SubmittedRecord) => number;
/** `prepareOne` of a check. The seed has 32 random bytes. */
export type PrepareOne = (seed: Uint8Array, nowMs: number) => Request;
/** `judgeReply` of a check. */
export type JudgeReply = (reply: Reply) => CheckVerdict;

export const Presence: Readonly<{ DOWN: 0; UP: 1; UNKNOWN: 2 }>;
export const Standing: Readonly<{ GOOD: 0; WARNED: 1; SUSPENDED: 2; BANNED: 3; PROBATION: 4 }>;
/** Bits of `row.facts`. */
export const Fact: Readonly<{
  ABSENT: 1; MISSED: 2; LATE: 4; STALE_NONCE: 8; OUT_OF_TURN: 16; MALFORMED: 32; FLOOD: 64; FAILED_CHECK: 256;
}>;
/** Bits of `row.flags`. */
export const Flag: Readonly<{ MAINTENANCE: 1; NEWER_VERSION: 2; ASKED_TO_RETURN: 4 }>;
/** Names of extra columns about the members. Read the k-th requested one as `round.extra[k].values[row.index]`. */
export const Extra: Readonly<{
  /** 1 for a member from a list, which has no follower. */
  LISTED: 'member.listed';
  /** The round trip of a follower, or the duration of a listed member's passed check; 0 = none. */
  RESPONSE_US: 'member.response-us';
  /** The same number for members with the same owner key; 0 = none. */
  OWNER: 'member.owner';
  /** The time for which the member was switched off since it first joined. */
  AWAY_MS: 'member.away-ms';
  /** The length of the last ban by a policy that the member has served; 0 = none. */
  LAST_BAN_MS: 'member.last-ban-ms';
  /** When the member returned from that ban, since 1970; 0 = none. */
  LAST_BAN_END_MS: 'member.last-ban-end-ms';
  /** 1 if the label has one of the values, such as `NZ,AU`. With several lists between semicolons, bit N answers list N. */
  hasLabel(key: string, values: string): string;
  /** The same number for members with the same value of the label; 0 = none. */
  sameLabel(key: string): string;
  /** The label as a whole number, which is exact up to 2^53; `NO_NUMBER` if it is missing or unreadable. */
  number(key: string): string;
  /** A reading that followers report, in millionths; `NO_NUMBER` if it is missing or beyond ±9,000,000,000. */
  reading(name: string): string;
  NO_NUMBER: number;
}>;
export const Transport: Readonly<{ HTTP: 0; HTTPS: 1; TCP: 2; TLS: 3; UDP: 4 }>;
export const Outcome: Readonly<{ FAILED: 0; PASSED: 1; UNKNOWN: 2 }>;
/** The most that the host reads of a reply, bytes. */
export const REPLY_BYTES: 65536;
/** The tariff of a reward policy without `tariff()`. */
export const USUAL_TARIFF: Readonly<Tariff>;

/** A column: one number for each member. */
export type Column = ArrayLike<number> & Iterable<number>;

/** The columns of all members. {@link Row} explains them. */
export interface Members {
  presence: Column;
  facts: Column;
  rttUs: Column;
  /** `asked` in the high byte, and `seen` in the low byte. */
  observers: Column;
  age: Column;
  standing: Column;
  strikes: Column;
  earned: Column;
  data: Column;
  class: Column;
  group: Column;
  flags: Column;
  /** The columns that `about.column` requested. */
  extra: { name: string; values: Column }[];
}

/** A round, with the columns of all members. */
export interface Round extends Members {
  number: number;
  /** The time of the settlement, ms since 1970. */
  nowMs: number;
  /** Time since the previous settlement. */
  elapsedMs: number;
  intervalMs: number;
  /** Number of members. */
  population: number;
  suspect: boolean;
  /** 32 bytes, from which a policy can derive random numbers. */
  seed: Uint8Array;
}

/** One member in one round. The object is reused for the next member, so do not store it. */
export class Row {
  private constructor();
  readonly members: Members;
  /** Index in the columns. */
  readonly index: number;
  /** See {@link Presence}. */
  readonly presence: number;
  /** Bits of {@link Fact}. */
  readonly facts: number;
  /** Lowest round-trip time in microseconds; 0 = none. */
  readonly rttUs: number;
  /** Seats of the supers that pinged the member: bit N is seat N. */
  readonly asked: number;
  /** Seats of the supers that got an answer: bit N is seat N. */
  readonly seen: number;
  /** Rounds in the queue since the member joined. */
  readonly age: number;
  /** Standing after the previous settlement, see {@link Standing}. */
  readonly standing: number;
  readonly strikes: number;
  /** Points earned and not claimed yet. */
  readonly earned: number;
  /** A number that the member chooses freely: never trust it. */
  readonly data: number;
  /** A number that the operator assigned to the member. */
  readonly class: number;
  /** Network group. */
  readonly group: number;
  /** Bits of {@link Flag}. */
  readonly flags: number;
  readonly inMaintenance: boolean;
  /** Whether the member is good, warned or on probation. */
  readonly isPaid: boolean;
}

/** A ban policy's decision on a member. */
export interface Verdict {
  standing: number;
  strikes: number;
  /** Length of a ban or suspension, in rounds. */
  until: number;
  /** 0, or a code from `about.reason`. */
  reason: number;
}

/** A reward policy's decision on a member. */
export interface Pay {
  points: number;
  /** 0, or a code from `about.reason`. */
  reason: number;
}

/** The result of `tariff()`: the penalty for over-claims, and the fees for records. */
export interface Tariff {
  overclaimBp: number;
  overclaimMin: number;
  recordFee: number;
  recordFeeKib: number;
}

/** A batch of records. */
export interface Batch {
  number: number;
  round: number;
  /** When the batch was ordered, ms since 1970. */
  orderedMs: number;
  /** Number of validators. */
  setSize: number;
}

/** The author of a record at the time when the record was ordered. */
export interface AuthorFacts {
  /** The key is that of a member, even an offline or banned one. */
  isMember: boolean;
  /** The key is the owner key of a member. */
  isOwner: boolean;
  /** See {@link Standing}: a member's own, or the best among an owner's members; null for a stranger. */
  standing: number | null;
  /** The author's records since midnight UTC and before this one, signed or refused. */
  recordsToday: number;
  /** Bytes of the bodies of those records. */
  bytesToday: number;
}

/** A record, as its author submitted it. */
export class SubmittedRecord {
  private constructor();
  /** Index in the batch. */
  readonly index: number;
  readonly sequence: number;
  readonly author: Uint8Array;
  readonly digest: Uint8Array;
  readonly expiresMs: number;
  readonly body: Uint8Array;
  /** Needs `"authors": true` in the section `pingward` of package.json. */
  readonly facts: AuthorFacts;
  /** The value at a JSON pointer, such as `/kind`; undefined if there is none, or the body is not JSON. */
  json(pointer: string): unknown;
}

/** The request of a check. */
export interface Request {
  method?: string;
  path?: string;
  headers?: { [name: string]: string | number };
  body?: string | Uint8Array;
  replyBytes?: number;
  replyEnd?: string | Uint8Array;
}

/** The answer of a service to a check. The member chooses every byte of it. */
export class Reply {
  private constructor();
  readonly seed: Uint8Array;
  readonly status: number;
  /** Pairs of a name in lower case and a value. */
  readonly headers: [string, string][];
  readonly body: Uint8Array;
  /** Whether the host stopped reading at the request's `replyBytes`. */
  readonly truncated: boolean;
  readonly sentUs: number;
  readonly receivedUs: number;
  /** The value of the first header with this name in lower case. */
  header(name: string): string | undefined;
  contains(text: string): boolean;
  /** The body as text; null if it is not UTF-8. */
  text(): string | null;
}

/** A check's decision on a reply. */
export interface CheckVerdict {
  /** See {@link Outcome}. */
  outcome: number;
  reason?: number;
  /** An integer, which replaces `{number}`, `{seconds}` or `{micros}` in the reason's text. */
  value?: number;
}

/** The policy's config. `usual` is the value of a missing key. Keys that `configure` does not read are rejected. */
export class Config {
  private constructor();
  integer(key: string, usual: number, low: number, high: number): number;
  boolean(key: string, usual: boolean): boolean;
  string(key: string, usual: string): string;
  /** Reads any value, for lists and objects; undefined if the key is missing. */
  take(key: string): unknown;
  /** Rejects the remaining keys. The SDK calls it after `configure`. */
  finish(): void;
}

/** Properties of the policy. */
export class About {
  memoryBytes: number;
  memorySchema: string;
  reasons: string[];
  extra: string[];
  /** For checks: see {@link Transport}. */
  transport: number;
  /** Adds the text of a reason, and returns its code. */
  reason(text: string): number;
  /** Requests memory for each member. `schema` names its format. */
  memory(bytes: number, schema: string): void;
  /** Requests an extra column, such as `check.value`. */
  column(name: string): void;
}

/** The error that `refuse` throws. */
export class Refusal extends Error {}

/** Keeps standing and strikes, except for the fields in `changes`. */
export function stay(row: Row, changes?: Partial<Verdict>): Verdict;
/** Decodes bytes as text; null if they are not UTF-8. */
export function textOf(bytes: Uint8Array): string | null;
/** Encodes a text as UTF-8. */
export function bytesOf(text: string): Uint8Array;
/** In `configure`, rejects the config. Elsewhere it is a fault. */
export function refuse(text: string): never;
/** Log lines for the operator. */
export const log: Readonly<Record<'debug' | 'info' | 'warn' | 'error', (text: unknown) => void>>;
