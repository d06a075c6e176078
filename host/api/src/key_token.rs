//! The token with which the key of a node or owner reads about itself. See `protocol.md#public-data`.
//!
//! The key signs it, and no super stores it. Its text is `key.KEY.EXPIRES_MS.SIGNATURE`. The signature also covers the
//! cluster and a type of its own, so it is valid for nothing else.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kernel::base::envelope::{KEY_TOKEN_TYPE, verify};
use kernel::base::limits::SIGNED_EXPIRY_MS;
use kernel::{NodeId, Signature};

use crate::action::ActionKind;
use crate::envelope::from_base64;
use crate::hint;
use crate::problem::{Code, Problem};
use crate::text::format_utc;

/// The start of every key token. The tokens that commands create for operators have only hex digits.
pub const PREFIX: &str = "key.";

/// What a key token opens. Only its signature shows that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All that the key may read.
    Everything,
    /// Only its records and the validators' keys. Other people's followers get such tokens, and could reuse them.
    Records,
}

/// A key token, which may be invalid.
#[derive(Clone, Debug)]
pub struct KeyToken {
    /// The key that has signed it.
    pub key: NodeId,
    /// Its end in the cluster's time, ms since 1970.
    pub expires_ms: u64,
    signature: Signature,
}

impl KeyToken {
    /// Creates a token for a cluster, named as `id#genesis`. `sign` gets the type and the payload.
    pub fn new(
        key: NodeId,
        cluster: &str,
        scope: Scope,
        expires_ms: u64,
        sign: impl FnOnce(&str, &[u8]) -> Signature,
    ) -> Self {
        Self { key, expires_ms, signature: sign(KEY_TOKEN_TYPE, &payload(cluster, scope, expires_ms)) }
    }

    /// Reads a token, and checks that it is valid in this cluster at this time, and opens what is needed.
    pub fn verify(text: &str, cluster: &str, needed: Scope, now_ms: u64) -> Result<Self, Problem> {
        let refuse = |why: &str| {
            Problem::new(Code::BadToken, format!("the key token {why}"))
                .hint(hint!["create a new one with ", ActionKind::NewOwnerToken])
        };
        let token = Self::parse(text).ok_or_else(|| refuse("is incomplete or damaged"))?;

        let opens =
            |scope| verify(&token.key, KEY_TOKEN_TYPE, &payload(cluster, scope, token.expires_ms), &token.signature);
        let is_signed = opens(needed) || (needed == Scope::Records && opens(Scope::Everything));
        if !is_signed {
            return Err(refuse("is damaged, or was signed for another cluster"));
        }

        if token.expires_ms <= now_ms {
            return Err(refuse(&format!("expired at {}", format_utc(token.expires_ms))));
        }
        if token.expires_ms - now_ms > SIGNED_EXPIRY_MS {
            return Err(refuse("is valid for more than 24 hours"));
        }

        Ok(token)
    }

    fn parse(text: &str) -> Option<Self> {
        let (key, rest) = text.strip_prefix(PREFIX)?.split_once('.')?;
        let (expires_ms, signature) = rest.split_once('.')?;
        let signature = Signature(from_base64(signature)?.try_into().ok()?);
        Some(Self { key: NodeId::parse(key).ok()?, expires_ms: expires_ms.parse().ok()?, signature })
    }
}

impl fmt::Display for KeyToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}.{}.{}", self.key, self.expires_ms, URL_SAFE_NO_PAD.encode(self.signature.0))
    }
}

/// The scope comes first, so a node cannot widen it by lying about the cluster's name.
fn payload(cluster: &str, scope: Scope, expires_ms: u64) -> Vec<u8> {
    let scope = match scope {
        Scope::Everything => "",
        Scope::Records => r#""scope":"records","#,
    };
    format!(r#"{{{scope}"cluster":"{cluster}","expires_ms":{expires_ms}}}"#).into_bytes()
}
