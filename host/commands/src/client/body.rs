//! The bodies of requests: JSON, bytes and forms.

use bytes::Bytes;
use serde_json::Value;

/// A request body with its content type and the request's idempotency key.
#[derive(Clone)]
pub(super) struct RequestBody {
    pub(super) kind: String,
    pub(super) bytes: Bytes,
    pub(super) idempotency_key: Option<String>,
    /// For a signed request that its user may be repeating. A new key would turn that into a conflict.
    pub(super) omits_key: bool,
}

impl RequestBody {
    pub(super) fn new(kind: impl Into<String>, bytes: impl Into<Bytes>) -> Self {
        Self { kind: kind.into(), bytes: bytes.into(), idempotency_key: None, omits_key: false }
    }

    pub(super) fn json(body: &Value) -> Self {
        Self::new("application/json", body.to_string())
    }
}

/// A form of files (RFC 7578). The boundary must not occur in any part.
pub(super) fn form(parts: &[(&str, &[u8])]) -> RequestBody {
    let mut boundary = String::from("pingward-part");
    while parts.iter().any(|(_, bytes)| bytes.windows(boundary.len()).any(|window| window == boundary.as_bytes())) {
        boundary.push('-');
    }

    let mut bytes = Vec::new();
    for (name, part) in parts {
        let head = format!(
            "--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"{name}\"\r\n\
             Content-Type: application/octet-stream\r\n\r\n"
        );
        bytes.extend_from_slice(head.as_bytes());
        bytes.extend_from_slice(part);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());

    RequestBody::new(format!("multipart/form-data; boundary={boundary}"), bytes)
}
