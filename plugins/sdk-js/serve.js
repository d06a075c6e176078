// Connects the contract with a policy. The entry module that `pingward policy build` generates imports this one.
import {
  About, Config, Refusal, Reply, Row, Standing, SubmittedRecord, USUAL_TARIFF, bytesOf, connect,
} from './pingward.js';

const { BANNED, GOOD, PROBATION } = Standing;

// Without these replacements, reading the clock would trap without a message, and the random numbers would repeat in
// every round.
function noClock() {
  throw new Error(
    'a policy has no clock, because the same inputs must give the same result: use round.nowMs, batch.orderedMs, ' +
      'or in a check nowMs and reply.receivedUs',
  );
}
Date.now = noClock;
globalThis.Date = new Proxy(Date, {
  apply: noClock,
  construct: (date, parts, subclass) => (parts.length === 0 ? noClock() : Reflect.construct(date, parts, subclass)),
});
Math.random = () => {
  throw new Error(
    'a policy has no Math.random(), because the same inputs must give the same result: derive numbers from ' +
      'round.seed, record.digest, or the seed of a check',
  );
};

/** The interface `ban`. */
export function ban(rule, name, version, write) {
  return slot(rule, name, version, write, 'judge', 'judgeOne', (n) => {
    const strikes = new Uint16Array(n);
    const standing = new Uint8Array(n);
    const until = new Uint32Array(n);
    const reasons = new Uint16Array(n);

    return {
      put(i, verdict) {
        // A value that changes when it is stored is invalid for its column: it would wrap around or become 0.
        const code = verdict.standing;
        standing[i] = code === PROBATION ? GOOD : code;
        if (standing[i] > BANNED || (standing[i] !== code && code !== PROBATION)) wrong(verdict, 'standing', BANNED, i);

        strikes[i] = verdict.strikes;
        if (strikes[i] !== verdict.strikes) wrong(verdict, 'strikes', 65535, i);
        until[i] = verdict.until;
        if (until[i] !== verdict.until) wrong(verdict, 'until', 4294967295, i);
        reasons[i] = verdict.reason;
        if (reasons[i] !== verdict.reason) wrong(verdict, 'reason', 65535, i);
      },
      decision: () => ({ strikes, standing, until, reasons }),
    };
  });
}

/** The interface `reward`. */
export function reward(rule, name, version, write) {
  return slot(rule, name, version, write, 'settle', 'payOne', (n) => {
    const points = new BigInt64Array(n);
    const reasons = new Uint16Array(n);

    // The same bytes as 32-bit halves, because a BigInt for each member would need more time than the policy.
    const halves = new Int32Array(points.buffer);

    return {
      put(i, pay) {
        const value = pay.points;
        halves[2 * i] = value;
        if (halves[2 * i] === value) {
          if (value < 0) halves[2 * i + 1] = -1;
        } else {
          if (!Number.isSafeInteger(value)) {
            throw new TypeError(`decision for member ${i}: points is ${value}; it must be a whole number`);
          }
          halves[2 * i + 1] = Math.floor(value / 4294967296);
        }
        reasons[i] = pay.reason;
        if (reasons[i] !== pay.reason) wrong(pay, 'reason', 65535, i);
      },
      decision: () => ({ points, reasons, tariff: rule.tariff === undefined ? USUAL_TARIFF : rule.tariff() }),
    };
  });
}

/** The interface `signing`. */
export function signing(rule, name, version, write) {
  begin(rule, write, 'reviewOne');

  return {
    describe(config) {
      return told(() => ({ name, version, ...asked(rule, config) }));
    },
    review(config, records, context) {
      return told(() => {
        asked(rule, config);
        const { batch: number, round, orderedMs, setSize } = context;
        const batch = { number: Number(number), round: Number(round), orderedMs: Number(orderedMs), setSize };

        const codes = new Uint16Array(records.length);
        records.forEach((record, index) => {
          const reason = rule.reviewOne(batch, new SubmittedRecord(record, index));
          codes[index] = reason;
          if (codes[index] !== reason) {
            throw new TypeError(`decision for record ${index}: it is ${reason}; it must be 0 or what about.reason returned`);
          }
        });
        return codes;
      });
    },
  };
}

/** The interface `check`. */
export function check(rule, name, version, write) {
  begin(rule, write, 'prepareOne', 'judgeReply');
  return {
    describe(config) {
      return told(() => {
        const { transport, reasons, memoryBytes, extra } = asked(rule, config);
        if (memoryBytes > 0 || extra.length > 0) throw new TypeError('a check has no memory and no extra columns');
        return { name, version, transport: whole('about.transport', transport, 4), reasons };
      });
    },
    prepare(config, nowMs, seeds) {
      return told(() => {
        asked(rule, config);
        return seeds.map((seed) => request(rule.prepareOne(seed, Number(nowMs))));
      });
    },
    judge(config, replies) {
      return told(() => {
        asked(rule, config);
        return replies.map((reply) => {
          // componentize-qjs expects a 64-bit integer in the type in which it passes one: a BigInt from version 0.5 on.
          const toInteger = typeof reply.sentUs === 'bigint' ? BigInt : Number;
          return verdict(rule.judgeReply(new Reply(reply)), toInteger);
        });
      });
    },
  };
}

