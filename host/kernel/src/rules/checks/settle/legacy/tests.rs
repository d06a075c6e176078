//! The rules of earlier feature levels, which must not change.

use crate::model::checks::{CheckResult, HostReason, OldCause};
use crate::model::rounds::Presence;
use crate::observe::checks::tests::{NOT_FOUND, OFFSET, PASSED, V6, checked, measured, merged_at, service};
use crate::transcripts::world::{World, node};
use crate::{Command, FeatureLevel, Join, Leave, Operation, Outcome, RowWrite, Standing};

mod common_causes;
mod damping;
mod pool;
mod presence;
