// Checks a record's proof, like `pingward verify`. Pages without TLS have no `crypto.subtle`, so this uses a library.

import { bytesToHex, concatBytes, hexToBytes, sha256, verify } from "../vendor/noble.js";
import { count, short, time } from "./format.js";

const utf8 = (text) => new TextEncoder().encode(text);
const hash = (...parts) => sha256(concatBytes(...parts));
const digestBytes = (digest) => hexToBytes(digest.replace(/^sha256:/, ""));
const digestText = (bytes) => `sha256:${bytesToHex(bytes)}`;
const bigEndian = (value, size) =>
  hexToBytes(
    BigInt(value)
      .toString(16)
      .padStart(2 * size, "0"),
  );
export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

function ensure(condition, failure) {
  if (!condition) throw new Error(failure);
}

/** Encodes whole numbers, bytes, texts and arrays in their shortest CBOR form (RFC 8949). */
function cbor(value) {
  const head = (type, number) => {
    if (number < 24) return Uint8Array.of((type << 5) | number);
    const power = [2 ** 8, 2 ** 16, 2 ** 32, Infinity].findIndex((limit) => number < limit);
    return concatBytes(Uint8Array.of((type << 5) | (24 + power)), bigEndian(number, 2 ** power));
  };
  if (value instanceof Uint8Array) return concatBytes(head(2, value.length), value);
  if (typeof value === "string") return concatBytes(head(3, utf8(value).length), utf8(value));
  if (Array.isArray(value)) return concatBytes(head(4, value.length), ...value.map(cbor));
  ensure(Number.isSafeInteger(value) && value >= 0, "The certificate has an invalid number.");
  return head(0, value);
}

/** Checks a DSSE signature, under the strict rules of RFC 8032. */
function isSigned(key, kind, payload, signature) {
  const type = `application/vnd.pingward.${kind}`;
  const message = concatBytes(utf8(`DSSEv1 ${type.length} ${type} ${payload.length} `), payload);
  return verify(fromBase64(signature), message, hexToBytes(key), { zip215: false });
}

/** The root of a Merkle tree (RFC 6962) with `size` leaves. The path goes from the leaf upwards. */
function rootOf(leaf, index, size, path) {
  ensure(size > 1 === path.length > 0, "The path does not fit the size of the batch.");
  if (size === 1) return leaf;
  const left = 2 ** (31 - Math.clz32(size - 1));
  const [sibling, below] = [digestBytes(path.at(-1)), path.slice(0, -1)];
  return index < left
    ? hash(Uint8Array.of(1), rootOf(leaf, index, left, below), sibling)
    : hash(Uint8Array.of(1), sibling, rootOf(leaf, index - left, size - left, below));
}

const passed = (text) => ({ result: "passed", text });
const unchecked = (text) => ({ result: "not checked", text });
const payloadOf = (record) => concatBytes(utf8(`${record.header}\n`), fromBase64(record.body));

function checkDigest({ record, wanted }) {
  const digits = wanted.toLowerCase().replace("sha256:", "");
  ensure(record.digest.startsWith(`sha256:${digits}`), "The node returned another record than the requested one.");
  if (record.body == null) {
    return record.state === "refused"
      ? { result: "none", text: "Only validators keep the content of a refused record, for an hour." }
      : unchecked("Supers do not serve the content. Open this record on a follower or validator.");
  }
  const digest = digestText(hash(hexToBytes(record.author), payloadOf(record)));
  ensure(record.author.length === 64 && !record.header.includes("\n"), "The author or the header is malformed.");
  ensure(digest === record.digest, "Author, header and body do not match the digest.");
  ensure(JSON.parse(record.header).cluster === record.certificate.cluster, "The record is for another cluster.");
  return passed("Author, header and body give this digest.");
}

