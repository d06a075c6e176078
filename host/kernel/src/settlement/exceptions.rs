//! Exceptions: the cases in which a settlement does not apply a policy's answer about a member as it is.
//!
//! The settlement records each one in the [`RoundRecord`], at the place where it decides. Explanations and early
//! warnings read them there, so they need no second copy of the rules.

use minicbor::{Decode, Encode};

use crate::members::{Absence, Member, QueueState};
use crate::round::Presence;
use crate::settlement::guardrails::Ruling;
use crate::{MemberNumber, Points, RoundRecord, Standing};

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
    fn of_departure(member: &Member) -> Option<Self> {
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

impl RoundRecord {
    /// The exceptions for one member, in the order in which they applied.
    pub fn exceptions_of(&self, member: MemberNumber) -> impl Iterator<Item = Exception> {
        self.exceptions.iter().flatten().filter(move |(other, _)| *other == member).map(|(_, exception)| *exception)
    }

    fn add_exception(&mut self, member: &Member, exception: Exception) {
        self.exceptions.get_or_insert_default().push((member.profile.summary().number, exception));
    }

    /// Records why the ban policy's answer does not apply to a member.
    pub(super) fn note_unjudged(&mut self, member: &Member) {
        let other = if member.hot.is_overridden {
            Exception::Overridden
        } else if member.hot.serves_ban {
            Exception::ServingBan
        } else {
            Exception::Goodbye
        };
        self.add_exception(member, Exception::of_departure(member).unwrap_or(other));
    }

    /// Records a verdict that a suspect round has ignored, if the member answered and the verdict would change it.
    pub(super) fn note_ignored(&mut self, member: &Member, wanted: Option<Standing>, is_earlier: bool, strikes: u16) {
        let hot = &member.hot;
        let is_change = wanted != Some(hot.standing) || strikes != hot.strikes;
        if hot.presence == Presence::Up && is_change {
            if is_earlier {
                self.add_exception(member, Exception::EarlierBan);
            }
            self.add_exception(member, Exception::SuspectRound);
        }
    }

    /// Records what became of a request to change a standing. `member` has its new standing.
    pub(super) fn note_ruling(&mut self, member: &Member, wanted: Option<Standing>, is_earlier: bool, ruling: Ruling) {
        if is_earlier {
            self.add_exception(member, Exception::EarlierBan);
        }

        let exception = match ruling {
            Ruling::Held if wanted == Some(Standing::Banned) => Exception::BanHeld,
            Ruling::Held => Exception::SuspensionHeld,
            Ruling::Deferred => Exception::BanDeferred,
            Ruling::Allowed if member.hot.standing == Standing::Probation => Exception::Probation,
            Ruling::Allowed => return,
        };
        self.add_exception(member, exception);
    }

    /// Records that a member got nothing because of its goodbye, unless it has left for another reason.
    pub(super) fn note_away(&mut self, member: &Member) {
        if Exception::of_departure(member).is_none() {
            self.add_exception(member, Exception::Away);
        }
    }

    /// Records why a member did not get the points that the reward policy asked for.
    pub(super) fn note_payment(&mut self, member: &Member, is_eligible: bool, requested: Points, granted: Points) {
        let exception = if !is_eligible {
            Exception::of_departure(member)
        } else if granted == requested {
            None
        } else if requested > Points::ZERO && !member.hot.standing.is_paid() {
            Some(Exception::PointsWithheld)
        } else {
            Some(Exception::PointsLimited)
        };
        if let Some(exception) = exception {
            self.add_exception(member, exception);
        }
    }
}
