//! Signed payloads in DSSE envelopes, in their JSON form with base64.

use std::ops::RangeInclusive;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine as _, alphabet};
use kernel::model::access::Proof;
use kernel::{NodeId, ParseIdError, Signature};
use serde::{Deserialize, Serialize};

use crate::problem::{Code, Problem};

const LENIENT: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);

/// A DSSE envelope as JSON.
///
/// The ed25519 signature covers `DSSEv1 <length of type> <type> <length of payload> <payload>`. The lengths are in bytes,
/// and the payload is not in base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Envelope {
    /// The type of the payload.
    #[serde(rename = "payloadType")]
    pub payload_type: String,
    /// Base64 of the payload. The signature covers these bytes and the type.
    pub payload: String,
    /// The signatures, each with its signer.
    pub signatures: Vec<EnvelopeSignature>,
}

/// A signature of an envelope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct EnvelopeSignature {
    /// The signer's public key, 64 hex digits. DSSE allows to leave it out, but requests to this API need it.
    #[serde(default)]
    pub keyid: String,
    /// Base64 of the signature.
    pub sig: String,
}

impl Envelope {
    /// Decodes the payload and the signatures, and verifies nothing. `signatures` is the number that the type needs.
    pub fn to_proof(&self, payload_type: &str, signatures: RangeInclusive<usize>) -> Result<Proof, Problem> {
        if !signatures.contains(&self.signatures.len()) {
            let expected = match signatures.into_inner() {
                (1, 1) => "exactly one".into(),
                (min, max) if min == max => format!("exactly {min}"),
                (min, max) => format!("{min} to {max}"),
            };
            return Err(bad_envelope(format!("signatures: expected {expected}, got {}", self.signatures.len())));
        }
        if self.payload_type != payload_type {
            let detail = format!("payloadType is `{}`, this route expects `{payload_type}`", self.payload_type);
            return Err(Problem::new(Code::WrongType, detail).with("payload_type", payload_type));
        }

        let payload = from_base64(&self.payload).ok_or_else(|| bad_envelope("payload: not valid base64"))?;
        let signatures = self.signatures.iter().enumerate().map(|(at, signature)| signature.decode(at));
        Ok(Proof::new(payload, signatures.collect::<Result<_, _>>()?))
    }
}

impl EnvelopeSignature {
    /// `at` is its position in the envelope, for messages.
    fn decode(&self, at: usize) -> Result<(NodeId, Signature), Problem> {
        let invalid = |why: &str| bad_envelope(format!("signatures[{at}].{why}"));
        let bytes = from_base64(&self.sig).ok_or_else(|| invalid("sig: not valid base64"))?;
        let bytes = bytes.try_into().map_err(|_| invalid("sig: an ed25519 signature has 64 bytes"))?;

        if self.keyid.is_empty() {
            return Err(invalid(
                "keyid is missing: it must be the signer's public key, because other nodes do not know who signed",
            ));
        }
        let signer = NodeId::parse(&self.keyid).map_err(|error| {
            let code = if error == ParseIdError::WeakKey { Code::WeakKey } else { Code::BadEnvelope };
            Problem::new(code, format!("signatures[{at}].keyid: {error}"))
        })?;

        Ok((signer, Signature(bytes)))
    }
}

fn bad_envelope(detail: impl Into<String>) -> Problem {
    Problem::new(Code::BadEnvelope, detail)
}

/// Decodes base64. DSSE allows the standard and the URL-safe alphabet, with or without padding.
pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).ok()
}