function checkAuthor({ record }) {
  if (record.body == null) {
    const text = "Without the content, nothing proves the author.";
    return record.state === "refused" ? { result: "none", text } : unchecked(text);
  }
  if (record.signature == null) {
    return {
      result: "none",
      text: "A node's own records have no signature. Only the validators vouch for the author.",
    };
  }
  ensure(isSigned(record.author, "record", payloadOf(record), record.signature), "The signature is invalid.");
  return passed(`${short(record.author)} signed header and body.`);
}

function checkPath({ record }) {
  const { index, count: size, first_sequence, verdict, reason, path, root } = record.certificate;
  ensure(Number.isInteger(index) && index >= 0 && index < size, "The position is outside of the batch.");
  ensure(record.sequence === first_sequence + index, "The sequence number does not match the position.");
  ensure(record.state === verdict && ["signed", "refused"].includes(verdict), "The state does not match the verdict.");
  ensure(
    [record.digest, ...path].every((text) => /^sha256:[0-9a-f]{64}$/.test(text)),
    "A digest is malformed.",
  );
  const refused = Uint8Array.of(verdict === "refused" ? 1 : 0);
  const leaf = hash(Uint8Array.of(0), bigEndian(record.sequence, 8), digestBytes(record.digest), refused, utf8(reason));
  ensure(digestText(rootOf(leaf, index, size, path)) === root, "The path does not lead to the signed root.");
  return passed(`Digest and verdict are leaf ${index + 1} of ${size} under the root ${short(root)}.`);
}

