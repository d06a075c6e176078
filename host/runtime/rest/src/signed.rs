//! Records in DSSE envelopes. The kernel reads all other signed requests.

use api::envelope::Envelope;
use api::problem::{Code, Problem};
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

/// Reads the envelope of a record, whose payload can be any bytes. `None` if the body is not an envelope, so that this
/// node would be its author. A body that is nearly an envelope is an error: its author surely meant to sign it.
pub fn read_envelope(body: &[u8]) -> Option<Result<UnverifiedPayload, Problem>> {
    match parse_object::<Envelope>(body) {
        Ok(envelope) => Some(reject_dry_run(body).and_then(|()| open_envelope(&envelope))),
        Err(reason) if resembles_envelope(body) => {
            let detail = format!("the body resembles an envelope, but is not valid: {reason}");
            Some(Err(Problem::new(Code::BadEnvelope, detail)))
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
