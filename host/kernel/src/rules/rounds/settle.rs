//! Settling a round: applies observations and decisions in one step. See `protocol.md#settlement`.
//!
//! The leader has already run the policies, and their answers are in the command. Every super applies that command
//! here, and so reaches the same state. The answers are only requests: the *guardrails* limit, for example, how many
//! members a policy can exclude at once.
//!
//! ```text
//! settling round 41
//! 1. check that round 40 is the last settled one
//! 2. store what the supers saw of each member
//! 3. apply the ban policy's answer: strikes, suspensions, bans
//! 4. apply the reward policy's answer: points
//! 5. count the round, update the pool of services, then the queue of members
//! 6. activate the policies and settings that are scheduled for round 42
//! ```
//!
//! A settlement is rejected if it is not for the next round, does not fit the queue, or was made with policies or
//! settings that are not active. A rejection changes nothing, so a policy swap is atomic and a retry is harmless. Any
//! other error is a policy's fault. It does not stop the round, but the policy's slot decides nothing in that round.
//!
//! Invariants: every decoded settlement has an outcome. A member that ends the round suspended or banned is not paid. A
//! member that left, or whose standing an operator changed since the last settlement, is not judged.

use std::collections::BTreeMap;

use super::record::store_record;
use crate::base::cbor::Codec as _;
use crate::model::checks::CheckMode;
use crate::model::members::Member;
use crate::model::policies::{PolicyRow, Slot};
use crate::model::rounds::Report;
use crate::rules::members::goodbye::SuperOutage;
use crate::rules::standing::hold::ExclusionWindow;
use crate::state::Part;
use crate::state::points::Ledger;
use crate::state::policies::Policies;
use crate::{
    ClusterEvent, Digest, Effects, Feature, FeatureLevel, Mode, NodeId, Rejection, Reply, RoundId, RoundRecord,
    Settings, Settle, State,
};

impl State {
    /// Ends a round, in the six steps of this module's head.
    pub(crate) fn settle(&mut self, settle: &Settle, effects: &mut Effects) -> Result<Reply, Rejection> {
        // 1. A rejection must change nothing, so all checks come before the first change.
        self.check_settlement(settle)?;
        let now_ms = self.clock.advance(settle.now_ms);
        let mut record = self.new_record(settle, now_ms, effects);

        // 2. Which answers apply to a member depends on its presence, so the observations are stored first.
        self.store_facts(&settle.report, &mut record, effects);
        let staged = self.policies.by_digest.clone();
        let mut settlement = self.begin_settlement(settle, &mut record, &staged, effects);
        settlement.store_observations();

        // 3. A member that is suspended or banned in this round must earn nothing, so standings change before points.
        settlement.apply_judgement(effects);

        // 4. The reward policy did not know the new standings. The host withholds the points of excluded members.
        settlement.pay();

        // 5. The report refers to members by their positions, so the queue changes after everything that reads it.
        self.count_round(settle, &mut record, effects);
        self.note_checks(&settle.report, &mut record, effects);
        self.note_settled(&settle.report, &record, effects);
        self.update_members(settle.round, effects);

        // 6. Policies and settings change only here, between two rounds, so no round mixes old and new ones.
        self.note_policy_calls(settle, &record, effects);
        self.activate_scheduled_changes(settle.round.next(), effects);

        self.store_holdings_digest(effects.mode);
        store_record(record, effects);
        Ok(Reply::Settled { round: settle.round })
    }

    /// Ends a round for the cluster's time, policies and settings alone. The members stay as they are, so the state is
    /// no longer that of the cluster.
    pub(crate) fn settle_without_members(&mut self, settle: &Settle, effects: &mut Effects) {
        self.rounds.skip_to(settle.round, self.clock.advance(settle.now_ms));
        self.drop_stale_policies(settle.round);
        self.activate_scheduled_changes(settle.round.next(), effects);
        self.group.note_applied(effects.index);
    }

