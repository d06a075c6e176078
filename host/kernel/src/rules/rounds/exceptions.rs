//! Exceptions: the cases in which a settlement does not apply a policy's answer about a member as it is.
//!
//! The settlement records each one in the [`RoundRecord`], at the place where it decides. Explanations and early
//! warnings read them there, so they need no second copy of the rules.

use crate::model::members::Member;
use crate::model::rounds::{Exception, Presence};
use crate::rules::standing::guardrails::Ruling;
use crate::{MemberNumber, Points, RoundRecord, Standing};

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
    pub(super) fn note_ignored(
        &mut self,
        member: &Member,
        wanted: Option<Standing>,
        is_earlier_ban: bool,
        strikes: u16,
    ) {
        let hot = &member.hot;
        let is_change = wanted != Some(hot.standing) || strikes != hot.strikes;
        if hot.presence == Presence::Up && is_change {
            if is_earlier_ban {
                self.add_exception(member, Exception::EarlierBan);
            }
            self.add_exception(member, Exception::SuspectRound);
        }
    }

    /// Records what became of a request to change a standing. `member` has its new standing.
    pub(super) fn note_ruling(
        &mut self,
        member: &Member,
        wanted: Option<Standing>,
        is_earlier_ban: bool,
        ruling: Ruling,
    ) {
        if is_earlier_ban {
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
