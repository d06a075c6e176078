//! Named operators and their roles.

use minicbor::{Decode, Encode};

use crate::Digest;

crate::named_enum! {
    /// What an operator may do. Each role includes those before it.
    #[derive(PartialOrd, Ord, Encode, Decode)]
    #[cbor(index_only)]
    pub enum OperatorRole {
        /// Reads everything.
        #[n(0)]
        Auditor = "auditor",
        /// Also handles bans, objections, classes and invitations.
        #[n(1)]
        Operator = "operator",
        /// Does the rest.
        #[n(2)]
        Admin = "admin",
    }
}

/// A person or program with a token of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NamedOperator {
    #[n(0)]
    pub name: String,
    #[n(1)]
    pub role: OperatorRole,
    /// SHA-256 of the token.
    #[n(2)]
    pub digest: Digest,
    /// When its validity began, or was last prolonged, ms since 1970.
    #[n(3)]
    pub added_ms: u64,
    /// The end of the token's validity, ms since 1970; `None` = never.
    #[n(4)]
    pub expires_ms: Option<u64>,
    /// The named operator who added it; always `None` before [`Feature::TokensEndWithCreator`](crate::Feature::TokensEndWithCreator).
    #[n(5)]
    pub creator: Option<String>,
}

impl NamedOperator {
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms)
    }
}

/// Why a request of an operator, or about one, is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum OperatorError {
    /// The token of the request is revoked or has expired.
    #[n(0)]
    InvalidToken,
    /// The request needs this role.
    #[n(1)]
    Forbidden(#[n(0)] OperatorRole),
    /// No operator has this name.
    #[n(2)]
    UnknownName,
    /// An operator with this name, or with this token, exists already.
    #[n(3)]
    Exists,
}
