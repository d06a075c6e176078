// Creates the tokens of operators and invitations. Their secrets stay in the browser: a super gets only the digest.

import { bytesToHex, concatBytes, hexToBytes, sha256 } from "../vendor/noble.js";

const CHECKSUM_BYTES = 4;

const utf8 = (text) => new TextEncoder().encode(text);
const randomBytes = (size) => crypto.getRandomValues(new Uint8Array(size));
const digestOf = (bytes) => `sha256:${bytesToHex(sha256(bytes))}`;

export function createOperatorToken() {
  const token = bytesToHex(randomBytes(32));
  return { token, digest: digestOf(utf8(token)) };
}

export function createInvitationSecret() {
  const secret = randomBytes(24);
  return { secret, digest: digestOf(secret) };
}

// Times exceed the 32 bits that shifts work on.
const varint = (value) => (value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))]);
const numberField = (field, value) => Uint8Array.of(field << 3, ...varint(value));
const bytesField = (field, bytes) => Uint8Array.of((field << 3) | 2, ...varint(bytes.length), ...bytes);

/** A token for `pingward join`: the protobuf message `JoinToken` with a checksum, as in `runtime/net/src/joining/token.rs`. */
export function encodeFollowerToken({ cluster, supers }, secret, expiresMs) {
  const [id, genesis] = cluster.split("#");
  const superField = ({ node, address }) =>
    bytesField(3, concatBytes(bytesField(1, hexToBytes(node)), bytesField(2, utf8(address))));
  const content = concatBytes(
    bytesField(1, utf8(id)),
    bytesField(2, hexToBytes(genesis)),
    ...supers.map(superField),
    bytesField(4, secret),
    numberField(5, expiresMs),
  );
  const checksum = sha256(concatBytes(utf8("follower"), content)).slice(0, CHECKSUM_BYTES);
  const base64 = btoa(String.fromCharCode(...content, ...checksum));
  return `pingward-follower.${base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}`;
}
