//! The rules of earlier feature levels, which must not change.

use crate::checks::pool::OldCause;
use crate::checks::result::{CheckResult, HostReason};
use crate::checks::tests::{NOT_FOUND, OFFSET, PASSED, V6, checked, measured, merged_at, service};
use crate::round::Presence;
use crate::transcripts::world::{World, node};
use crate::{Command, FeatureLevel, Join, Leave, Operation, Outcome, RowWrite, Standing};

mod backoff;
mod common_causes;
mod pool;
mod presence;
