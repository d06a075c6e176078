// Tests the JavaScript SDK with node: the types of the templates and the cookbook, that the types match the SDK, and the
// SDK's own functions. `.ci/components` runs it with a folder that has a new project for each slot.
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';

const projects = resolve(process.argv[2]);
const cookbook = resolve('plugins/cookbook/ripe-atlas-js');
const ts = createRequire(join(cookbook, 'package.json'))('typescript/sync');
using api = new ts.API();

function compile(slot) {
  const { fileNames, options, errors } = api.parseConfigFile(join(projects, slot, 'tsconfig.json'));
  assert.deepEqual(errors, []);
  // Checking TypeScript's own library would take most of the time.
  return api.createProgram(fileNames, { ...options, skipDefaultLibCheck: true });
}

function errors(slot) {
  using program = compile(slot);
  return ['Program', 'Syntactic', 'Global', 'Semantic']
    .flatMap((kind) => program[`get${kind}Diagnostics`]())
    .map((error) => `${error.fileName}: ${ts.flattenDiagnosticMessage(error, '\n')}`);
}

for (const slot of ['ban', 'reward', 'signing', 'check']) assert.deepEqual(errors(slot), []);
const rule = join(projects, 'reward/rule.js');
writeFileSync(rule, readFileSync(rule, 'utf8').replace('row.age', 'row.rtt_us'));
assert.match(errors('reward').join(), /Property 'rtt_us' does not exist on type 'Row'/);
copyFileSync(join(cookbook, 'rule.js'), rule);
assert.deepEqual(errors('reward'), []);

// The declared names and constants must be those of the running SDK.
const program = compile('ban'), { checker } = program.getProject();
const sdkFile = (name) => join(projects, 'ban/pingward', name);
const declarations = checker.getSymbolAtLocation(program.getSourceFile(sdkFile('pingward.d.ts')));
const declared = new Map(checker.getExportsOfModule(declarations).map((symbol) => [symbol.name, symbol]));
const sdk = await import(sdkFile('pingward.js'));
const serve = await import(sdkFile('serve.js'));

function assertSameNames(symbols, object, what) {
  const inherited = Object.getPrototypeOf(object) ?? Object.prototype;
  const methods = inherited === Object.prototype ? [] : Object.getOwnPropertyNames(inherited);
  const names = [...Object.keys(object), ...methods].filter((name) => name !== 'constructor');
  assert.deepEqual(symbols.map(({ name }) => name).sort(), names.sort(), what);
}

const assertType = (name, object) =>
  assertSameNames(checker.getDeclaredTypeOfSymbol(declared.get(name)).getProperties(), object, name);

const { connect, ...exported } = sdk;
assertSameNames([...declared.values()].filter(({ flags }) => flags & ts.SymbolFlags.Value), exported, 'exports');
for (const [name, object] of Object.entries(exported).filter(([, value]) => typeof value === 'object')) {
  const properties = checker.getTypeOfSymbol(declared.get(name)).getProperties();
  assertSameNames(properties, object, name);
  for (const property of properties) {
    const type = checker.getTypeOfSymbol(property);
    if (type.isLiteralType()) assert.equal(type.value, object[property.name], `${name}.${property.name}`);
  }
}

/** An object with the fields of a record of the contract, each with the same value. */
function fromContract(file, record, value) {
  const [, body] = readFileSync(sdkFile(file), 'utf8').match(new RegExp(`^ *record %?${record} \\{$(.*?)^ *\\}`, 'ms'));
  const camelCase = (name) => name.replace(/-(.)/g, (_, letter) => letter.toUpperCase());
  return Object.fromEntries([...body.matchAll(/^ *%?([a-z-]+):/gm)].map(([, name]) => [camelCase(name), value]));
}

const seen = {};
const spy = {
  configure(config) { seen.Config = config; },
  about(about) { seen.About = about; },
  judgeOne(round, row) {
    Object.assign(seen, { Round: round, Row: row, Members: row.members, Verdict: sdk.stay(row) });
    return seen.Verdict;
  },
  reviewOne(batch, record) {
    Object.assign(seen, { Batch: batch, SubmittedRecord: record });
    return 0;
  },
};
const members = { ...fromContract('policy.wit', 'members', [0]), extra: [] };
serve.ban(spy).judge('{}', fromContract('policy.wit', 'round', 1), members, new Uint8Array());
serve.signing(spy).review('{}', [fromContract('policy.wit', 'record', 1)], fromContract('policy.wit', 'context', 1));
seen.Reply = new sdk.Reply(fromContract('check/check.wit', 'reply', 1));
seen.Request = fromContract('check/check.wit', 'request');
seen.CheckVerdict = fromContract('check/check.wit', 'verdict');
seen.Tariff = fromContract('policy.wit', 'tariff');
assert.equal(Object.keys(seen).length, 12);
for (const [name, object] of Object.entries(seen)) assertType(name, object);
const facts = fromContract('authors/authors.wit', 'author-facts', 1);
assertType('AuthorFacts', facts);
assert.deepEqual(new sdk.SubmittedRecord({ facts }, 0).facts, facts);
assert.throws(() => seen.SubmittedRecord.facts, /needs `"authors": true`/);

// Policies use numbers. A 64-bit integer of the contract is a BigInt, or a number in projects with componentize-qjs 0.4.
for (const integer of [BigInt, Number]) {
  const round = { number: integer(1), nowMs: integer(2), elapsedMs: integer(3), intervalMs: integer(4), population: 1 };
  const extra = [{ name: 'number.x', values: [integer(sdk.Extra.NO_NUMBER)] }];
  serve.ban(spy).judge('{}', round, { ...members, earned: [integer(5)], data: [integer(6)], extra }, new Uint8Array());
  const { Round: all, Row: row } = seen;
  assert.deepEqual([all.number, all.nowMs, all.elapsedMs, all.intervalMs, row.earned, row.data], [1, 2, 3, 4, 5, 6]);
  assert.deepEqual([all.earned, all.data, all.extra[0].values], [[5], [6], [sdk.Extra.NO_NUMBER]]);

  const rule = { ...spy, prepareOne() {}, judgeReply: (reply) => ({ outcome: 1, value: reply.receivedUs - reply.sentUs }) };
  const [verdict] = serve.check(rule).judge('{}', [{ sentUs: integer(2), receivedUs: integer(9) }]);
  assert.equal(verdict.value, integer(7));
}

const json = (text, pointer) => new sdk.SubmittedRecord({ body: sdk.bytesOf(text) }, 0).json(pointer);
const body = '{"kind":"nöte","a/b~":[1,null],"":true}';
for (const [pointer, value] of [['/kind', 'nöte'], ['/a~1b~0/0', 1], ['/a~1b~0/1', null], ['/', true]]) {
  assert.equal(json(body, pointer), value, pointer);
}
for (const pointer of ['kind', '/x', '/kind/0', '/toString', '/a~1b~0/length', '/a~1b~0/2', '/a~1b~0/1/x']) {
  assert.equal(json(body, pointer), undefined, pointer);
}
const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth);
for (const text of ['', '{"a":1', '{"a":1} x', nested(129)]) assert.equal(json(text, ''), undefined, text);
for (const text of [nested(128), `"\\"${'['.repeat(200)}"`]) assert.notEqual(json(text, ''), undefined, text);

for (const now of [() => Date.now(), () => new Date(), () => Date()]) assert.throws(now, /has no clock.*round\.nowMs/);
assert.throws(() => Math.random(), /round\.seed/);
assert.equal(new Date(86_400_000).getUTCDate(), 2);