    /// Checks that the settlement is for the next round, was made with the active policies and settings, and fits the
    /// queue.
    fn check_settlement(&self, settle: &Settle) -> Result<(), Rejection> {
        let stale = |why: String| Err(Rejection::StaleSettlement { settled: self.rounds.settled, why });
        let next = self.rounds.settled.next();
        let report = &settle.report;

        // A retry, or the proposal of a former leader, must not settle a round twice.
        if settle.round != next {
            return stale(format!("round {} is not the next one, {next}", settle.round));
        }
        if report.round != settle.round || report.term != settle.term {
            return stale(format!("its report is of round {} in term {}", report.round, report.term));
        }

        // The policies saw maintenance windows by the time before the jump.
        if self.clock.has_jumped_since(settle.state_index, settle.now_ms) {
            return stale("the cluster's time has jumped since".into());
        }

        // Answers are valid only for the settings and policies that gave them, and those may have changed since.
        if settle.settings_version != self.settings.version {
            return stale(format!("settings version {} is active", self.settings.version));
        }
        let deciding_policies = [(Slot::Reward, settle.reward.policy), (Slot::Ban, settle.ban.policy)];
        let check_policy = report.checks.as_ref().map(|checks| (Slot::Check, checks.policy));
        for (slot, policy) in deciding_policies.into_iter().chain(check_policy) {
            let active = self.slot(slot).row.active;
            if policy != active {
                let Some(active) = active else { return stale(format!("the active {slot} policy is none")) };
                return stale(format!("the active {slot} policy is {active}"));
            }
        }

        // The other steps read the report's columns by position.
        if !report.is_well_formed(self.members.queue.len()) {
            return stale(format!("its columns do not fit a queue of {} members", self.members.queue.len()));
        }
        Ok(())
    }

    /// Stores the [facts](crate::model::rounds::facts) that people read. A simulation needs only the decisions.
    fn store_facts(&mut self, report: &Report, record: &mut RoundRecord, effects: &mut Effects) {
        if effects.mode != Mode::Simulated {
            self.renew_lone_excuse(report);
            self.note_facts(report, record, effects);
        }
    }

