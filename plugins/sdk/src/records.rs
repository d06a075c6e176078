//! The inputs of a signing policy: the records of a batch.

use crate::types;
use crate::wellformed;

/// A record, as its author submitted it. Its signature is verified, and its fee is paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Number of the record in the order of all records.
    pub sequence: u64,
    /// The author's key.
    pub author: &'a [u8; 32],
    /// Identifies the record: SHA-256 of author and payload. The same body can occur with different digests.
    pub digest: &'a [u8; 32],
    /// Latest time for ordering the record, in ms since 1970. It was ordered before that, so it can no longer expire.
    pub expires_ms: u64,
    /// The content to sign: at most 65,536 arbitrary bytes.
    pub body: &'a [u8],
}

impl<'a> Record<'a> {
    /// The body as text; `None` if it is not UTF-8.
    #[must_use]
    pub fn text(&self) -> Option<&'a str> {
        core::str::from_utf8(self.body).ok()
    }

    /// Whether the body is one JSON value, with only white space around it. Lists and objects may be nested 128 deep.
    /// Duplicate keys are not detected.
    #[must_use]
    pub fn is_json(&self) -> bool {
        wellformed::is_json(self.body)
    }

    /// The source text of the value at a JSON pointer (RFC 6901), such as `"note"` with its quotes for `/kind`.
    ///
    /// `None` if there is no such value, or the body is not JSON. Keys are compared as they are written: one with an
    /// escape sequence does not match its decoded form. If a key occurs twice, the first value is returned.
    #[must_use]
    #[inline]
    pub fn json(&self, pointer: &str) -> Option<&'a str> {
        let (value, _) = wellformed::find(self.body, pointer)?;
        str::from_utf8(value).ok().filter(|_| self.is_json())
    }
}

/// The records of a batch in order: 1 to 512 records with at most 1 MiB of bodies (a cluster setting).
#[derive(Clone, Copy, Debug)]
pub struct Records<'a> {
    all: &'a [types::Record],
}

impl<'a> Records<'a> {
    pub(crate) fn new(all: &'a [types::Record]) -> Result<Self, String> {
        match all.iter().find(|record| record.author.len() != 32 || record.digest.len() != 32) {
            None => Ok(Self { all }),
            Some(record) => Err(format!("record {}: author and digest have 32 bytes", record.sequence)),
        }
    }

    /// Number of records.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether there are no records.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Iterates over the records.
    pub fn iter(&self) -> impl Iterator<Item = Record<'a>> {
        // The lengths were checked, so no record is skipped.
        self.all.iter().filter_map(|record| {
            Some(Record {
                sequence: record.sequence,
                author: record.author.as_slice().try_into().ok()?,
                digest: record.digest.as_slice().try_into().ok()?,
                expires_ms: record.expires_ms,
                body: &record.body,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_is_read_only_from_a_body_that_is_json() {
        let json = |body: &'static [u8], pointer| {
            Record { sequence: 1, author: &[0; 32], digest: &[0; 32], expires_ms: 0, body }.json(pointer)
        };

        let body = br#"{"kind": "note", "sizes": [1, 20], "kind": "other"}"#;
        assert_eq!(json(body, "/kind"), Some(r#""note""#));
        assert_eq!(json(body, "/sizes/1"), Some("20"));
        assert_eq!(json(body, "/missing"), None);

        for body in [&br#"{"a":1"#[..], br#"{"a":1} x"#, b"{\"a\":1,\"b\":\"\xff\"}", b""] {
            assert_eq!(json(body, "/a"), None, "{body:?}");
        }
    }
}
