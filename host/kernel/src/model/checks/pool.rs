//! A member's place in the pool, and how old the pool's evidence is.

use minicbor::{Decode, Encode};

use crate::model::members::{Absence, Member, QueueState};
use crate::{Ip, RoundId};

pub mod legacy;

/// Unless the pool is old, each of its endpoints has passed in one of this many last rounds.
pub const PASS_ROUNDS: u64 = 4;

/// A member's place in the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PoolPlace {
    /// The address at which its declared service passed; `None` for an approved endpoint.
    #[n(0)]
    pub ip: Option<Ip>,
    /// The last round before others worked and it had no result; `None` until then.
    #[n(1)]
    pub passed: Option<RoundId>,
    /// Whether it has failed since its last pass, or the checks were interrupted since. False below feature level 7.
    #[cbor(n(2), default, skip_if = "core::ops::Not::not")]
    pub is_old: bool,
}

impl PoolPlace {
    /// The place of a member that has just passed.
    pub(crate) const fn current(ip: Option<Ip>) -> Self {
        Self { ip, passed: None, is_old: false }
    }
}

/// Why the pool is old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum OldCause {
    /// Members are in the pool although they fail, because they do so together.
    #[n(0)]
    AllFailed,
    /// The pool has members that have had no result for a while, or since an outage of the supers.
    #[n(1)]
    Unchecked,
    /// The pool has members whose services have not replied since a restore.
    #[n(2)]
    Restored,
}

/// The last round after which the pool was current.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Renewal {
    #[n(0)]
    pub round: RoundId,
    /// When it was settled, ms since 1970.
    #[n(1)]
    pub settled_ms: u64,
    /// Why no renewal has followed; `None` until one is missed.
    #[n(2)]
    pub missed: Option<OldCause>,
    /// Whether a restore, or a round in which nobody worked, has happened since anybody last worked. False below
    /// feature level 7.
    #[cbor(n(3), default, skip_if = "core::ops::Not::not")]
    pub is_interrupted: bool,
}

impl Renewal {
    pub(crate) const fn new(round: RoundId, settled_ms: u64) -> Self {
        Self { round, settled_ms, missed: None, is_interrupted: false }
    }
}

impl Member {
    /// Whether it is in the queue and stays there, or only a restore or an outage has taken it out.
    pub(crate) fn keeps_place(&self) -> bool {
        match self.hot.queue_state {
            QueueState::Queued => true,
            QueueState::Out | QueueState::Entering => self.hot.absence == Absence::RemovedBySupers,
            QueueState::Leaving | QueueState::Outdated | QueueState::OutOutdated => false,
        }
    }
}
