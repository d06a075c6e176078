//! The outages of a member: from when until when it did not serve, and why. See `protocol.md#outages`.
//!
//! The state has only the outages that can still change. All others are rows of history, each of which points to the
//! member's previous one. So the store only appends, and needs no index by member.
//!
//! Invariant: outages follow from the [facts](crate::model::rounds::facts) of rounds and spot checks. No decision depends on them.

use crate::model::checks::Verdict;
use crate::model::members::outages::{CONFIRMING_ROUNDS, Outages};
use crate::model::members::{Absence, Member, Outage, OutageCause, OutageKind, OutageRow, QueueState};
use crate::model::rounds::{Condition, ExcuseKind, Observation, Report, RoundFacts};
use crate::{Digest, Effects, NodeId, Standing, State};

mod banned;
mod spot;
pub mod together;

#[cfg(test)]
mod tests;

/// Most rows of one member per day in UTC. Its further outages of that day share one row.
pub const OUTAGES_PER_DAY: u8 = 20;
const DAY_MS: u64 = 86_400_000;

/// What a round shows about a member.
enum Sign {
    /// It served, or no longer belongs to the network.
    Ended,
    Nothing,
    Failed {
        kind: OutageKind,
        can_confirm: bool,
    },
}

impl Outages {
    /// Moves the ended outages to history, unless the member has used up its rows of this day.
    fn store_within_limit(&mut self, node: &NodeId, member: &Member, now_ms: u64, effects: &mut Effects) {
        let day = now_ms / DAY_MS;
        let rows = if day == self.day { self.rows } else { 0 };
        if self.surplus.is_some() && rows < OUTAGES_PER_DAY {
            self.day = day;
            self.rows = rows + 1;
            self.store(node, member, now_ms, effects);
        }
    }

    fn store(&mut self, node: &NodeId, member: &Member, now_ms: u64, effects: &mut Effects) {
        let Some(outage) = self.surplus.take() else { return };
        effects.add_outage(OutageRow {
            index: effects.index,
            number: member.profile.number,
            node: *node,
            name: member.profile.name.clone(),
            outage,
            previous: self.last_row.replace(effects.index),
            stored_ms: now_ms,
        });
    }
}

impl Member {
    pub fn lasting_outage(&self) -> Option<&Outage> {
        self.profile.open_outages()?.lasting.as_ref()
    }

    /// Its lasting outage, if that is [confirmed](Outages::is_confirmed).
    pub fn confirmed_outage(&self) -> Option<&Outage> {
        self.profile.open_outages().filter(|outages| outages.is_confirmed())?.lasting.as_ref()
    }

    /// Stores the open outages of a member that is being forgotten.
    pub(crate) fn close_outages(&self, node: &NodeId, now_ms: u64, effects: &mut Effects) {
        let Some(mut outages) = self.profile.open_outages().cloned() else { return };
        outages.end(now_ms);
        outages.store(node, self, now_ms, effects);
    }
}

/// One member in a round that is being settled.
#[derive(Clone, Copy)]
pub(super) struct MemberRound<'a> {
    pub node: &'a NodeId,
    pub member: &'a Member,
    pub facts: RoundFacts,
    pub report: &'a Report,
    /// Its position in the report, if it is in the queue.
    pub at: usize,
    pub now_ms: u64,
}

impl State {
    /// A member's outages after a round; `None` if they stay as they are. Writes those that have ended.
    pub(super) fn next_outages(&self, round: MemberRound<'_>, effects: &mut Effects) -> Option<Outages> {
        let MemberRound { node, member, now_ms, .. } = round;
        if self.is_disputed_by_spot_check(round) {
            return None;
        }
        let sign = self.sign(round);
        if !matches!(sign, Sign::Failed { .. }) && member.profile.open_outages().is_none() {
            return None;
        }

        let before = member.profile.outages.as_deref();
        let mut outages = before.cloned().unwrap_or_default();
        // The last settlement is long ago if the supers were down.
        let start_ms = self.rounds.settled_ms.max(now_ms.saturating_sub(self.settings.active.interval_ms));
        let failed_ms = outages.unobserved_ms.take().unwrap_or(u64::MAX).min(self.rounds.settled_ms);

        match sign {
            Sign::Nothing => outages.unobserved_ms = outages.lasting.as_ref().map(|_| failed_ms),
            Sign::Ended => outages.recover(failed_ms),
            Sign::Failed { kind, can_confirm } => {
                self.add_failure(&mut outages, kind, start_ms, round);
                outages.failed_rounds = CONFIRMING_ROUNDS.min(outages.failed_rounds.saturating_add(can_confirm.into()));
                if kind == OutageKind::Down {
                    outages.down_rounds = CONFIRMING_ROUNDS.min(outages.down_rounds.saturating_add(1));
                }
            }
        }

        if round.facts.condition == Condition::Down {
            outages.banned_hello = None;
        }
        outages.store_within_limit(node, member, now_ms, effects);
        if before == Some(&outages) { None } else { Some(outages) }
    }

