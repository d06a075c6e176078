//! Why a page of records is not complete.

use kernel::rules::records::absence::Absence;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why records may be missing on a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MissingRecords {
    /// They are beyond the limits of all validators, or an admin has accepted their loss. Only an export can have them.
    Deleted,
    /// A validator should have them, but none that was asked has sent them. Retry later, or ask another node.
    Unreachable,
}

impl MissingRecords {
    /// `None` if no record is missing.
    pub const fn of(absence: Absence) -> Option<Self> {
        match absence {
            Absence::NeverSealed => None,
            Absence::Deleted => Some(Self::Deleted),
            Absence::Unreachable => Some(Self::Unreachable),
        }
    }
}
