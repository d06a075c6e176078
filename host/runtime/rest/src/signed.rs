//! Records in DSSE envelopes. The kernel reads all other signed requests.

use api::envelope::Envelope;
use api::hint;
use api::problem::{Code, Problem};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use kernel::base::envelope;
use kernel::{NodeId, Signature};
use serde_json::{Map, Value};

use super::input::parse_object;
use super::parameters::reject_dry_run;

/// The content of an envelope. The signature is not verified yet.
#[derive(Clone, Debug)]
pub struct UnverifiedPayload {
    pub signer: NodeId,
    /// The payload as received.
    pub payload: Vec<u8>,
    pub signature: Signature,
}

fn open_envelope(envelope: &Envelope) -> Result<UnverifiedPayload, Problem> {
    let proof = envelope.to_proof(envelope::RECORD_TYPE, 1..=1)?;
    let &(signer, signature) = proof.signatures.first().ok_or_else(|| Problem::of(Code::BadEnvelope))?;
    Ok(UnverifiedPayload { signer, payload: proof.payload, signature })
}

/// Whether a request says that its body is plain bytes, whose fields have no meaning.
pub fn is_opaque(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/octet-stream"))
}

/// Reads the envelope of a record, whose payload can be any bytes. `None` for any other body, so that this node would be
/// its author.
pub fn read_well_formed_envelope(body: &[u8]) -> Option<Result<UnverifiedPayload, Problem>> {
    let payload = open_envelope(&parse_object(body).ok()?).ok()?;
    Some(reject_dry_run(body).map(|()| payload))
}

/// Like [`read_well_formed_envelope`], but a body that is nearly an envelope is an error: its author probably meant to
/// sign it.
pub fn read_envelope(body: &[u8]) -> Option<Result<UnverifiedPayload, Problem>> {
    let problem = match parse_object::<Envelope>(body) {
        Ok(envelope) => match reject_dry_run(body).and_then(|()| open_envelope(&envelope)) {
            Ok(payload) => return Some(Ok(payload)),
            Err(problem) => problem,
        },
        Err(reason) if resembles_envelope(body) => {
            Problem::new(Code::BadEnvelope, format!("the body resembles an envelope, but is not valid: {reason}"))
        }
        Err(_) => return None,
    };

    let as_document = ". To record a document as it is, send it with `Content-Type: application/octet-stream`";
    let hint = hint![problem.effective_hint(), as_document];
    Some(Err(problem.hint(hint)))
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

#[cfg(test)]
mod tests {
    use net::keys::NodeKey;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_body_that_resembles_an_envelope_is_an_error_unless_it_is_opaque() {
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
            assert_eq!(read_well_formed_envelope(body.as_bytes()).unwrap().unwrap().signer, key.id());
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
            assert!(read_well_formed_envelope(body.as_bytes()).is_none(), "{body}");
        }

        for body in ["{}", "{\"payload\": 5}", "{\"reason\": \"x\"", "text", "", "\u{1}\0"] {
            assert_eq!(signer(body), None, "{body:?}");
        }
    }
}
