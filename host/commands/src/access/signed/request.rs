//! A request with the signatures that it has so far, and its file.
//!
//! The file is the DSSE envelope that the API accepts, or a list of such envelopes.

use std::path::Path;

use api::approvals::SetApprovers;
use api::envelope::{Envelope, EnvelopeSignature};
use api::json::to_json;
use api::op;
use api::payload::{Payload, PayloadKind};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures_util::future::BoxFuture;
use kernel::base::envelope::{APPROVERS_TYPE, RECORD_TYPE, verify};
use kernel::base::limits::SIGNED_PAYLOAD_BYTES;
use kernel::model::access::Proof;
use kernel::model::records::Record;
use kernel::{Digest, NodeId, Signature};
use net::keys::NodeKey;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Signer;
use super::summary::Summary;
use crate::client::{ApiClient, printable};
use crate::failure::Failure;
use crate::files::{Destination, Existing, read_text};
use crate::text::pluralize;

/// Maximum size of a file, which holds the claims for about 20,000 nodes.
const FILE_BYTES: u64 = 32 << 20;
const FILE_HINT: &str = "name a file that a command has written with --sign-only; to have the validators sign your own file, run `pingward record submit FILE`";

/// A payload of a known type. All its signatures are valid.
#[derive(Clone, Debug)]
pub struct Request {
    pub(super) kind: PayloadKind,
    pub(super) summary: Summary,
    proof: Proof,
    /// The keys for which it was prepared; empty if any key may sign. Nobody signs this list, so it only prevents mistakes.
    expected: Vec<NodeId>,
}

#[derive(Serialize, Deserialize)]
struct StoredRequest {
    #[serde(flatten)]
    envelope: Envelope,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    signers: Vec<String>,
}

fn invalid(why: impl std::fmt::Display) -> Failure {
    Failure::new(printable(&format!("this is not a valid request: {why}")), FILE_HINT)
}

impl Request {
    /// Signs a payload with those of `signers` whose private keys are here.
    pub fn new<P: Payload>(payload: &P, signers: &[Signer]) -> Result<Self, Failure> {
        Self::of_bytes(P::KIND, to_json(payload).to_string().into_bytes(), signers)
    }

    /// Like [`Self::new`], for a payload that is already encoded.
    pub(crate) fn of_bytes(kind: PayloadKind, payload: Vec<u8>, signers: &[Signer]) -> Result<Self, Failure> {
        let has_fixed_signers = kind.signatures.start() == kind.signatures.end();
        let expected = if has_fixed_signers { signers.iter().map(Signer::id).collect() } else { Vec::new() };
        let summary = Summary::of(kind.payload_type, &payload).map_err(invalid)?;

        let mut request = Self { kind, summary, proof: Proof::new(payload, Vec::new()), expected };
        for signer in signers {
            if let Signer::Key(key) = signer {
                request.sign(key)?;
            }
        }
        Ok(request)
    }

    /// Reads the text of a file: one request, or a list of at least one.
    pub fn parse_file(text: &str) -> Result<Vec<Self>, Failure> {
        let parsed: serde_json::Result<Vec<StoredRequest>> = if text.trim_start().starts_with('[') {
            serde_json::from_str(text)
        } else {
            serde_json::from_str::<StoredRequest>(text).map(|request| vec![request])
        };
        let stored = parsed.map_err(|error| invalid(config::json::explain_error(text, &error)))?;

        if stored.is_empty() {
            return Err(invalid("the list is empty"));
        }
        stored.into_iter().map(Self::of_stored).collect()
    }

    fn of_stored(StoredRequest { envelope, signers }: StoredRequest) -> Result<Self, Failure> {
        let kind = PayloadKind::find(&envelope.payload_type)
            .ok_or_else(|| invalid(format!("this release does not know the type `{}`", envelope.payload_type)))?;
        let proof = envelope.to_proof(kind.payload_type, 0..=*kind.signatures.end());
        let proof = proof.map_err(|problem| invalid(problem.detail))?;
        // The summary checks the size of a record.
        if kind.payload_type != RECORD_TYPE && proof.payload.len() > SIGNED_PAYLOAD_BYTES {
            return Err(invalid(format!("the payload has more than {SIGNED_PAYLOAD_BYTES} bytes")));
        }

        let mut request = Self::of_bytes(kind, proof.payload, &[])?;
        let expected =
            signers.iter().map(|key| NodeId::parse(key).map_err(|error| invalid(format!("signers: {error}"))));
        request.expected = expected.collect::<Result<_, _>>()?;

        for (signer, signature) in proof.signatures {
            if !verify(&signer, request.kind.payload_type, &request.proof.payload, &signature) {
                let message = format!("the signature of {signer} is not valid: the request was changed after signing");
                return Err(Failure::new(message, "prepare and sign the request again"));
            }
            request.add_signature(signer, signature)?;
        }
        Ok(request)
    }

    /// The request in plain words, as `sign` shows it.
    pub fn text(&self) -> String {
        super::sign::requests_text(std::slice::from_ref(self))
    }

    /// The keys that have signed.
    pub(super) fn signers(&self) -> impl Iterator<Item = NodeId> {
        self.proof.signers()
    }

    /// The expected keys that have not signed.
    pub(super) fn missing(&self) -> impl Iterator<Item = NodeId> {
        self.expected.iter().copied().filter(|key| !self.has_signed(*key))
    }

    pub(super) fn has_signed(&self, key: NodeId) -> bool {
        self.signers().any(|signer| signer == key)
    }

    /// Whether it has as many signatures as its type needs.
    pub(super) fn is_complete(&self) -> bool {
        self.kind.signatures.contains(&self.proof.signatures.len())
    }

