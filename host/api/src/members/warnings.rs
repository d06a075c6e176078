//! What is wrong with a member, beyond the cause of its state.
//!
//! Invariant: only this file chooses these facts. Rows, details, explanations and the console print its list.

use std::borrow::Cow;

use kernel::State;
use kernel::model::members::{Member, Warning, WarningCause};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::NodeObservation;
use crate::checks::MemberChecks;
use crate::status::RefusalView;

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

    /// All problems of a member, first those that cost it pay or traffic now.
    pub fn all_of(member: &Member, observation: &NodeObservation, state: &State) -> Vec<Self> {
        let mut all = Vec::new();

        if let Some(refusal) = observation.refusal.as_ref() {
            let text = match &refusal.limit {
                Some(limit) => {
                    format!("it tries to connect, but is refused at a limit ({limit}), which costs no strikes")
                }
                None if refusal.code == RefusalView::READMITTED => refusal.reason.clone(),
                None => format!("it tries to connect, but the supers refuse it: {}", refusal.reason),
            };
            all.push(Self::new(Self::REFUSED, text));
        }

        let lacks_place =
            state.running_check().is_some() && member.profile.service.is_some() && !state.is_in_pool(member);
        let mut checks = observation.checks.iter().chain(&observation.earlier_checks).filter(|_| lacks_place);
        all.extend(checks.find_map(last_failure).map(|text| Self::new(Self::LAST_FAILURE, text)));

        let from = observation.same_key.as_deref();
        let same_key = from.map(|from| Warning::about_same_key(observation.shows_addresses.then_some(from)));
        for warning in same_key.iter().chain(&observation.warnings) {
            all.extend(warning.causes.first().map(|cause| Self::new(cause.name(), warning.text.clone())));
        }
        all
    }

    /// Whether it says what happens if the member stays down.
    pub fn is_early(&self) -> bool {
        use WarningCause::{Ban, FailedCheck, Hold, Suspension};
        matches!(WarningCause::parse(&self.cause), Some(Suspension | Ban | Hold | FailedCheck))
    }

    fn new(cause: &'static str, text: String) -> Self {
        let warning = Self { cause: cause.into(), text, detail: false };
        Self { detail: warning.is_early() || cause == Self::LAST_FAILURE, ..warning }
    }
}

fn last_failure(checks: &MemberChecks) -> Option<String> {
    let check = checks.any_failure()?;
    let when =
        if checks.spot_ms.is_some() { "outside of the rounds".into() } else { format!("in round {}", checks.round) };
    let reply = check.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
    Some(format!("its latest failed check was that of {} {when}{reply}", check.observer))
}