function attestationOf({ cluster, batch, attempt, set_version, policy, first_sequence, count: size, root }) {
  const [, id, genesis] = cluster.match(/^([^#]*)#(.*)$/s);
  const [policyBytes, rootBytes] = [policy, root].map(digestBytes);
  return [[id, hexToBytes(genesis)], batch, attempt, set_version, policyBytes, first_sequence, size, rootBytes];
}

function checkSignatures({ record }) {
  const { signatures } = record.certificate;
  const payload = cbor(attestationOf(record.certificate));
  ensure(signatures.length > 0, "The certificate has no signature.");
  for (const { validator, signature } of signatures) {
    ensure(
      isSigned(validator, "attestation+cbor", payload, signature),
      `The signature of ${short(validator)} is invalid.`,
    );
  }
  return passed(`The root has ${count(signatures.length, "valid Ed25519 signature")}.`);
}

const NO_KEYS = "The validators' keys are not available, so the signers are unknown.";

/** The keys neither confirm nor refute a signature, because they may be older. */
export class OldKeys extends Error {}

const isWithin = (span, number) =>
  span != null && span.first <= number && (number <= span.last || span.last === Number.MAX_SAFE_INTEGER);

/** Checks that an ended set can have sealed this record. A certificate without times passes the check of times. */
function checkTenure({ certificate, ordered_ms }, tenure) {
  const { set_version, batch, first_sequence, count: size, times } = certificate;
  const signedTimes = times?.length ? [ordered_ms, ...times.map(({ seen_ms }) => seen_ms)] : [];
  ensure(
    [first_sequence, first_sequence + size - 1].every((sequence) => isWithin(tenure.records, sequence)) &&
      isWithin(tenure.batches, batch) &&
      signedTimes.every((ms) => isWithin(tenure.times_ms, ms)),
    `The set ${set_version} of validators has ended, and it never sealed this record. ` +
      "Do not trust it. A super on an old disk can also cause this.",
  );
}

/** Checks that a record of an earlier incarnation is not dated after its end. A certificate without times proves no date. */
function checkEnd({ certificate, ordered_ms }, endMs) {
  ensure(
    !certificate.times?.length || ordered_ms <= endMs,
    `The set ${certificate.set_version} of validators is from before a restore, and proves no time after ${time(endMs)}.`,
  );
}

/** The set of validators that a certificate or a statement names, with its incarnation. Throws if it is unknown or withdrawn. */
export function findSet({ cluster, set_version }, directory) {
  const { validators } = directory;
  const incarnation =
    directory.cluster === cluster ? validators : validators.earlier?.find((old) => old.cluster === cluster);
  if (!incarnation) throw new OldKeys("The keys belong to another cluster, or are from before a restore.");
  const set = incarnation.sets.find(({ version }) => version === set_version);
  if (!set) throw new OldKeys(`The keys have no set of version ${set_version}.`);
  ensure(set.withdrawn_ms == null, `An admin has withdrawn the set ${set_version} of validators.`);
  return { set, incarnation };
}

/** The keys of the set that a record's certificate names, if that set can have sealed it, and whether it is the present one. */
function setOf(record, directory) {
  const [{ set_version }, { validators }] = [record.certificate, directory];
  const { set, incarnation } = findSet(record.certificate, directory);
  if (incarnation.end) checkEnd(record, incarnation.end.time_ms);
  const ended = incarnation.tenures?.find(({ sets }) => isWithin(sets, set_version));
  if (ended) checkTenure(record, ended.tenure);
  return { keys: set.keys, isPresent: incarnation === validators && set_version === validators.version };
}

/** Checks that the signatures are from a quorum of the certificate's set. Returns its size, and a description. */
function quorumOf(record, directory, signatures) {
  const { keys, isPresent } = setOf(record, directory);
  const signers = new Set(signatures.map(({ validator }) => validator));
  ensure(signers.size === signatures.length, "A validator signed twice.");
  for (const signer of signers) ensure(keys.includes(signer), `${short(signer)} is not in the set of validators.`);
  const quorum = Math.floor((2 * keys.length) / 3) + 1;
  const text = `${signers.size} of ${count(keys.length, "validator")} signed; the quorum is ${quorum}.`;
  ensure(signers.size >= quorum, text);
  return { quorum, text: isPresent ? text : `${text} They are an earlier set of validators.` };
}

function checkQuorum({ record, directory }) {
  return directory ? passed(quorumOf(record, directory, record.certificate.signatures).text) : unchecked(NO_KEYS);
}

function checkTimes({ record, directory }) {
  const { certificate, ordered_ms } = record;
  const { times } = certificate;
  if (!times?.length) return { result: "none", text: "It proves no time: an older release sealed or stored it." };
  for (const { validator, seen_ms, signature } of times) {
    const payload = cbor([attestationOf(certificate), ordered_ms, seen_ms]);
    ensure(isSigned(validator, "time+cbor", payload, signature), `${short(validator)} did not sign these times.`);
  }
  if (!directory) return unchecked(NO_KEYS);
  const { quorum } = quorumOf(record, directory, times);
  const seen = times.map(({ seen_ms }) => seen_ms).toSorted((a, b) => a - b)[quorum - 1];
  // The text has whole seconds, and must not claim an earlier time than the signatures prove.
  return passed(`A quorum had seen the record by ${time(seen + 999)}.`);
}

const CHECKS = {
  Digest: checkDigest,
  "Author's signature": checkAuthor,
  "Merkle path": checkPath,
  "Validators' signatures": checkSignatures,
  Quorum: checkQuorum,
  Time: checkTimes,
};

/** Returns `{ name, result, text }` for each check. `wanted` is the requested digest, or its first digits. */
export function checkProof(record, directory, wanted) {
  return Object.entries(CHECKS).map(([name, check]) => {
    try {
      return { name, ...check({ record, directory, wanted }) };
    } catch (error) {
      return { name, result: error instanceof OldKeys ? "not confirmed" : "failed", text: error.message };
    }
  });
}

/** Reads the output of `pingward validators keys`, with or without its envelope; null if the text is something else. */
export function parseKeys(text) {
  try {
    const outer = JSON.parse(text);
    const directory = outer.payload ? JSON.parse(atob(outer.payload)) : outer;
    return Array.isArray(directory.validators.sets) ? directory : null;
  } catch {
    return null;
  }
}
