//! A member's last ban, and the terms of its present one.

use minicbor::{Decode, Encode};

use crate::model::members::Member;
use crate::{Digest, RoundId};

/// The last ban by a policy that a member has served.
///
/// The end of a ban clears the policy's memory. With these two values, a policy can still lengthen the next ban, and
/// forgive after some time. A count of bans could not start again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LastBan {
    /// Its planned length, ms. A late return does not lengthen it.
    #[n(0)]
    pub length_ms: u64,
    /// When the member returned, ms since 1970. Time in which it stayed away is no good conduct.
    #[n(1)]
    pub end_ms: u64,
    /// `None` if the member returned below feature level 15.
    #[n(2)]
    pub origin: Option<BanOrigin>,
}

/// The decision behind a [`LastBan`], by which a lift of a policy's bans finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BanOrigin {
    #[n(0)]
    pub policy: Digest,
    #[n(1)]
    pub round: RoundId,
}

impl Member {
    /// The number of rounds for which the member could have joined again and did not. It is forgotten after
    /// `guardrails.forget_days`.
    pub(crate) fn rounds_absent(&self, settled: RoundId) -> u64 {
        settled.since(self.hot.left_at.max(self.hot.until))
    }
}

/// The first terms of a ban. They are stored once new settings have changed its rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BanTerms {
    /// The last round with which the ban began, and which its [`Move`](crate::Move) names.
    #[n(0)]
    pub first_until: RoundId,
    /// The length of a policy's ban, ms.
    #[n(1)]
    pub length_ms: u64,
}
