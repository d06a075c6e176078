//! Converts the rejections of owners' requests to errors of the API.

use kernel::base::format::format_duration;
use kernel::base::limits::{MAINTENANCE_WINDOWS, OPERATOR_WINDOWS};
use kernel::model::members::{MaintenanceError, ObjectionError};

use super::{Code, Problem};
use crate::action::ActionKind;
use crate::hint;
use crate::text::format_utc;

impl From<MaintenanceError> for Problem {
    fn from(error: MaintenanceError) -> Self {
        match error {
            MaintenanceError::Start { earliest_ms, latest_ms } => {
                let earliest = format_utc(earliest_ms);
                let latest = format_utc(latest_ms);
                Self::new(Code::BadWindow, format!("the start must be after {earliest} and before {latest}"))
                    .hint("choose another start, or leave it out to start one round from now")
                    .with("earliest_ms", earliest_ms)
                    .with("latest_ms", latest_ms)
            }
            MaintenanceError::TooShort { min_ms } => {
                let detail = format!("the window must last at least one round: {}", format_duration(min_ms));
                Self::new(Code::BadWindow, detail).with("min_ms", min_ms)
            }
            MaintenanceError::Overlap(other) => {
                let start = format_utc(other.start_ms);
                let end = format_utc(other.end_ms);
                Self::new(Code::BadWindow, format!("the node has maintenance from {start} to {end} already"))
                    .hint("to extend that window, declare another one that starts at its end")
                    .with("start_ms", other.start_ms)
                    .with("end_ms", other.end_ms)
            }
            MaintenanceError::Quota { quota_ms: 0, .. } => {
                Self::new(Code::MaintenanceQuota, "this cluster allows no maintenance")
                    .hint("ask the operator to raise guardrails.maintenance_minutes")
            }
            MaintenanceError::Quota { quota_ms, available_ms } => {
                let quota = format_duration(quota_ms);
                let available = format_duration(available_ms);
                let detail =
                    format!("the quota is {quota} in any 30 days, and {available} of it is left at this start");
                Self::new(Code::MaintenanceQuota, detail).with("quota_ms", quota_ms).with("available_ms", available_ms)
            }
            MaintenanceError::TooMany => {
                let detail =
                    format!("the node has {MAINTENANCE_WINDOWS} planned or recent windows, which is the limit");
                Self::new(Code::MaintenanceQuota, detail)
                    .hint("cancel a planned window, or wait until one is 30 days old")
            }
            MaintenanceError::NoWindow => Self::of(Code::NoWindow),
            MaintenanceError::TooLong { max_ms } => {
                Self::new(Code::BadWindow, format!("the window may last at most {}", format_duration(max_ms)))
                    .hint("declare a shorter one, and another one when it ends")
                    .with("max_ms", max_ms)
            }
            MaintenanceError::EndsBeforeStart { start_ms } => {
                Self::new(Code::BadWindow, format!("the window must end after its start, {}", format_utc(start_ms)))
                    .hint("choose a later end")
                    .with("start_ms", start_ms)
            }
            MaintenanceError::TooManyOfOperators(node) => {
                let detail = format!("the node {node} has {OPERATOR_WINDOWS} windows of operators, which is the limit");
                Self::new(Code::MaintenanceQuota, detail)
                    .hint("cancel a planned window, or wait until one is over")
                    .with("node", node.to_string())
            }
            MaintenanceError::NoOperatorWindow => {
                Self::new(Code::NoWindow, "no selected node has such a window of an operator").hint(hint![
                    ActionKind::ListWindows,
                    " lists the windows; a planned one must be named by its start"
                ])
            }
            MaintenanceError::SeveralOperatorWindows(node) => {
                Self::new(Code::BadWindow, format!("this matches windows of the node {node} with different reasons"))
                    .hint(hint!["name one by its start or its end; ", ActionKind::ListWindows, " lists the windows"])
                    .with("node", node.to_string())
            }
        }
    }
}

impl From<ObjectionError> for Problem {
    fn from(error: ObjectionError) -> Self {
        match error {
            ObjectionError::NotExcluded => {
                Self::new(Code::CannotObject, "the node has no ban or suspension to object to")
                    .hint(hint![ActionKind::ShowNode, " shows its standing"])
            }
            ObjectionError::StillOpen => {
                Self::new(Code::CannotObject, "an earlier objection of the node still waits for an answer").hint(hint![
                    "each decision can have one open objection, and a node four; ",
                    ActionKind::ShowObjections,
                    " shows them"
                ])
            }
            ObjectionError::Answered { earliest_ms } => {
                let earliest = format_utc(earliest_ms);
                let detail =
                    format!("an objection to this decision was rejected; another is possible after {earliest}");
                Self::new(Code::CannotObject, detail).with("earliest_ms", earliest_ms)
            }
            ObjectionError::NoneOpen => Self::of(Code::NoObjection),
        }
    }
}
