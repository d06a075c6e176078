//! Signed request bodies in DSSE envelopes.
//!
//! The signature covers the payload's bytes as received, so [`verify_envelope`] verifies it before it parses the
//! payload. It also covers the payload's type, so that a payload cannot be reused for another purpose.

use api::envelope::{Envelope, from_base64};
use api::problem::{Code, Problem};
use kernel::base::envelope;
use kernel::base::id::{ClusterId, Digest, NodeId, Signature};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::input::parse_object;

/// A payload with a verified signature.
#[derive(Clone, Debug)]
pub struct VerifiedPayload<T> {
    /// Public key of the signer.
    pub signer: NodeId,
    /// The parsed payload.
    pub payload: T,
    /// SHA-256 of the payload's bytes as received.
    pub digest: Digest,
}

/// Reads an envelope, verifies its signature, then reads the payload.
///
/// # Errors
/// The first check that fails: `bad_envelope`, `wrong_type`, `weak_key`, `bad_signature` or `bad_payload`, not always
/// in this order.
pub fn verify_envelope<T: DeserializeOwned>(body: &[u8], payload_type: &str) -> Result<VerifiedPayload<T>, Problem> {
    let envelope: Envelope = parse_object(body).map_err(bad_envelope)?;
    let UnverifiedPayload { signer, payload, signature } = open_envelope(&envelope, payload_type)?;
    if !envelope::verify(&signer, payload_type, &payload, &signature) {
        return Err(Problem::of(Code::BadSignature));
    }
    let digest = Digest::of(&payload);
    let payload = parse_object(&payload).map_err(|reason| Problem::new(Code::BadPayload, reason))?;
    Ok(VerifiedPayload { signer, payload, digest })
}

fn bad_envelope(detail: String) -> Problem {
    Problem::new(Code::BadEnvelope, detail)
}

/// The content of an envelope. The signature is not verified yet.
#[derive(Clone, Debug)]
pub struct UnverifiedPayload {
    /// Public key of the signer.
    pub signer: NodeId,
    /// The payload as received.
    pub payload: Vec<u8>,
    pub signature: Signature,
}

fn open_envelope(envelope: &Envelope, payload_type: &str) -> Result<UnverifiedPayload, Problem> {
    let [signature] = envelope.signatures.as_slice() else {
        return Err(bad_envelope(format!("signatures: expected exactly one, got {}", envelope.signatures.len())));
    };
    if envelope.payload_type != payload_type {
        let detail = format!("payloadType is `{}`, this route expects `{payload_type}`", envelope.payload_type);
        return Err(Problem::new(Code::WrongType, detail).with("payload_type", payload_type));
    }
    let payload = from_base64(&envelope.payload).ok_or_else(|| bad_envelope("payload: not valid base64".into()))?;
    let bytes =
        from_base64(&signature.sig).ok_or_else(|| bad_envelope("signatures[0].sig: not valid base64".into()))?;
    let bytes: [u8; 64] =
        bytes.try_into().map_err(|_| bad_envelope("signatures[0].sig: an ed25519 signature has 64 bytes".into()))?;
    if signature.keyid.is_empty() {
        let detail = "signatures[0].keyid is missing: it must be the signer's public key, because other nodes do not \
                      know who signed";
        return Err(bad_envelope(detail.into()));
    }
    let signer = NodeId::parse(&signature.keyid).map_err(|error| {
        let code = if error == kernel::base::id::ParseIdError::WeakKey { Code::WeakKey } else { Code::BadEnvelope };
        Problem::new(code, format!("signatures[0].keyid: {error}"))
    })?;
    Ok(UnverifiedPayload { signer, payload, signature: Signature(bytes) })
}

/// Reads the envelope of a record, whose payload can be any bytes. `None` if the body is not an envelope, so that this
/// node would be its author. A body that is nearly an envelope is an error: its author surely meant to sign it.
pub fn read_envelope(body: &[u8]) -> Option<Result<UnverifiedPayload, Problem>> {
    match parse_object::<Envelope>(body) {
        Ok(envelope) => Some(open_envelope(&envelope, envelope::RECORD_TYPE)),
        Err(reason) if resembles_envelope(body) => {
            Some(Err(bad_envelope(format!("the body resembles an envelope, but is not valid: {reason}"))))
        }
        Err(_) => None,
    }
}

/// Whether a body has fields of an envelope, perhaps with another spelling, or is the beginning of an envelope.
fn resembles_envelope(body: &[u8]) -> bool {
    let Ok(text) = kernel::base::text::decode(body) else { return false };
    let Ok(object) = serde_json::from_str::<Map<String, Value>>(&text) else {
        return text.trim_start().starts_with('{') && text.contains("\"payloadType\"");
    };
    let has = |name: &str| object.keys().any(|key| key.replace('_', "").eq_ignore_ascii_case(name));
    has("payloadtype") || (has("payload") && (has("signatures") || has("signature")))
}

/// Checks that a payload is meant for this cluster and its current incarnation.
///
/// # Errors
/// `wrong_cluster`, with the names of both clusters.
pub fn check_cluster(payload_cluster: &str, own_cluster: &ClusterId) -> Result<(), Problem> {
    let ours = own_cluster.to_string();
    if payload_cluster == ours {
        return Ok(());
    }
    Err(Problem::new(
        Code::WrongCluster,
        format!("the payload is signed for `{payload_cluster}`, but this cluster is `{ours}`"),
    )
    .with("cluster", ours))
}

#[cfg(test)]
mod tests {
    use net::keys::NodeKey;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_record_with_the_fields_of_an_envelope_is_never_a_plain_body() {
        let key = NodeKey::from_seed(&[1; 32]);
        let good = serde_json::to_value(key.envelope(envelope::RECORD_TYPE, b"payload")).unwrap();
        let with = |change: fn(&mut Value)| {
            let mut envelope = good.clone();
            change(&mut envelope);
            envelope.to_string()
        };
        let signer = |body: &str| read_envelope(body.as_bytes()).map(|read| read.map(|payload| payload.signer));
        for body in [
            good.to_string(),
            with(|envelope| envelope["comment"] = json!("further fields are allowed")),
            with(|envelope| envelope["signatures"][0]["cert"] = json!("here too")),
        ] {
            assert_eq!(signer(&body), Some(Ok(key.id())), "{body}");
        }
        for (body, reason) in [
            (
                with(|envelope| _ = envelope["signatures"][0].as_object_mut().unwrap().remove("keyid")),
                "keyid is missing",
            ),
            (with(|envelope| _ = envelope.as_object_mut().unwrap().remove("signatures")), "missing field `signatures`"),
            (with(|envelope| envelope["signatures"] = json!([])), "expected exactly one, got 0"),
            (r#"{"payload_type": "x", "payload": ""}"#.into(), "missing field `payloadType`"),
            (r#"{"payload": "", "signature": []}"#.into(), "missing field `payloadType`"),
            (good.to_string().chars().take(60).collect(), "EOF while parsing"),
        ] {
            let problem = signer(&body).unwrap().unwrap_err();
            assert_eq!(problem.code, Code::BadEnvelope, "{body}");
            assert!(problem.detail.contains(reason), "{body}: {}", problem.detail);
        }
        for body in ["{}", "{\"payload\": 5}", "{\"reason\": \"x\"", "text", "", "\u{1}\0"] {
            assert_eq!(signer(body), None, "{body:?}");
        }
    }
}
