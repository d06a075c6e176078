//! Join tokens as text: `pingward-ROLE.` and base64 of the content with a checksum.

use std::path::Path;
use std::str::FromStr;
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use config::{PeerAddress, Role, input, parse_address};
use kernel::{ClusterId, Digest};
use parking_lot::Mutex;
use wire::setup::TokenContent;

use crate::dial::host_port;

/// Maximum size of a file with a token.
pub const TOKEN_BYTES: u64 = 16 << 10;
/// How to replace a stored token that cannot be read.
pub const UNUSABLE_TOKEN_HINT: &str = "run `pingward join TOKEN --no-run` as the node's user, or delete the file";
/// The checksum detects a token that was cut or changed while it was copied.
const CHECKSUM_BYTES: usize = 4;

/// What an operator gives to the owner of a new node. It has no `Debug`, because it contains a secret.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// The role of the new node.
    pub role: Role,
    pub cluster: ClusterId,
    /// The supers, each with its key.
    pub supers: Vec<PeerAddress>,
    /// The secret of the permit or invitation; empty in a follower's token without one.
    pub secret: Vec<u8>,
    /// The end of the permit, ms since 1970.
    pub expires_ms: Option<u64>,
}

/// Why a text is not a join token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// It has another beginning.
    #[error("this is not a join token: those begin with `pingward-` and a role")]
    NotAToken,
    /// Its checksum or its content is wrong.
    #[error("the join token is incomplete or was changed")]
    Damaged,
}

/// Creates the secret of a permit.
pub fn new_secret() -> Result<Vec<u8>, getrandom::Error> {
    let mut secret = vec![0; 24];
    getrandom::fill(&mut secret).map(|()| secret)
}

/// Reads a stored token; `None` if the file is missing.
pub fn try_read_token(file: &Path) -> io::Result<Option<JoinToken>> {
    match input::read_text(file, TOKEN_BYTES) {
        Ok(text) => text.parse::<JoinToken>().map(Some).map_err(io::Error::other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Like [`try_read_token`], but logs an error. A node reads the file for each attempt to join, so a repeated error is
/// logged once.
pub fn read_token(file: &Path) -> Option<JoinToken> {
    static LAST_ERROR: Mutex<Option<String>> = Mutex::new(None);

    try_read_token(file).unwrap_or_else(|error| {
        let text = error.to_string();
        if LAST_ERROR.lock().replace(text.clone()) != Some(text) {
            tracing::warn!(file = %file.display(), %error, hint = UNUSABLE_TOKEN_HINT, "ignoring the stored token");
        }
        None
    })
}

/// Deletes the stored token of a node that has joined.
pub fn remove_token(file: &Path) {
    // A read-only disk also refuses to delete a file that does not exist.
    if let Err(error) = std::fs::remove_file(file)
        && file.exists()
    {
        tracing::warn!(file = %file.display(), %error, "cannot delete the used token; it may still admit others");
    }
}

/// The secret of a follower's stored token. No other cluster than the token's own gets it.
pub fn read_invitation(file: &Path, cluster: &str) -> Option<Vec<u8>> {
    let token = read_token(file).filter(|token| token.role == Role::Follower && token.cluster.id == cluster)?;
    Some(token.secret).filter(|secret| !secret.is_empty())
}

fn checksum(role: Role, content: &[u8]) -> [u8; CHECKSUM_BYTES] {
    Digest::of_parts(&[role.name().as_bytes(), content]).0.first_chunk().copied().unwrap_or_default()
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { role, cluster, supers, secret, expires_ms } = self.clone();
        let supers = supers.iter().filter_map(|address| Some((address.key?, host_port(address)))).collect();
        let mut bytes = TokenContent { cluster, supers, secret, expires_ms }.to_bytes();
        bytes.extend(checksum(role, &bytes));
        write!(f, "pingward-{role}.{}", BASE64.encode(bytes))
    }
}

impl FromStr for JoinToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        // Mail programs and chats break long lines, and add quote marks, brackets and invisible characters. None of
        // those can be part of a token, and the checksum detects any real change.
        let text: String = text.chars().filter(|c| c.is_ascii_alphanumeric() || "-_.".contains(*c)).collect();
        let parts = text.trim_end_matches('.').strip_prefix("pingward-").and_then(|rest| rest.split_once('.'));
        let (name, encoded) = parts.ok_or(TokenError::NotAToken)?;
        let role = Role::parse(name).ok_or(TokenError::NotAToken)?;

        let decode = || {
            let bytes = BASE64.decode(encoded).ok()?;
            let (content, _) = bytes.split_last_chunk().filter(|(content, sum)| checksum(role, content) == **sum)?;
            let TokenContent { cluster, supers, secret, expires_ms } = TokenContent::from_bytes(content)?;
            let supers = supers.iter().map(|(key, address)| parse_address(&format!("{key}@{address}")).ok());
            Some(Self { role, cluster, supers: supers.collect::<Option<_>>()?, secret, expires_ms })
        };
        decode().ok_or(TokenError::Damaged)
    }
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;

    use super::*;

    #[test]
    fn a_token_survives_copying_and_any_damage_is_noticed() {
        let token = JoinToken {
            role: Role::Validator,
            cluster: ClusterId { id: "lab".into(), genesis: Genesis([3; 16]) },
            supers: vec![PeerAddress {
                key: Some(crate::keys::NodeKey::from_seed(&[7; 32]).id()),
                host: "2001:db8::1".into(),
                port: 7_001,
            }],
            secret: vec![9; 24],
            expires_ms: Some(5),
        };

        let text = token.to_string();
        let (start, end) = text.split_at(70);
        for copied in [
            format!("\u{201c}{start}\r\n  {end}\u{201d}\n"),
            format!("> {start}\n> {end}\n"),
            format!("<{text}>"),
            format!("[`{text}`]."),
            format!("{text}.\n"),
            format!("{start}\u{200b}\n\u{ad}{end}"),
        ] {
            assert!(copied.parse::<JoinToken>().as_ref() == Ok(&token), "{copied}");
        }

        assert!((0..text.len()).all(|end| text[..end].parse::<JoinToken>().is_err()));
        assert_eq!(text.replace("validator", "super").parse::<JoinToken>().err(), Some(TokenError::Damaged));
        assert_eq!("ab".repeat(32).parse::<JoinToken>().err(), Some(TokenError::NotAToken));
    }
}
