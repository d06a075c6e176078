//! The value of `record submit --resume`: what a second run needs besides the body to build the same record.

use std::fmt;
use std::str::FromStr;

use api::header::random_nonce;
use kernel::{Digest, IdPrefix};

use crate::failure::Failure;

/// Written as `NONCE.EXPIRY.DIGITS`, or as `NONCE` alone if the node chooses the expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ResumeId {
    /// The record's nonce, which is the idempotency key if the node is the author.
    pub nonce: String,
    /// The record's expiry in ms since 1970, and the first digits of its digest.
    record: Option<(u64, String)>,
}

impl ResumeId {
    pub fn random() -> Result<Self, Failure> {
        let nonce = random_nonce()
            .map_err(|error| Failure::new(format!("cannot get random bytes: {error}"), "check this machine"))?;
        Ok(Self { nonce, record: None })
    }

    /// Whether it names one digest.
    pub const fn is_exact(&self) -> bool {
        self.record.is_some()
    }

    pub fn expires_ms(&self) -> Option<u64> {
        self.record.as_ref().map(|(expires_ms, _)| *expires_ms)
    }

    /// Ties the ID to a record. Fails if it already names another one, which could be a duplicate.
    pub fn bind(&mut self, expires_ms: u64, digest: Digest) -> Result<(), Failure> {
        let digits = digest.to_string().trim_start_matches("sha256:").chars().take(IdPrefix::MIN_DIGITS).collect();
        match &self.record {
            Some((_, expected)) if *expected != digits => Err(Failure::new(
                format!("--resume names the record {expected}…, but this one would be {digest}; nothing was sent"),
                "use the same body and the same --key as in the failed run, and without --key the same node",
            )),
            Some(_) | None => {
                self.record = Some((expires_ms, digits));
                Ok(())
            }
        }
    }
}

impl FromStr for ResumeId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const WRONG: &str = "copy the whole ID from the error of the failed run";
        let is_hex = |text: &str, length| text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit());

        let (nonce, record) = match text.split('.').collect::<Vec<_>>()[..] {
            [nonce] => (nonce, None),
            [nonce, expires_ms, digits] if is_hex(digits, IdPrefix::MIN_DIGITS) => {
                (nonce, Some((expires_ms.parse().map_err(|_| WRONG)?, digits.into())))
            }
            _ => return Err(WRONG),
        };
        if !is_hex(nonce, 32) {
            return Err(WRONG);
        }

        Ok(Self { nonce: nonce.into(), record })
    }
}

impl fmt::Display for ResumeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.record {
            Some((expires_ms, digits)) => write!(f, "{}.{expires_ms}.{digits}", self.nonce),
            None => f.write_str(&self.nonce),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_survives_as_text_and_names_one_record() {
        let mut id = ResumeId::random().unwrap();
        assert_eq!(id.to_string().parse(), Ok(id.clone()));

        id.bind(5, Digest::of(b"one")).unwrap();
        let text = id.to_string();
        assert_eq!(text.parse(), Ok(id.clone()));
        assert_eq!(id.bind(5, Digest::of(b"one")), Ok(()));
        assert!(id.bind(5, Digest::of(b"two")).unwrap_err().message.contains("nothing was sent"));

        for wrong in ["", &text[1..], &text[..text.len() - 1], &text[..34], &text.replace(".5.", ".x.")] {
            assert!(wrong.parse::<ResumeId>().is_err(), "{wrong}");
        }
    }
}
