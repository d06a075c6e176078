//! Named operators as JSON.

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
