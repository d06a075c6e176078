//! A record as its author created it, and the signed [`Forward`] with which a node submits records to a super.

use core::fmt;
use core::ops::Deref;
use std::sync::Arc;

use minicbor::decode::{self, Decoder};
use minicbor::encode::{self, Encoder};
use minicbor::{Decode, Encode};
use once_cell::race::OnceBox;

use crate::base::cbor;
use crate::base::envelope::{FORWARD_TYPE, RECORD_TYPE, verify};
use crate::base::limits::{FORWARD_RECORDS, RECORD_BODY, RECORD_HEADER};
use crate::{ClusterId, Digest, NodeId, Signature};

/// A record. It cannot be changed, so its clones share its [fields](RecordFields) and its digest.
#[derive(Clone)]
pub struct Record(Arc<SharedRecord>);

struct SharedRecord {
    fields: RecordFields,
    /// Computed at its first use. A node needs it several times to check and store a record, and never to pass it on.
    digest: OnceBox<Digest>,
}

/// A record's author and the signed bytes. They are never re-encoded, because that could invalidate the signature.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordFields {
    /// The author: the key that signed the record and pays for it.
    #[n(0)]
    pub author: NodeId,
    /// A line of JSON with cluster, nonce and expiry; a newline; the body.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// The author's signature over the payload. `None`: the author is the forwarding node, and its signature over the
    /// forward also covers the record.
    #[n(2)]
    pub signature: Option<Signature>,
}

impl From<RecordFields> for Record {
    fn from(fields: RecordFields) -> Self {
        Self(Arc::new(SharedRecord { fields, digest: OnceBox::new() }))
    }
}

impl Deref for Record {
    type Target = RecordFields;
    fn deref(&self) -> &RecordFields {
        &self.0.fields
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        self.0.fields == other.0.fields
    }
}

impl Eq for Record {}

impl<C> Encode<C> for Record {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.fields.encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for Record {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        RecordFields::decode(d, context).map(Self::from)
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Record({:?} of {:?}, {} bytes)", self.digest(), self.author, self.payload.len())
    }
}

impl Record {
    /// A record with these [fields](RecordFields). Nothing is checked.
    pub fn new(author: NodeId, payload: Vec<u8>, signature: Option<Signature>) -> Self {
        RecordFields { author, payload, signature }.into()
    }

    /// Identifies the record: SHA-256 of the author's key and the payload as received.
    pub fn digest(&self) -> Digest {
        *self.0.digest.get_or_init(|| Box::new(Digest::of_parts(&[&self.author.0, &self.payload])))
    }

    /// At least the size of its CBOR, together with the facts that a batch has for each record.
    pub fn size_hint(&self) -> usize {
        self.payload.len() + 256
    }

    /// The line of JSON; `None` if no newline ends it within [`RECORD_HEADER`] bytes.
    pub fn header(&self) -> Option<&[u8]> {
        self.payload.get(..self.header_end()?)
    }

    /// The bytes after the line of JSON; empty if there is no such line.
    pub fn body(&self) -> &[u8] {
        self.header_end().and_then(|end| self.payload.get(end + 1..)).unwrap_or_default()
    }

    /// Index of the newline after the line of JSON.
    fn header_end(&self) -> Option<usize> {
        memchr::memchr(b'\n', self.payload.get(..RECORD_HEADER).unwrap_or(&self.payload))
    }

    /// Whether a newline ends the line of JSON within [`RECORD_HEADER`] bytes, and the body has at most [`RECORD_BODY`]
    /// bytes.
    pub fn is_well_formed(&self) -> bool {
        self.header_end().is_some() && self.body().len() <= RECORD_BODY
    }

    /// Whether the record has a valid signature of its author. `false` also if it has none, because the author signed
    /// the [`Forward`] instead.
    pub fn is_signed(&self) -> bool {
        self.signature.is_some_and(|signature| verify(&self.author, RECORD_TYPE, &self.payload, &signature))
    }
}

/// The payload that a node signs for the records that it forwards.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ForwardPayload {
    #[n(0)]
    pub cluster: ClusterId,
    /// Random bytes, so that no two forwards are the same.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub nonce: [u8; 16],
    /// When it expires, ms since 1970.
    #[n(2)]
    pub expires_ms: u64,
    /// Digests of the 1 to [`FORWARD_RECORDS`] records, in the order in which the records are sent.
    #[n(3)]
    pub digests: Vec<Digest>,
}

impl ForwardPayload {
    /// The bytes that are signed.
    pub fn payload(&self) -> Vec<u8> {
        cbor::to_bytes(self)
    }
}

/// The signed list of records that a node forwards.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Forward {
    /// The forwarding node.
    #[n(0)]
    pub ingress: NodeId,
    /// [`ForwardPayload`] as CBOR, as received.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub payload: Vec<u8>,
    /// The node's signature over the payload.
    #[n(2)]
    pub signature: Signature,
}

/// Why a forward or one of its records is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardError {
    /// The payload is not a valid forward.
    Malformed,
    /// The node's signature does not verify.
    Signature,
    /// The forward is for another cluster.
    Cluster,
    /// The forward's digests do not match the records that were sent with it, or there are none or too many.
    Records,
    /// A record has no line of JSON, or a body that is too long.
    Record,
    /// A record's signature is not its author's.
    Author,
}

impl fmt::Display for ForwardError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "the forward cannot be read",
            Self::Signature => "the forwarding node's signature does not verify",
            Self::Cluster => "the forward is for another cluster",
            Self::Records => "the forward's digests do not match its records, or there are none or too many",
            Self::Record => "a record has no line of JSON at its start, or its body is too long",
            Self::Author => "a record's signature is not its author's",
        })
    }
}

impl core::error::Error for ForwardError {}

impl Forward {
    /// Decodes the payload that the node signed.
    pub fn decode_payload(&self) -> Result<ForwardPayload, ForwardError> {
        minicbor::decode(&self.payload).map_err(|_| ForwardError::Malformed)
    }

    /// Checks the node's signature, and that the forward is for this cluster and names exactly these records. Each
    /// record must be signed by its author. Only the forwarding node's own records need no signature.
    pub fn check(&self, cluster: &ClusterId, records: &[&Record]) -> Result<ForwardPayload, ForwardError> {
        let forwarded = self.decode_payload()?;
        if forwarded.cluster != *cluster {
            return Err(ForwardError::Cluster);
        }

        let count = forwarded.digests.len();
        if count == 0 || count > FORWARD_RECORDS || count != records.len() {
            return Err(ForwardError::Records);
        }
        if records.iter().zip(&forwarded.digests).any(|(record, digest)| record.digest() != *digest) {
            return Err(ForwardError::Records);
        }

        if !self.is_signed() {
            return Err(ForwardError::Signature);
        }

        for record in records {
            if !record.is_well_formed() {
                return Err(ForwardError::Record);
            }
            if !self.covers(record) && !record.is_signed() {
                return Err(ForwardError::Author);
            }
        }
        Ok(forwarded)
    }

    /// Whether the signature is that of the forwarding node.
    pub(crate) fn is_signed(&self) -> bool {
        verify(&self.ingress, FORWARD_TYPE, &self.payload, &self.signature)
    }

    /// Whether the record needs no signature of its own, because its author signed this forward.
    pub(crate) fn covers(&self, record: &Record) -> bool {
        record.signature.is_none() && record.author == self.ingress
    }
}
