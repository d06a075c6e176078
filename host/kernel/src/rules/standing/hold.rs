//! The limit on exclusions over time, and the *hold* that begins when a policy exceeds it. See `protocol.md#guardrails`.
//!
//! A mistaken policy can exclude a few working members. Its further moves are held, and from then on it excludes no
//! further member. Time alone never ends a hold, or the policy would ban the whole network at the pace of the limit.
//!
//! ```text
//! a hold ends when                                        see
//! an operator accepts the moves, or the policy changes    State::end_hold
//! no member is held any more: each one has left,          State::release_departed_members
//! or was observed and is no longer to be excluded         Member::stays_held
//! ```
//!
//! Below feature level 13, each recent exclusion uses the limit, and moves are held only while the limit is used up.

use crate::model::members::{Absence, Member};
use crate::model::policies::Slot;
use crate::model::rounds::Presence;
use crate::{
    ChangeSubject, Decision, Effects, Feature, FeatureLevel, NodeId, PolicyStep, Rejection, Reply, RoundId, Standing,
    State,
};

mod legacy;

/// Decides which exclusions use the limit in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExclusionWindow {
    round: RoundId,
    moves_rounds: u64,
    /// An operator has accepted the exclusions up to this round.
    accepted: RoundId,
    level: FeatureLevel,
}

impl ExclusionWindow {
    pub(crate) fn new(round: RoundId, state: &State, accepted: RoundId) -> Self {
        Self { round, moves_rounds: state.settings.active.moves_rounds, accepted, level: state.settings.level }
    }

    /// Whether a member's last exclusion uses the limit.
    pub(crate) fn counts(self, member: &Member) -> bool {
        let hot = &member.hot;
        let is_recent = self.round.since(hot.excluded_at) < self.moves_rounds;
        let is_accepted = hot.excluded_at <= self.accepted;
        if !is_recent || is_accepted {
            return false;
        }
        if !self.level.has(Feature::LastingHolds) {
            return true;
        }

        let is_in_force = hot.standing == Standing::Suspended || member.is_banned(self.round);
        is_in_force && !hot.continues_exclusion
    }

    /// Whether a member can be excluded only while the limit is not used up.
    pub(crate) fn needs_limit(self, member: &Member, is_holding: bool) -> bool {
        if !self.level.has(Feature::LastingHolds) {
            return !self.counts(member);
        }

        // A suspension can always become a ban.
        let hot = &member.hot;
        if hot.standing.is_excluded() {
            return false;
        }

        // A follower with a dead service returns after each ban. A few of them would otherwise fill the limit for ever.
        let has_served_since_exclusion = hot.last_up >= hot.excluded_at;
        is_holding || has_served_since_exclusion
    }
}

impl Member {
    /// Whether it stays held even if the policy does not ask for its exclusion, because the round shows no recovery.
    pub(crate) fn stays_held(&self) -> bool {
        self.hot.is_held && self.hot.presence == Presence::Unknown
    }
}

impl State {
    /// The members whose suspension or ban waits for an operator, in order of key.
    pub fn held_members(&self) -> Vec<(&NodeId, &Member)> {
        if !self.slot(Slot::Ban).row.has_held_moves {
            return Vec::new();
        }
        if !self.has(Feature::LastingHolds) {
            let was_held_last = self.held_last();
            return self.members.iter().filter(|(_, member)| was_held_last(member)).collect();
        }
        self.members.iter().filter(|(_, member)| member.hot.is_held).collect()
    }

    /// Stops holding the members that have left. Returns the number of held members outside of the queue.
    pub(crate) fn release_departed_members(&mut self) -> usize {
        if !self.slot(Slot::Ban).row.has_held_moves {
            return 0;
        }

        let held = self.members.iter().filter(|(_, member)| member.hot.is_held);
        let departed: Vec<NodeId> =
            held.filter(|(node, member)| self.has_departed(node, member)).map(|(node, _)| *node).collect();
        for node in departed {
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.hot.is_held = false;
        }

        self.members.values().filter(|member| member.hot.is_held && !member.hot.queue_state.is_queued()).count()
    }

    /// A follower's restart, a restore and an outage of the supers take members out of the queue too, but must not end a hold.
    fn has_departed(&self, node: &NodeId, member: &Member) -> bool {
        let hot = &member.hot;
        let has_stayed_away = self.rounds.settled.since(hot.left_at) >= self.settings.active.grace_rounds;
        let has_left = hot.queue_state.is_out() && has_stayed_away && hot.absence != Absence::RemovedBySupers;
        has_left || !self.may_return(node, member)
    }

    /// Ends the hold of a slot. Earlier exclusions then do not use the guardrails' limit, so held moves up to that limit
    /// take effect at the next settlement.
    pub(crate) fn accept_moves(
        &mut self,
        slot: Slot,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if slot != Slot::Ban {
            let what = format!("the slot: no moves of the {slot} policy are held; use `ban`");
            return Err(Rejection::malformed(what));
        }

        let settled = self.rounds.settled;
        let span = self.settings.active.moves_rounds;
        let ignores_repeats = self.has(Feature::IdempotentOperations);
        let row = &self.slot(slot).row;
        // A repeated request would also accept the moves since the first one, and so double the limit.
        let was_accepted = row.moves_accepted > RoundId(0) && settled.since(row.moves_accepted) < span;
        if ignores_repeats && was_accepted && !row.has_held_moves {
            return Ok(Reply::Done);
        }

        let from = if row.has_held_moves { "held".into() } else { String::new() };
        self.policies.accept_moves(slot, settled);
        self.end_hold();
        decision.log_change(
            ChangeSubject::Policy(slot, PolicyStep::MovesAccepted),
            from,
            format!("moves up to round {settled}"),
            effects,
        );
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests;