    /// Adds a signature, unless the key has signed already.
    pub fn sign(&mut self, key: &NodeKey) -> Result<(), Failure> {
        self.add_signature(key.id(), key.sign(self.kind.payload_type, &self.proof.payload))
    }

    fn add_signature(&mut self, signer: NodeId, signature: Signature) -> Result<(), Failure> {
        if self.has_signed(signer) {
            return Ok(());
        }

        if !self.expected.is_empty() && !self.expected.contains(&signer) {
            return Err(Failure::new(
                format!("this request is for {} to sign, not for {signer}", list(self.expected.iter().copied())),
                "`pingward key show FILE` prints the public key of a key file",
            ));
        }
        if self.proof.signatures.len() == *self.kind.signatures.end() {
            return Err(Failure::new(
                format!("this request takes no further signature; it has that of {}", list(self.signers())),
                "submit it with `pingward submit FILE`, or prepare a new one",
            ));
        }

        self.proof.signatures.push((signer, signature));
        Ok(())
    }

    /// Takes the signatures of another copy of this request. Returns `false` if `other` is a different request.
    pub(super) fn merge(&mut self, other: &Self) -> Result<bool, Failure> {
        if (self.kind.payload_type, &self.proof.payload) != (other.kind.payload_type, &other.proof.payload) {
            return Ok(false);
        }
        other.proof.signatures.iter().try_for_each(|(signer, signature)| self.add_signature(*signer, *signature))?;
        Ok(true)
    }

    /// Fails if a signature is missing, and names its key.
    pub(super) fn check_complete(&self) -> Result<(), Failure> {
        if self.is_complete() {
            return Ok(());
        }

        let message = if self.missing().next().is_some() {
            format!("the request lacks the signature of {}", list(self.missing()))
        } else {
            let needed = pluralize(self.kind.signatures.start(), "signature", "signatures");
            format!("the request needs {needed}, and has {}", self.proof.signatures.len())
        };
        Err(Failure::new(message, "sign it on the machine with the key: `pingward sign FILE --key KEY_FILE`"))
    }

    /// Whether it is a record, which goes to a follower or validator instead of a super.
    pub(super) fn is_record(&self) -> bool {
        self.kind.payload_type == RECORD_TYPE
    }

    /// The digest of a record; `None` until its author has signed.
    pub(super) fn record_digest(&self) -> Option<Digest> {
        self.signers().next().map(|author| Record::new(author, self.proof.payload.clone(), None).digest())
    }

    /// Whether only an admin can submit it.
    pub(super) fn needs_admin(&self) -> bool {
        self.kind.payload_type == APPROVERS_TYPE
    }

    /// Sends the request to its route. `reason` is for the change log, and only a list of approvers has one.
    pub fn submit<'a>(&'a self, api: &'a ApiClient, reason: Option<String>) -> BoxFuture<'a, Result<Value, Failure>> {
        self.send(api, reason, true)
    }

    /// Unless it may repeat an earlier request, it gets a new idempotency key. Two commands that have chosen the same
    /// sequence then cannot both succeed.
    pub(super) fn send<'a>(
        &'a self,
        api: &'a ApiClient,
        reason: Option<String>,
        may_repeat: bool,
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move {
            self.check_complete()?;
            let envelope = self.envelope();
            match reason {
                Some(reason) if self.needs_admin() => {
                    api.send(op::SetApprovers, &SetApprovers { envelope, reason }).await
                }
                _ if may_repeat && !self.needs_admin() => api.send_without_key(&self.kind.call(), &envelope).await,
                _ => api.send(self.kind.call(), &envelope).await,
            }
        })
    }

    pub(crate) fn envelope(&self) -> Envelope {
        let encode = |(signer, signature): &(NodeId, Signature)| EnvelopeSignature {
            keyid: signer.to_string(),
            sig: BASE64.encode(signature.0),
        };
        Envelope {
            payload_type: self.kind.payload_type.into(),
            payload: BASE64.encode(&self.proof.payload),
            signatures: self.proof.signatures.iter().map(encode).collect(),
        }
    }
}

pub(super) fn list(keys: impl Iterator<Item = NodeId>) -> String {
    keys.map(|key| key.to_string()).collect::<Vec<_>>().join(" and ")
}

pub(super) fn file_text(requests: &[Request]) -> String {
    let stored = |request: &Request| StoredRequest {
        envelope: request.envelope(),
        signers: request.expected.iter().map(ToString::to_string).collect(),
    };

    let json = match requests {
        [request] => to_json(&stored(request)),
        _ => to_json(&requests.iter().map(stored).collect::<Vec<_>>()),
    };
    format!("{json:#}\n")
}

pub(super) fn read_file(path: &Path) -> Result<Vec<Request>, Failure> {
    let text = read_text(path, "the request", FILE_BYTES, FILE_HINT)?;
    Request::parse_file(&text).map_err(|failure| failure.at(path.display().to_string()))
}

/// Never overwrites a file, because a slip could name a key.
pub(super) fn create_file(path: &Path, requests: &[Request]) -> Result<(), Failure> {
    Destination::find(path, Existing::Keep)?.shared().write(file_text(requests).as_bytes())
}

pub(super) fn replace_file(path: &Path, requests: &[Request]) -> Result<(), Failure> {
    Destination::find(path, Existing::Replace)?.write(file_text(requests).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::invalid;

    #[test]
    fn a_file_that_is_no_request_leads_to_record_submit() {
        assert!(invalid("it is a note").hint.unwrap().contains("`pingward record submit FILE`"));
    }
}
