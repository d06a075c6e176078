//! An owner's objection to a ban or suspension, and the operator's answer. See `protocol.md#objections`.

use crate::base::limits::{OBJECTION_CHARS, OBJECTION_PAUSE_MS, OPEN_OBJECTIONS};
use crate::model::members::owner::OwnerData;
use crate::model::members::{Contested, Member, Objection, ObjectionAnswer, ObjectionError, OwnerChange};
use crate::rules::access::texts::check_public_reason;
use crate::{
    ChangeSubject, ClusterEvent, Decision, Effects, Feature, FeatureLevel, NodeId, Rejection, Reply, RoundId, Standing,
    State,
};

crate::named_enum! {
    pub enum ObjectionStatus {
        Open = "open",
        Accepted = "accepted",
        Rejected = "rejected",
    }
}

impl Objection {
    /// The name of its state in the API: `open`, `accepted` or `rejected`.
    pub const fn status(&self) -> ObjectionStatus {
        match &self.answer {
            None => ObjectionStatus::Open,
            Some(answer) if answer.accepted => ObjectionStatus::Accepted,
            Some(_) => ObjectionStatus::Rejected,
        }
    }
}

impl OwnerData {
    fn objections_mut(&mut self) -> impl Iterator<Item = &mut Objection> {
        self.earlier_objections.iter_mut().flatten().chain(&mut self.objection)
    }

    /// Adds an objection, and drops those that have an answer.
    pub(super) fn add_objection(&mut self, new: Objection) {
        let before = self.earlier_objections.take().into_iter().flatten().chain(self.objection.replace(new));
        let open: Vec<Objection> = before.filter(|objection| objection.answer.is_none()).collect();
        self.earlier_objections = Some(open).filter(|open| !open.is_empty());
    }
}

impl Member {
    /// The member's latest objection.
    pub fn objection(&self) -> Option<&Objection> {
        self.profile.owner.as_ref()?.objection.as_ref()
    }

    /// The member's stored objections, oldest first.
    pub fn objections(&self) -> impl Iterator<Item = &Objection> {
        let owner = self.profile.owner().into_iter();
        owner.flat_map(|owner| owner.earlier_objections.iter().flatten().chain(&owner.objection))
    }

    fn is_restricted(&self) -> bool {
        matches!(self.hot.standing, Standing::Suspended | Standing::Banned | Standing::Probation)
    }

    /// Whether a later decision has replaced the one that the objection contests.
    fn is_superseded(&self, objection: &Objection) -> bool {
        let is_overridden = match &objection.contested {
            Some(contested) => contested.is_overridden,
            None => self.hot.standing == Standing::Banned && objection.ban_until != Some(self.first_ban_end()),
        };
        let has_later_objection = self.objection().is_some_and(|latest| latest.number() > objection.number());
        is_overridden || has_later_objection || self.hot.excluded_at > objection.round
    }

    /// Whether the member's suspension, ban or probation comes from the decision that the objection contests.
    pub fn is_restricted_by(&self, objection: &Objection) -> bool {
        self.is_restricted() && !self.is_superseded(objection)
    }

    /// Whether the cluster would take an objection of the member's owner now.
    pub fn may_object(&self, state: &State) -> bool {
        let is_possible = state.settings.level.has(Feature::OwnerRequests) && self.retirement().is_none();
        is_possible && self.new_objection("any reason", state, state.clock.stamp_ms).is_ok()
    }

    /// Checks a new objection. A ban is often over before its owner learns of it, so a past one counts too.
    pub(super) fn new_objection(&self, reason: &str, state: &State, now_ms: u64) -> Result<Objection, Rejection> {
        check_reason(reason, state.settings.level)?;
        if !self.is_restricted() && self.hot.excluded_at == RoundId(0) {
            return Err(Rejection::Objection(ObjectionError::NotExcluded));
        }

        let ban_until = self.ban(state.rounds.settled).map(|ban| ban.until);
        let is_numbered = state.settings.level.has(Feature::NumberedObjections);
        if let Some(last) = self.objection() {
            let is_new_decision = if is_numbered {
                self.is_superseded(last)
            } else {
                ban_until.is_some() && ban_until != last.ban_until || self.hot.excluded_at > last.round
            };
            let open = self.objections().filter(|objection| objection.answer.is_none()).count();
            if open >= OPEN_OBJECTIONS || last.answer.is_none() && !(is_numbered && is_new_decision) {
                return Err(Rejection::Objection(ObjectionError::StillOpen));
            }

            let rejection = last.answer.as_ref().filter(|answer| !answer.accepted && !is_new_decision);
            let earliest_ms = rejection.map_or(0, |answer| answer.time_ms.saturating_add(OBJECTION_PAUSE_MS));
            if now_ms < earliest_ms {
                return Err(Rejection::Objection(ObjectionError::Answered { earliest_ms }));
            }
        }

        let is_by_operator = self.is_restricted() && self.profile.decided_by.is_none();
        let contested = is_numbered.then(|| Contested {
            number: self.objection().map_or(1, |last| last.number().saturating_add(1)),
            standing: self.hot.standing,
            round: if is_by_operator { None } else { Some(self.hot.excluded_at) },
            reason: if self.hot.standing.is_excluded() { self.profile.reason.clone() } else { String::new() },
            is_overridden: false,
        });
        let reason = reason.into();
        Ok(Objection { time_ms: now_ms, round: state.rounds.settled, ban_until, reason, answer: None, contested })
    }

