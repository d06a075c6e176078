//! An owner's objection, and the operator's answer.

use minicbor::{Decode, Encode};

use crate::model::members::Member;
use crate::{RoundId, Standing};

/// An objection. It changes no standing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Objection {
    /// When it was made, ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// The last settled round at that time.
    #[n(1)]
    pub round: RoundId,
    /// Last round of the ban that the member had at that time, which distinguishes it from a later ban.
    #[n(2)]
    pub ban_until: Option<RoundId>,
    /// The owner's text.
    #[n(3)]
    pub reason: String,
    /// The operator's answer; `None` while the objection is open.
    #[n(4)]
    pub answer: Option<ObjectionAnswer>,
    /// The decision that the owner objects to; `None` in objections from below feature level 5.
    #[n(5)]
    pub contested: Option<Contested>,
}

impl Objection {
    /// Its number among the objections of its member.
    pub fn number(&self) -> u32 {
        self.contested.as_ref().map_or(1, |contested| contested.number)
    }
}

/// The decision that an objection contests.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Contested {
    /// Number of the objection among those of its member, from 1.
    #[n(0)]
    pub number: u32,
    /// The member's standing when the owner objected.
    #[n(1)]
    pub standing: Standing,
    /// The round in which a policy made the decision; `None` if an operator made it.
    #[n(2)]
    pub round: Option<RoundId>,
    /// The reason for the decision; empty if it was over when the owner objected.
    #[n(3)]
    pub reason: String,
    /// Whether an operator has banned the member or lifted its exclusion since the objection.
    #[n(4)]
    pub is_overridden: bool,
}

/// An operator's answer to an objection.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ObjectionAnswer {
    /// When it was given, ms since 1970.
    #[n(0)]
    pub time_ms: u64,
    /// Whether the operator agrees with the owner.
    #[n(1)]
    pub accepted: bool,
    /// The operator's text.
    #[n(2)]
    pub reason: String,
}

/// Why an objection cannot be made or answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ObjectionError {
    /// The cluster knows of no ban or suspension of the member.
    #[n(0)]
    NotExcluded,
    /// An objection to the same decision has no answer yet, or too many objections have none.
    #[n(1)]
    StillOpen,
    /// An objection to the same decision was answered recently.
    #[n(2)]
    Answered {
        /// When the owner may object again, ms since 1970.
        #[n(0)]
        earliest_ms: u64,
    },
    /// The member has no objection that waits for an answer.
    #[n(3)]
    NoneOpen,
}

impl Member {
    /// Notes that an operator has replaced the decision that the latest objection contests.
    pub(crate) fn override_contested(&mut self) {
        let contested = self.profile.owner.as_mut().and_then(|owner| owner.objection.as_mut()?.contested.as_mut());
        if let Some(contested) = contested {
            contested.is_overridden = true;
        }
    }
}