function request({ method = '', path = '', headers = {}, body = '', replyBytes = 0, replyEnd = '', ...unknown }) {
  rejectUnknown('request', unknown);

  const bytes = (key, value) => {
    if (typeof value === 'string') return value === '' ? new Uint8Array(0) : bytesOf(value);
    if (value instanceof Uint8Array) return value;
    throw new TypeError(`the request's ${key} must be a text or a Uint8Array`);
  };

  return {
    method: String(method),
    path: String(path),
    headers: Object.entries(headers).map(([name, value]) => [name, String(value)]),
    body: bytes('body', body),
    replyBytes: whole("the request's replyBytes", replyBytes, 65536),
    replyEnd: bytes('replyEnd', replyEnd),
  };
}

function verdict({ outcome, reason = 0, value = 0, ...unknown }, toInteger) {
  rejectUnknown('verdict', unknown);
  if (!Number.isSafeInteger(value)) {
    throw new TypeError(`the verdict's value is ${value}; it must pass Number.isSafeInteger`);
  }
  return {
    outcome: whole("the verdict's outcome", outcome, 2),
    reason: whole("the verdict's reason", reason, 65535),
    value: toInteger(value),
  };
}

/** A misspelt field would otherwise get its default value unnoticed. */
function rejectUnknown(what, fields) {
  for (const key in fields) throw new TypeError(`the ${what} has the unknown field \`${key}\``);
}

function whole(what, value, most) {
  if (Number.isInteger(value) && value >= 0 && value <= most) return value;
  throw new TypeError(`${what} is ${value}; it must be a whole number from 0 to ${most}`);
}

function begin(rule, write, ...functions) {
  connect(write);
  for (const part of ['configure', 'about', ...functions]) {
    if (typeof rule[part] !== 'function') throw new TypeError(`rule.js exports no function \`${part}\``);
  }
}

function slot(rule, name, version, write, decide, each, outputs) {
  begin(rule, write, each);

  return {
    describe(config) {
      return told(() => ({ name, version, ...asked(rule, config) }));
    },
    [decide](config, round, members, memory) {
      return told(() => {
        const { memoryBytes } = asked(rule, config);
        const n = round.population;
        checkLengths(members, memory, n, memoryBytes);

        const columns = withNumbers(members);
        const all = Object.defineProperties({ ...round }, Object.getOwnPropertyDescriptors(columns));
        for (const key of ['number', 'nowMs', 'elapsedMs', 'intervalMs']) all[key] = Number(round[key]);
        rule.before?.(all);

        const out = outputs(n);
        const decideOne = rule[each];
        const row = new Row(columns, 0);
        const { buffer, byteOffset } = memory;
        for (let i = 0; i < n; i++) {
          const block = memoryBytes > 0 ? new DataView(buffer, byteOffset + i * memoryBytes, memoryBytes) : null;
          // Reuse one row: an object for each member would need a tenth of the round's time.
          row.index = i;
          out.put(i, decideOne(all, row, block));
        }

        return { ...out.decision(), memory };
      });
    },
  };
}

/** Converts the 64-bit columns from BigInts to numbers. Few policies read `earned` or `data`, so those wait until then. */
function withNumbers(members) {
  let earned, data;
  return {
    ...members,
    get earned() { return (earned ??= members.earned.map(Number)); },
    get data() { return (data ??= members.data.map(Number)); },
    extra: members.extra.map(({ name, values }) => ({ name, values: values.map(Number) })),
  };
}

/** Calls `configure` and `about`. */
function asked(rule, text) {
  const config = new Config(text);
  rule.configure(config);
  config.finish();

  const about = new About();
  rule.about(about);
  return about;
}

/** Converts an exception to the contract's error, a text. Unexpected exceptions include their position. */
function told(call) {
  try {
    return call();
  } catch (error) {
    if (error instanceof Refusal) throw error.message;
    throw error instanceof Error ? `${error}\n${error.stack ?? ''}`.trim() : String(error);
  }
}

function checkLengths(members, memory, n, memoryBytes) {
  const columns = [...Object.entries(members), ...members.extra.map(({ name, values }) => [name, values])];
  for (const [name, values] of columns) {
    if (values !== members.extra && values.length !== n) {
      throw new TypeError(`column \`${name}\` has ${values.length} entries for a population of ${n}`);
    }
  }

  if (memory.length !== n * memoryBytes) {
    const expected = n * memoryBytes;
    throw new TypeError(`memory has ${memory.length} bytes; ${n} members of ${memoryBytes} bytes are ${expected}`);
  }
}

function wrong(decision, key, most, i) {
  const found = decision[key];
  throw new TypeError(`decision for member ${i}: ${key} is ${found}; it must be a whole number from 0 to ${most}`);
}
