//! An owner's objection to a ban or suspension, and the operator's answer. See `protocol.md#objections`.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};

use super::{OwnerChange, check_text};
use crate::base::id::{NodeId, RoundId};
use crate::base::limits::{OBJECTION_BYTES, OBJECTION_PAUSE_MS};
use crate::base::standing::Standing;
use crate::machine::outcome::{ClusterEvent, Rejection, Reply};
use crate::machine::state::{Effects, State};
use crate::members::Member;
use crate::operator::operate::Decision;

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
    /// The member's last objection has no answer yet.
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

impl Objection {
    /// The name of its state in the API: `open`, `accepted` or `rejected`.
    #[must_use]
    pub const fn status(&self) -> &'static str {
        match &self.answer {
            None => "open",
            Some(answer) if answer.accepted => "accepted",
            Some(_) => "rejected",
        }
    }
}

impl Member {
    /// The member's latest objection.
    #[must_use]
    pub fn objection(&self) -> Option<&Objection> {
        self.profile.owner.as_ref()?.objection.as_ref()
    }

    const fn is_restricted(&self) -> bool {
        matches!(self.hot.standing, Standing::Suspended | Standing::Banned | Standing::Probation)
    }

    /// Checks a new objection. A ban is often over before its owner learns of it, so a past one counts too.
    pub(super) fn new_objection(&self, reason: &str, settled: RoundId, now_ms: u64) -> Result<Objection, Rejection> {
        check_reason(reason)?;
        if !self.is_restricted() && self.hot.excluded_at == RoundId(0) {
            return Err(Rejection::Objection(ObjectionError::NotExcluded));
        }
        let ban_until = self.ban(settled).map(|ban| ban.until);
        if let Some(last) = self.objection() {
            let answer = last.answer.as_ref().ok_or(Rejection::Objection(ObjectionError::StillOpen))?;
            let is_new_ban = ban_until.is_some() && ban_until != last.ban_until;
            let is_new_decision = answer.accepted || is_new_ban || self.hot.excluded_at > last.round;
            let earliest_ms = answer.time_ms.saturating_add(OBJECTION_PAUSE_MS);
            if !is_new_decision && now_ms < earliest_ms {
                return Err(Rejection::Objection(ObjectionError::Answered { earliest_ms }));
            }
        }
        Ok(Objection { time_ms: now_ms, round: settled, ban_until, reason: reason.into(), answer: None })
    }
}

impl State {
    /// Answers a member's open objection. Accepting it restores good standing.
    pub(crate) fn answer_objection(
        &mut self,
        node: NodeId,
        accepted: bool,
        reason: &str,
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        check_reason(reason)?;
        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;
        let latest = member.profile.owner.as_mut().and_then(|owner| owner.objection.as_mut());
        let open = latest.filter(|latest| latest.answer.is_none());
        let open = open.ok_or(Rejection::Objection(ObjectionError::NoneOpen))?;
        open.answer = Some(ObjectionAnswer { time_ms: decision.now_ms, accepted, reason: reason.into() });
        let answered = Box::new(open.clone());
        fx.store_profile(node, member);
        let subject = format!("objection of {node}");
        Decision { reason, ..decision }.log_change(subject, "open".into(), answered.status().into(), fx);
        fx.events.push(ClusterEvent::Owner { node, now_ms: decision.now_ms, change: OwnerChange::Objection(answered) });
        if accepted {
            return self.lift_nodes(&[node], Decision { reason: "the objection was accepted", ..decision }, fx);
        }
        Ok(Reply::Changed { count: 1 })
    }
}

fn check_reason(reason: &str) -> Result<(), Rejection> {
    if reason.trim().is_empty() {
        return Err(Rejection::Malformed { what: "the reason is empty: write a sentence".into() });
    }
    check_text("the reason", reason, OBJECTION_BYTES)
}
