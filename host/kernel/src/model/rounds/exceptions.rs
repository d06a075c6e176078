//! The cases in which a settlement does not apply a policy's answer about a member as it is.

use minicbor::{Decode, Encode};

use crate::Standing;
use crate::model::members::{Absence, Member, QueueState};

crate::named_enum! {
    /// Why a member's standing or points differ from the answer of a policy.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum Exception {
        /// A guardrail held the suspension.
        #[n(0)]
        SuspensionHeld = "suspension_held",
        /// A guardrail held the ban.
        #[n(1)]
        BanHeld = "ban_held",
        /// A guardrail deferred the ban; the member is suspended instead.
        #[n(2)]
        BanDeferred = "ban_deferred",
        /// A ban that a guardrail postponed in an earlier round replaced the verdict.
        #[n(3)]
        EarlierBan = "earlier_ban",
        /// The member stays on probation, whose rounds are not over.
        #[n(4)]
        Probation = "probation",
        /// The member was not judged, because it had said goodbye.
        #[n(5)]
        Goodbye = "goodbye",
        /// The member was not judged, because an operator had changed its standing during the round.
        #[n(6)]
        Overridden = "overridden",
        /// The member was neither judged nor paid, because its protocol version is not accepted.
        #[n(7)]
        Outdated = "outdated",
        /// The member was neither judged nor paid, because its owner had retired it.
        #[n(8)]
        Retired = "retired",
        /// The member's points were withheld, because it ended the round suspended or banned.
        #[n(9)]
        PointsWithheld = "points_withheld",
        /// The member had fewer points than the policy took, or the total of all points is at its limit.
        #[n(10)]
        PointsLimited = "points_limited",
        /// The member got no points, because it had said goodbye and did not answer.
        #[n(11)]
        Away = "away",
        /// The member answered in a suspect round, but the verdict was one that such a round does not apply.
        #[n(12)]
        SuspectRound = "suspect_round",
        /// The member was neither judged nor paid, because it was not seen since an outage of the supers.
        #[n(13)]
        Outage = "outage",
        /// The member was not judged, because it served a ban as a suspension.
        #[n(14)]
        ServingBan = "serving_ban",
    }
}

impl Exception {
    /// The standing that waits for an operator; `None` if this is no held move.
    pub fn held_standing(self) -> Option<Standing> {
        if self == Self::SuspensionHeld {
            Some(Standing::Suspended)
        } else if self == Self::BanHeld {
            Some(Standing::Banned)
        } else {
            None
        }
    }

    /// Why neither policy's answer applies to a member.
    pub(crate) fn of_departure(member: &Member) -> Option<Self> {
        if member.retirement().is_some() {
            return Some(Self::Retired);
        }
        if member.hot.queue_state == QueueState::Outdated {
            return Some(Self::Outdated);
        }
        if member.hot.queue_state == QueueState::Leaving && member.hot.absence == Absence::RemovedBySupers {
            return Some(Self::Outage);
        }
        None
    }
}
