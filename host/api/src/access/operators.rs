//! Named operators as JSON.

use kernel::Digest;
use kernel::model::access::{NamedOperator, OperatorRole};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// A person or program with a token of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OperatorView {
    /// The name in the change log.
    pub name: String,
    /// `auditor`, `operator` or `admin`.
    #[schema(value_type = String)]
    pub role: Typed<OperatorRole>,
    /// When the operator was added, ms since 1970.
    pub added_ms: u64,
    /// The end of the token's validity, ms since 1970; null if it is valid until it is revoked.
    pub expires_ms: Option<u64>,
    /// Whether the token has expired.
    pub expired: bool,
    /// The named operator who added it, and with whose token it ends; null if there is none.
    pub creator: Option<String>,
}

impl OperatorView {
    /// Describes an operator at a time.
    pub fn of(operator: &NamedOperator, now_ms: u64) -> Self {
        Self {
            name: operator.name.clone(),
            role: operator.role.into(),
            added_ms: operator.added_ms,
            expires_ms: operator.expires_ms,
            expired: operator.is_expired(now_ms),
            creator: operator.creator.clone(),
        }
    }
}

/// All named operators, at most 100.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Operators {
    /// The operators, in order of name.
    pub operators: Vec<OperatorView>,
}

/// The client, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WhoAmI {
    /// Name of the operator; null for the admin token, the admin socket and a client without a token.
    pub name: Option<String>,
    /// `auditor`, `operator` or `admin`; null for a client without a token.
    #[schema(value_type = Option<String>)]
    pub role: Option<Typed<OperatorRole>>,
    /// The end of the token's validity, ms since 1970; null if it has none.
    pub expires_ms: Option<u64>,
}

/// What an operator may do. Each role includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RoleName {
    /// Reads everything, including backups, history and addresses.
    Auditor,
    /// Also handles bans, objections, classes and invitations.
    Operator,
    /// Does the rest.
    Admin,
}

impl From<OperatorRole> for RoleName {
    fn from(role: OperatorRole) -> Self {
        match role {
            OperatorRole::Auditor => Self::Auditor,
            OperatorRole::Operator => Self::Operator,
            OperatorRole::Admin => Self::Admin,
        }
    }
}

/// A new named operator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddOperator {
    /// Name for the change log: at most 32 characters of a-z, 0-9 and `-`.
    pub name: String,
    /// What the operator may do.
    pub role: RoleName,
    /// SHA-256 of a new random token, over the text that follows `Bearer `.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// How long the token is valid, ms; the default is until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub valid_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// Who sent the request, and what a client without a token needs to sign one.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Identity {
    /// The client and its role.
    #[serde(flatten)]
    pub client: WhoAmI,
    /// `token` or `socket`; null for a client without a token.
    pub by: Option<&'static str>,
    /// Whether this node answers reads without a token.
    pub public: bool,
    /// Whether this client sees the addresses of nodes.
    pub shows_addresses: bool,
    /// The key that has signed the client's token; null for other clients.
    pub key: Option<String>,
    /// Whether a key token shows more than no token: if reads are private or payout addresses hidden.
    pub wants_key: bool,
    /// The cluster, as `id#genesis`; null if this node does not know it yet.
    pub cluster: Option<String>,
    /// The cluster's time; null on a bootstrap node.
    pub time_ms: Option<u64>,
}

impl From<RoleName> for OperatorRole {
    fn from(role: RoleName) -> Self {
        match role {
            RoleName::Auditor => Self::Auditor,
            RoleName::Operator => Self::Operator,
            RoleName::Admin => Self::Admin,
        }
    }
}
