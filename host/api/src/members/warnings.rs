//! What is wrong with a member, beyond the cause of its state.
//!
//! Invariant: only this file chooses these facts. Rows, details, explanations and the console print its list.

use std::borrow::Cow;

use kernel::model::members::WarningCause;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One problem of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeWarning {
    /// `refused`, `last_failure`, `duplicate_key`, `suspension`, `ban`, `hold`, `failed_check`, `outdated`, `unpaid`,
    /// `no_points` or `certificate`. A later release may have more.
    pub cause: Cow<'static, str>,
    /// A sentence without its capital and its full stop. The wording may change.
    pub text: String,
    /// Whether it only gives details of `state_cause`, so that a row can leave it out.
    pub detail: bool,
}

impl NodeWarning {
    /// The supers refuse the member's connections.
    pub const REFUSED: &str = "refused";
    /// The latest failed check of a member that is not in the pool.
    pub const LAST_FAILURE: &str = "last_failure";

    /// Whether it says what happens if the member stays down.
    pub fn is_early(&self) -> bool {
        use WarningCause::{Ban, FailedCheck, Hold, Suspension};
        matches!(WarningCause::parse(&self.cause), Some(Suspension | Ban | Hold | FailedCheck))
    }
}
