//! The header of a record: a line of JSON at the start of its payload. See `protocol.md#records`.

use std::fmt;

use kernel::base::limits::{RECORD_BODY, RECORD_HEADER};
use kernel::model::records::Record;
use kernel::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The first line of a record's payload, as JSON without line breaks. A newline and the body follow it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RecordHeader)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// The cluster, as `id#genesis`. The record is valid only in this incarnation.
    pub cluster: String,
    /// Distinguishes records with the same body. At most 64 characters.
    pub nonce: String,
    /// The record is not ordered after this time, ms since 1970.
    pub expires_ms: u64,
}

/// Maximum length of a nonce.
pub const NONCE_CHARS: usize = 64;

/// Why a payload is not a valid record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BadRecord {
    /// The first line is too long, or has no newline.
    NoHeader,
    /// The first line is not valid JSON of a [`Header`].
    BadHeader(String),
    /// The record is for another cluster.
    OtherCluster(String),
    /// The body is too long; its length in bytes.
    BodyTooLong(usize),
}

impl fmt::Display for BadRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoHeader => {
                write!(f, "the first {RECORD_HEADER} bytes contain no newline, which must end the header")
            }
            Self::BadHeader(reason) => write!(f, "invalid header: {reason}"),
            Self::OtherCluster(named) => write!(f, "the record is for the cluster `{named}`"),
            Self::BodyTooLong(bytes) => write!(f, "the body has {bytes} bytes; the limit is {RECORD_BODY}"),
        }
    }
}

impl Header {
    /// Builds a payload: this header, a newline and the body.
    pub fn payload(&self, body: &[u8]) -> Vec<u8> {
        let mut payload = crate::json::to_json_text(self).into_bytes();
        payload.push(b'\n');
        payload.extend_from_slice(body);
        payload
    }
}

/// Reads a record's first line, and checks its cluster and the size of the body.
pub fn read(record: &Record, cluster: &ClusterId) -> Result<Header, BadRecord> {
    let (header, _) = split(&record.payload)?;
    if header.cluster != cluster.to_string() {
        return Err(BadRecord::OtherCluster(header.cluster));
    }
    Ok(header)
}

/// Splits a payload into its header and its body, and checks the size of the body.
pub fn split(payload: &[u8]) -> Result<(Header, &[u8]), BadRecord> {
    let mut parts = payload.splitn(2, |byte| *byte == b'\n');
    let line = parts.next().filter(|line| line.len() < RECORD_HEADER);
    let (line, body) = line.zip(parts.next()).ok_or(BadRecord::NoHeader)?;
    let header = parse(line)?;
    if body.len() > RECORD_BODY {
        return Err(BadRecord::BodyTooLong(body.len()));
    }
    Ok((header, body))
}

fn parse(line: &[u8]) -> Result<Header, BadRecord> {
    // Without this check, serde would also accept the values as a JSON array.
    if line.trim_ascii_start().first() != Some(&b'{') {
        return Err(BadRecord::BadHeader("expected a JSON object".into()));
    }

    let header: Header = serde_json::from_slice(line).map_err(|error| BadRecord::BadHeader(error.to_string()))?;
    if header.nonce.chars().count() > NONCE_CHARS {
        return Err(BadRecord::BadHeader(format!("nonce: at most {NONCE_CHARS} characters")));
    }
    Ok(header)
}

/// Creates a record whose author is this node. The record has no signature of its own, because the node's signature
/// over the forward covers it.
pub fn create_record(
    author: NodeId,
    cluster: &ClusterId,
    nonce: Option<String>,
    expires_ms: u64,
    body: &[u8],
) -> Result<Record, getrandom::Error> {
    let nonce = match nonce {
        Some(nonce) => nonce,
        None => random_nonce()?,
    };
    let header = Header { cluster: cluster.to_string(), nonce, expires_ms };
    Ok(Record::new(author, header.payload(body), None))
}

/// Creates a random nonce of 32 hex digits.
pub fn random_nonce() -> Result<String, getrandom::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;

    use super::*;

    fn cluster() -> ClusterId {
        ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) }
    }

    fn read_payload(payload: &[u8]) -> Result<Header, BadRecord> {
        read(&Record::new(NodeId([1; 32]), payload.into(), None), &cluster())
    }

    #[test]
    fn a_record_is_a_line_of_json_and_a_body() {
        let record = create_record(NodeId([1; 32]), &cluster(), None, 5, b"hello\nworld").unwrap();
        assert_eq!(record.body(), b"hello\nworld");
        let header = read(&record, &cluster()).unwrap();
        assert_eq!((header.expires_ms, header.nonce.len()), (5, 32));
        let other = create_record(NodeId([1; 32]), &cluster(), None, 5, b"hello\nworld").unwrap();
        assert_ne!(record.digest(), other.digest());
    }

    #[test]
    fn invalid_payloads_are_rejected_with_a_reason() {
        let good = format!("{{\"cluster\":\"{}\",\"nonce\":\"a\",\"expires_ms\":1}}", cluster());
        assert!(read_payload(format!("{good}\n").as_bytes()).is_ok());
        assert_eq!(read_payload(good.as_bytes()), Err(BadRecord::NoHeader));
        assert_eq!(read_payload(&[b' '; 600]), Err(BadRecord::NoHeader));

        let other_cluster = good.replace("lab", "other");
        assert!(matches!(read_payload(format!("{other_cluster}\n").as_bytes()), Err(BadRecord::OtherCluster(_))));

        let long = [format!("{good}\n").into_bytes(), vec![0; RECORD_BODY + 1]].concat();
        assert_eq!(read_payload(&long), Err(BadRecord::BodyTooLong(RECORD_BODY + 1)));

        let long_nonce = good.replace("\"a\"", &format!("\"{}\"", "a".repeat(65)));
        for line in ["[\"a\",\"b\",1]", "{}", "", &good.replace("nonce", "once"), &long_nonce] {
            assert!(matches!(read_payload(format!("{line}\n").as_bytes()), Err(BadRecord::BadHeader(_))), "{line}");
        }
    }
}