    /// The objection that an answer is for: the one with `number`, or else the oldest open one. It has an answer
    /// already if the request is a repeat, which must not answer the next open objection.
    fn objection_to_answer(&self, number: Option<u32>, answer: &ObjectionAnswer) -> Option<&Objection> {
        let is_open = |objection: &&Objection| objection.answer.is_none();
        let has_this_answer = |objection: &&Objection| {
            let given = objection.answer.as_ref();
            given.is_some_and(|given| (given.accepted, &given.reason) == (answer.accepted, &answer.reason))
        };

        match number {
            Some(number) => {
                let named = self.objections().find(|objection| objection.number() == number);
                named.filter(|named| is_open(named) || has_this_answer(named))
            }
            None => {
                let oldest = self.objections().find(is_open)?;
                Some(self.objections().find(has_this_answer).unwrap_or(oldest))
            }
        }
    }
}

impl State {
    /// Answers an objection of a member, and returns its number as the count. Accepting it ends the contested decision.
    pub(crate) fn answer_objection(
        &mut self,
        (node, number): (NodeId, Option<u32>),
        accepted: bool,
        reason: &str,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        check_reason(reason, self.settings.level)?;
        let is_numbered = self.has(Feature::NumberedObjections);
        let member = self.members.get_mut(&node).ok_or(Rejection::UnknownNode)?;
        let answer = ObjectionAnswer { time_ms: decision.now_ms, accepted, reason: reason.into() };
        let objection = member.objection_to_answer(number.filter(|_| is_numbered), &answer);
        let objection = objection.ok_or(Rejection::Objection(ObjectionError::NoneOpen))?;

        let number = objection.number();
        let is_superseded = member.is_superseded(objection);
        let reply = Reply::Changed { count: number.into() };
        if objection.answer.is_some() {
            return Ok(reply);
        }

        let answered = Box::new(Objection { answer: Some(answer), ..objection.clone() });
        let stored = member.profile.owner.iter_mut().flat_map(|owner| owner.objections_mut());
        stored.filter(|stored| stored.number() == number).for_each(|stored| stored.clone_from(&answered));

        let subject = ChangeSubject::Objection(node);
        Decision { reason, ..decision }.log_change(subject, "open".into(), answered.status().name().into(), effects);
        effects.events.push(ClusterEvent::Owner {
            node,
            now_ms: decision.now_ms,
            change: OwnerChange::Objection(answered),
        });

        let standing = member.hot.standing;
        let strikes = member.hot.strikes;
        let decision = Decision { reason: "the objection was accepted", ..decision };
        if !accepted || is_numbered && is_superseded {
            return Ok(reply);
        }

        if !is_numbered || standing.is_excluded() {
            self.lift_nodes(&[node], decision, effects)?;
        } else if standing == Standing::Probation {
            // The strikes are from after the ban, so they stay.
            self.override_standing(node, Standing::Good, strikes, RoundId(0), decision, effects);
        } else {
            // The decision is over. It no longer counts against the member, and cannot be contested again.
            member.hot.excluded_at = RoundId(0);
        }
        self.forget_last_ban(node);
        Ok(reply)
    }
}

fn check_reason(reason: &str, level: FeatureLevel) -> Result<(), Rejection> {
    if reason.trim().is_empty() {
        return Err(Rejection::malformed("the reason is empty: write a sentence"));
    }
    check_public_reason(reason, OBJECTION_CHARS, level)
}