    /// Collects the members of the queue and the limits of this round, for steps 2 to 4.
    fn begin_settlement<'a>(
        &'a mut self,
        settle: &'a Settle,
        record: &'a mut RoundRecord,
        staged: &'a BTreeMap<Digest, PolicyRow>,
        effects: &mut Effects,
    ) -> Settlement<'a> {
        // The limit of points must not fall when members leave, so the state remembers their highest number.
        let members_for_points = self.members_for_points(self.members.queue.len());
        self.note_most_members(members_for_points);

        let held_outside_queue = self.release_departed_members();

        // Banned members count towards the limit of exclusions, although they are no longer in the queue.
        let outage = SuperOutage::of(&settle.report, self);
        let window = ExclusionWindow::new(settle.round, self, self.slot(Slot::Ban).row.moves_accepted);
        let mut rows = Vec::with_capacity(self.members.queue.len());
        let mut excluded_count = 0;
        for (node, member) in self.members.iter_mut() {
            member.profile.cache_summary();
            excluded_count += usize::from(window.counts(member));
            if member.hot.queue_state.is_queued() {
                rows.push((node, member));
            }
        }

        Settlement {
            mode: effects.mode,
            settle,
            record,
            rows,
            window,
            excluded_count,
            held_outside_queue,
            members_for_points,
            outage,
            level: self.settings.level,
            settled: self.rounds.settled,
            settings: &self.settings.active,
            ledger: &mut self.ledger,
            policies: &mut self.policies,
            staged,
        }
    }

    /// Adds the round to the history of bans, and to the uptime and the time away of each member.
    fn count_round(&mut self, settle: &Settle, record: &mut RoundRecord, effects: &mut Effects) {
        // No decision depends on these, so a simulation skips them.
        if effects.mode != Mode::Simulated {
            if !self.has(Feature::RoundExceptions) {
                record.exceptions = None;
            }
            self.record_bans(Some(settle), effects);
            self.count_uptime(record);
        }
        self.count_time_away(record);
    }

    /// Makes the round the last settled one, with what the next round must know of its supers and its guard.
    fn note_settled(&mut self, report: &Report, record: &RoundRecord, effects: &mut Effects) {
        self.group.note_reports(&report.seats);
        // A removed super is forgotten when its grace period is over.
        self.forget_seats(|row| !row.reported && row.grace_until <= record.round);

        self.rounds.settle(record);

        let rounds = self.rounds.suspect_rounds;
        if self.rounds.suspect && u64::from(rounds).is_multiple_of(self.settings.active.suspect_rounds) {
            effects.events.push(ClusterEvent::AskOperator { round: record.round, rounds });
        }

        self.advance_shortening();

        // The limits on joins apply to each round separately.
        self.members.forget_joins();
        self.restores.forget_returns();
    }

    /// Builds the queue of the next round.
    fn update_members(&mut self, round: RoundId, effects: &mut Effects) {
        self.replace_keys(effects);
        self.update_queue(round, effects);

        // `apply` has no timer, so the settlement also deletes what has expired.
        self.drop_empty_wallets(self.clock.confirmed_ms());
        self.access.drop_expired_permits(self.clock.stamp_ms);
        if self.has(Feature::LongTermLimits) {
            self.drop_expired_answers();
        }
    }

    /// Stores what the policies used and paid, and counts their faults.
    fn note_policy_calls(&mut self, settle: &Settle, record: &RoundRecord, effects: &mut Effects) {
        self.store_policy_usage(settle);
        self.note_fuel(record);
        self.note_pay(record);
        self.note_deductions(record);
        for part in record.slots.iter().filter(|part| part.called) {
            self.count_fault(part.slot, settle.round, part.fault.as_ref(), effects);
            if part.fault.is_none() && record.counts != (0, 0, 0) {
                self.note_decided_round(part.slot);
            }
        }
        self.drop_stale_policies(settle.round);
    }

    /// Activates the policies and settings that are due from the round `next`.
    fn activate_scheduled_changes(&mut self, next: RoundId, effects: &mut Effects) {
        for slot in Slot::ALL {
            self.cancel_forbidden_change(slot, next, effects);
            self.activate_scheduled(slot, next, effects);
        }
        self.activate_scheduled_settings(next);
    }

    /// Activates settings that are due from the next round.
    pub(crate) fn activate_scheduled_settings(&mut self, next: RoundId) {
        let are_settings_due = self.settings.next.as_ref().is_some_and(|(from, _)| *from <= next);
        let are_versions_due = self.settings.versions_next.as_ref().is_some_and(|(from, _)| *from <= next);
        if !are_settings_due && !are_versions_due {
            return;
        }

        if are_settings_due && let Some((_, settings)) = self.settings.next.clone() {
            let turns_checks_off = settings.check_mode() == CheckMode::Off && self.check_mode() != CheckMode::Off;
            if turns_checks_off {
                self.forget_checks();
            }
            self.begin_shortening(&settings, next);
            self.keep_ban_lengths(self.rounds.settled, settings.interval_ms);
            self.settings.activate(settings);
            self.note_raised_limits();
        }
        if are_versions_due && let Some((_, versions)) = self.settings.versions_next.clone() {
            self.settings.accept_versions(&versions);
        }

        self.settings.count_version();
        self.shorten_bans();
    }

    /// Each super signs this digest in its next partial report, which reveals a super whose state differs.
    fn store_holdings_digest(&mut self, mode: Mode) {
        let is_compared = self.has(Feature::HoldingsDigest) && mode != Mode::Simulated;
        self.ledger.note_holdings(if is_compared { Some(self.holdings_digest()) } else { None });
    }
}

impl Settle {
    /// SHA-256 of the settlement: the seed of the next round.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_cbor())
    }
}

/// The data that a settlement reads and changes. Rows, report and columns are all in the order of the queue.
pub(crate) struct Settlement<'a> {
    pub mode: Mode,
    pub settle: &'a Settle,
    pub record: &'a mut RoundRecord,
    pub rows: Vec<(&'a NodeId, &'a mut Member)>,
    pub window: ExclusionWindow,
    /// Number of members whose exclusions use the guardrails' limit at the start of the settlement.
    pub excluded_count: usize,
    /// Number of held members that are out of the queue, and expected back.
    pub held_outside_queue: usize,
    /// See [`State::members_for_points`].
    pub members_for_points: usize,
    /// Set if the round follows an outage of the supers.
    pub outage: Option<SuperOutage>,
    pub level: FeatureLevel,
    /// The round before this one.
    pub settled: RoundId,
    pub settings: &'a Settings,
    pub ledger: &'a mut Part<Ledger>,
    pub policies: &'a mut Part<Policies>,
    /// The rows of `policies`, which answers borrow while the slots change.
    pub staged: &'a BTreeMap<Digest, PolicyRow>,
}

#[cfg(test)]
mod tests;