    pub(super) fn store_outages(&mut self, changed: Vec<(NodeId, Outages)>) {
        for (node, outages) in changed {
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.profile.outages = Some(Box::new(outages));
        }
    }

    fn sign(&self, MemberRound { node, member, facts, .. }: MemberRound<'_>) -> Sign {
        let failed = |kind, can_confirm| Sign::Failed { kind, can_confirm };
        match facts.condition {
            Condition::Up => Sign::Ended,
            _ if !self.may_return(node, member) => Sign::Ended,
            Condition::Unobserved => Sign::Nothing,
            Condition::Maintenance => failed(OutageKind::Maintenance, false),
            // After each restart of a super, followers need a moment to connect.
            Condition::Doubtful => failed(OutageKind::Doubtful, !facts.has_excuse(ExcuseKind::Reconnecting)),
            Condition::Down => failed(OutageKind::Down, true),
            Condition::Out if member.hot.standing == Standing::Banned => failed(OutageKind::Down, true),
            // A listed member returns to the queue with this settlement.
            Condition::Out if member.is_listed() => Sign::Nothing,
            Condition::Out if member.hot.absence == Absence::RemovedBySupers => failed(OutageKind::Doubtful, true),
            Condition::Out => failed(OutageKind::Down, true),
        }
    }

    fn add_failure(&self, outages: &mut Outages, kind: OutageKind, start_ms: u64, round: MemberRound<'_>) {
        let member = round.member;
        let is_maintenance = |kind| kind == OutageKind::Maintenance;
        if outages.lasting.as_ref().is_some_and(|outage| is_maintenance(outage.kind) != is_maintenance(kind)) {
            outages.end(start_ms);
        }

        let was_down = outages.down_rounds > 0;
        if let Some(outage) = &mut outages.lasting {
            // A cause that was seen without doubt is the better one.
            if kind == OutageKind::Down && !was_down && member.hot.queue_state.is_queued() {
                outage.cause = self.outage_cause(round);
            }
            outage.kind = outage.kind.max(kind);
            return;
        }

        let served_ms = self.last_served_ms(member);
        // An earlier release has recorded no outage for a member that was down already.
        let is_older = member.profile.outages.is_none() && member.hot.last_up < self.rounds.settled;
        outages.lasting = Some(Outage {
            round: round.report.round,
            from_ms: if is_older { served_ms.unwrap_or(member.profile.joined_ms).min(start_ms) } else { start_ms },
            until_ms: None,
            kind,
            cause: self.outage_cause(round),
            has_never_served: served_ms.is_none(),
            count: 1,
            between_ms: 0,
        });
    }

    fn failed_check_cause(&self, verdict: Verdict, policy: Option<Digest>) -> OutageCause {
        if !verdict.is_by_component() {
            return OutageCause::FailedExchange { reason: verdict.reason, value: verdict.value };
        }
        let policy = policy.and_then(|policy| self.policies.get(&policy));
        let reasons = policy.map_or(&[][..], |row| &row.description.reasons);
        let timed_reason = verdict.time_unit_us(reasons).map(|_| verdict.reason);
        OutageCause::FailedCheck { text: verdict.text(reasons), timed_reason }
    }

    fn outage_cause(&self, MemberRound { member, facts, report, at, .. }: MemberRound<'_>) -> OutageCause {
        let hot = &member.hot;
        if facts.observation == Observation::FailedCheck {
            let checks = report.checks.as_deref();
            let verdict = checks.and_then(|checks| checks.result(at)).unwrap_or_default().verdict;
            return self.failed_check_cause(verdict, checks.and_then(|checks| checks.policy));
        }
        if hot.standing == Standing::Banned {
            return OutageCause::Banned;
        }

        match hot.queue_state {
            QueueState::Outdated | QueueState::OutOutdated => OutageCause::Outdated,
            QueueState::Out if hot.absence == Absence::RemovedBySupers => OutageCause::NoConnection,
            QueueState::Out | QueueState::Leaving => OutageCause::Stopped,
            _ if facts.has_excuse(ExcuseKind::Leaving) => OutageCause::Stopped,
            _ if facts.observation == Observation::NoAnswer => OutageCause::NoAnswer,
            QueueState::Queued | QueueState::Entering => OutageCause::NoConnection,
        }
    }
}
