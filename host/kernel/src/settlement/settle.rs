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
//! 5. update the pool of services, then the queue of members
//! 6. activate the policies and settings that are scheduled for round 42
//! ```
//!
//! A settlement is rejected if it is not for the next round, does not fit the queue, or was made with policies or
//! settings that are not active. A rejection changes nothing, so a policy swap is atomic and a retry is harmless. Any
//! other error is a policy's fault. It does not stop the round, but the policy's slot decides nothing in that round.
//!
//! Invariants: every decoded settlement has an outcome. A member that ends the round suspended or banned is not paid. A
//! member that left, or whose standing an operator changed since the last settlement, is not judged.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::cbor::Codec as _;
use crate::base::limits::{BLOCK_MEMBERS, PONG_ADDRESS_CHARS};
use crate::checks::CheckMode;
use crate::members::goodbye::SuperOutage;
use crate::members::{Absence, Member, is_printable};
use crate::policies::decide::{Description, Fault, Slot};
use crate::policies::{Memory, PolicyRow, SlotState};
use crate::round::blame::ExcuseKind;
use crate::round::{Presence, Report, fact};
use crate::settlement::guardrails;
use crate::{
    Answer, ClusterEvent, Digest, Effects, Feature, Meta, Mode, NodeId, Points, Rejection, Reply, RoundId, RoundRecord,
    RowWrite, Settings, Settle, SlotDecision, SlotRecord, State, legacy,
};

impl State {
    pub(crate) fn settle(&mut self, settle: &Settle, fx: &mut Effects) -> Result<Reply, Rejection> {
        self.check_settlement(settle)?;
        let round = settle.round;
        let now_ms = self.advance_time_unchecked(settle.now_ms);
        let mut record = self.new_record(settle, now_ms, fx);

        if fx.mode != Mode::Simulated {
            self.renew_lone_excuse(&settle.report);
            self.note_facts(&settle.report, &mut record, fx);
        }

        let members_for_points = self.members_for_points(self.queue.len());
        self.note_most_members(members_for_points);

        // Judging comes before paying, so that a member that is suspended or banned in this round earns nothing.
        let mut settlement = self.settlement(settle, &mut record, fx.mode);
        settlement.apply_observations(fx);
        settlement.apply_judgement(fx);
        settlement.pay(members_for_points, fx);

        if fx.mode != Mode::Simulated {
            if !self.has(Feature::RoundExceptions) {
                record.exceptions = None;
            }
            self.record_bans(Some(settle), fx);
            self.count_uptime(&record, fx);
        }

        self.count_time_away(&record, fx);
        self.note_checks(&settle.report, &mut record, fx);
        self.note_seats(&settle.report, round, fx);
        self.note_guard(&record, fx);
        self.note_settled(&record);

        self.replace_keys(fx);
        self.update_queue(round, fx);
        self.drop_empty_wallets(self.meta.confirmed_ms(), fx);
        self.drop_expired_permits();
        if self.has(Feature::LongTermLimits) {
            self.drop_expired_answers(fx);
        }

        self.store_policy_usage(settle);
        self.note_pay(&record);
        for part in record.slots.iter().filter(|part| part.called) {
            self.count_fault(part.slot, round, part.fault.as_ref(), fx);
        }

        self.drop_stale_policies(round, fx);

        // Scheduled policies and settings take over here, between two rounds, so no round mixes old and new ones.
        for slot in Slot::ALL {
            self.stop_unapproved(slot, round.next(), fx);
            self.activate_scheduled(slot, round.next(), fx);
        }
        self.activate_scheduled_settings(round.next(), fx);

        let is_compared = self.has(Feature::HoldingsDigest) && fx.mode != Mode::Simulated;
        self.meta.holdings_digest = if is_compared { Some(self.holdings_digest()) } else { None };

        if fx.mode == Mode::Stored {
            sort_by_number(&mut record);
            fx.events.push(ClusterEvent::Round(Box::new(record.clone())));
        }
        fx.writes.push(RowWrite::Round(Box::new(record)));
        Ok(Reply::Settled { round })
    }

    /// Checks that the settlement is for the next round, was made with the active policies and settings, and fits the
    /// queue.
    fn check_settlement(&self, settle: &Settle) -> Result<(), Rejection> {
        let stale = |why: String| Err(Rejection::StaleSettlement { settled: self.meta.settled, why });
        let next = self.meta.settled.next();
        let report = &settle.report;
        if settle.round != next {
            return stale(format!("round {} is not the next one, {next}", settle.round));
        }
        if report.round != settle.round || report.term != settle.term {
            return stale(format!("its report is of round {} in term {}", report.round, report.term));
        }

        // The policies saw maintenance windows by the time before the jump.
        if self.meta.has_jumped_since(settle.state_index, settle.now_ms) {
            return stale("the cluster's time has jumped since".into());
        }
        if settle.settings_version != self.meta.settings_version {
            return stale(format!("settings version {} is active", self.meta.settings_version));
        }

        let check = report.checks.as_ref().map(|checks| (Slot::Check, checks.policy));
        for (slot, policy) in
            [(Slot::Reward, settle.reward.policy), (Slot::Ban, settle.ban.policy)].into_iter().chain(check)
        {
            let active = self.slot(slot).row.active;
            if policy != active {
                let Some(active) = active else { return stale(format!("the active {slot} policy is none")) };
                return stale(format!("the active {slot} policy is {active}"));
            }
        }

        if !report.is_well_formed(self.queue.len()) {
            return stale(format!("its columns do not fit a queue of {} members", self.queue.len()));
        }
        Ok(())
    }

    /// The round's record. The results are still empty; the settlement fills them in.
    fn new_record(&self, settle: &Settle, now_ms: u64, fx: &Effects) -> RoundRecord {
        let members = self.queue.len();
        let (banned, left) = if fx.mode == Mode::Simulated { (0, 0) } else { self.count_outside_queue() };
        let judged = !settle.report.guard_result.is_suspect() || self.has(Feature::RecoveryInSuspectRounds);

        RoundRecord {
            round: settle.round,
            term: settle.term,
            now_ms,
            index: fx.index,
            digest: if fx.mode == Mode::Simulated { Digest::default() } else { settle.digest() },
            guard_result: settle.report.guard_result,
            counts: (0, 0, 0),
            slots: Vec::from([
                slot_record(Slot::Reward, &settle.reward, true),
                slot_record(Slot::Ban, &settle.ban, judged),
            ]),
            settings_version: settle.settings_version,
            issued: Points::ZERO,
            moves: 0,
            deferred: 0,
            held: 0,
            clamped: 0,
            members: Vec::with_capacity(members),
            presence: Vec::with_capacity(members),
            points: Vec::with_capacity(members),
            reasons: Vec::new(),
            exceptions: None,
            checks: None,
            failed_checks: None,
            banned: if banned > 0 { Some(banned) } else { None },
            left: if left > 0 && self.has(Feature::LeftCount) { Some(left) } else { None },
            facts: None,
        }
    }

    fn settlement<'a>(&'a mut self, settle: &'a Settle, record: &'a mut RoundRecord, mode: Mode) -> Settlement<'a> {
        let [reward, ban, ..] = &mut self.slots;
        let span = self.meta.settings.moves_rounds;
        let accepted = ban.row.moves_accepted;
        let round = settle.round;
        let is_counted = |member: &Member| {
            let at = member.hot.excluded_at;
            at > accepted && round.since(at) < span
        };

        let mut rows = Vec::with_capacity(self.queue.len());
        let mut excluded_count = 0;
        for (node, member) in self.members.iter_mut() {
            member.profile.cache_summary();
            excluded_count += usize::from(is_counted(member));
            if member.hot.queue_state.is_queued() {
                rows.push((node, member));
            }
        }

        Settlement {
            mode,
            settle,
            record,
            rows,
            excluded_count,
            meta: &mut self.meta,
            reward,
            ban,
            policies: &self.policies,
        }
    }

    /// Stores the report's data about the supers. A removed super is forgotten when its grace period is over.
    fn note_seats(&mut self, report: &Report, round: RoundId, fx: &mut Effects) {
        for row in self.meta.seats.iter_mut().chain(&mut self.meta.removed_seats) {
            if let Some(seat) = report.seats.iter().find(|seat| seat.seat == row.seat) {
                row.reported = seat.reported;
                row.open_since_ms = seat.open_since_ms;
                row.grace_until = seat.grace_until;
                row.load_rounds = seat.load_rounds;
            }
        }
        self.forget_seats(|row| !row.reported && row.grace_until <= round, fx);
    }

    /// Stores whether the round is trusted. Alerts the operator after several suspect rounds in a row.
    fn note_guard(&mut self, record: &RoundRecord, fx: &mut Effects) {
        self.meta.suspect = record.guard_result.is_suspect();
        if !self.meta.suspect {
            self.meta.suspect_rounds = 0;
            self.meta.trusted = record.round;
            return;
        }

        self.meta.suspect_rounds = self.meta.suspect_rounds.saturating_add(1);
        let rounds = self.meta.suspect_rounds;
        if u64::from(rounds).is_multiple_of(self.meta.settings.suspect_rounds) {
            fx.events.push(ClusterEvent::AskOperator { round: record.round, rounds });
        }
    }

    fn note_settled(&mut self, record: &RoundRecord) {
        self.meta.settled = record.round;
        self.meta.settled_ms = record.now_ms;
        self.meta.settled_term = record.term;
        self.meta.settled_digest = record.digest;

        self.meta.joins = 0;
        self.meta.group_joins.clear();
        if let Some(restored) = &mut self.meta.restored {
            restored.returned = 0;
        }
    }

    /// Stores the resources that the policies needed. Skips a policy that returned no answer, and a reward policy that
    /// asked for no points.
    fn store_policy_usage(&mut self, settle: &Settle) {
        if !self.has(Feature::PolicyUsage) {
            return;
        }

        let mut usage = self.meta.policy_usage.unwrap_or_default();
        if let Answer::Columns(columns) = &settle.reward.answer
            && let points @ 1.. = guardrails::sum_positive(&columns.points)
        {
            usage.members = columns.points.len() as u32;
            usage.points = u64::try_from(points).unwrap_or(u64::MAX);
            usage.reward_fuel = settle.reward.fuel;
            usage.paying_policy = settle.reward.policy.filter(|_| self.has(Feature::PayingPolicy));
        }
        if let Answer::Columns(_) = &settle.ban.answer {
            usage.ban_fuel = settle.ban.fuel;
        }
        self.meta.policy_usage = Some(usage);
    }

    /// Activates settings that are due from the next round.
    pub(crate) fn activate_scheduled_settings(&mut self, next: RoundId, fx: &mut Effects) {
        let are_settings_due = self.meta.settings_next.as_ref().is_some_and(|(from, _)| *from <= next);
        let are_versions_due = self.meta.versions_next.as_ref().is_some_and(|(from, _)| *from <= next);
        if !are_settings_due && !are_versions_due {
            return;
        }

        if are_settings_due && let Some((_, settings)) = self.meta.settings_next.take() {
            if settings.check_mode() == CheckMode::Off && self.check_mode() != CheckMode::Off {
                self.forget_checks(fx);
            }
            self.meta.settings = settings;
            self.note_raised_limits(fx);
        }
        if are_versions_due && let Some((_, versions)) = self.meta.versions_next.take() {
            self.set_accepted_versions(&versions);
        }

        self.meta.settings_version = self.meta.settings_version.saturating_add(1);
        self.shorten_bans(fx);
    }
}

impl Settle {
    /// SHA-256 of the settlement: the seed of the next round.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_cbor())
    }
}

/// Sorts a record's columns by member number. They were built in the order of the queue.
fn sort_by_number(record: &mut RoundRecord) {
    fn sorted<T: Copy>(column: &[T], order: &[u64]) -> Vec<T> {
        order.iter().filter_map(|at| column.get(*at as u32 as usize).copied()).collect()
    }

    // Number and position are one integer, which is sorted much faster than a pair.
    let mut order: Vec<u64> =
        record.members.iter().zip(0..).map(|(number, at)| u64::from(number.0) << 32 | at).collect();
    order.sort_unstable();

    record.members = sorted(&record.members, &order);
    record.presence = sorted(&record.presence, &order);
    record.points = sorted(&record.points, &order);
    record.reasons = sorted(&record.reasons, &order);
}

fn slot_record<T>(slot: Slot, decision: &SlotDecision<T>, may_call: bool) -> SlotRecord {
    let called = may_call && decision.policy.is_some() && !matches!(decision.answer, Answer::NotCalled);
    SlotRecord {
        slot,
        policy: decision.policy,
        input: if called { decision.input } else { None },
        fault: None,
        called,
        fuel: if called { decision.fuel } else { 0 },
    }
}

/// The data that a settlement reads and changes. Rows, report and columns are all in the order of the queue.
pub(crate) struct Settlement<'a> {
    pub mode: Mode,
    pub settle: &'a Settle,
    pub record: &'a mut RoundRecord,
    pub rows: Vec<(&'a NodeId, &'a mut Member)>,
    /// Number of members that the ban policy excluded within the last `moves_rounds` rounds, without those that an
    /// operator accepted.
    pub excluded_count: usize,
    pub meta: &'a mut Meta,
    pub reward: &'a mut SlotState,
    pub ban: &'a mut SlotState,
    pub policies: &'a BTreeMap<Digest, PolicyRow>,
}

/// A policy's answer that has passed its checks.
pub(crate) struct CheckedAnswer<'a, T> {
    pub policy: Digest,
    pub description: &'a Description,
    pub columns: &'a T,
    /// Change of the policy's memory, one row per member.
    pub memory_change: Cow<'a, [u8]>,
}

impl<'a> Settlement<'a> {
    /// Stores the observations of each member.
    fn apply_observations(&mut self, fx: &mut Effects) {
        let round = self.settle.round;
        let report = &self.settle.report;
        let trusted = !report.guard_result.is_suspect();
        let outage = SuperOutage::of(report, self.meta);

        let mut up = 0;
        let mut down = 0;
        let mut unknown = 0;
        for (at, (_, member)) in self.rows.iter_mut().enumerate() {
            let hot = &mut member.hot;
            hot.presence = report.presence(at);
            hot.rtt_us = report.rtt_us(at);
            hot.age = hot.age.saturating_add(1);

            let pinged = report.pinged.get(at).copied().unwrap_or_default();
            if pinged != 0 {
                hot.last_pinged_by = pinged;
                hot.absence = Absence::NONE;
            } else if trusted && report.has_fact(at, fact::ABSENT) {
                hot.absence = match hot.presence {
                    Presence::Down => Absence::Counted,
                    Presence::Unknown => hot.absence.extended(),
                    Presence::Up => hot.absence,
                };
            }

            let leaves = if self.meta.level.has(Feature::Blame) {
                report.stored_excuse(at).is_some_and(|excuse| excuse.kind == ExcuseKind::Outage)
            } else {
                legacy::presence::overrules_absence(report, at, hot)
            };
            if leaves && trusted {
                hot.leave_after_outage();
            }
            hot.note_outage(outage.filter(|_| !report.is_listed(at)), pinged);

            match hot.presence {
                Presence::Up => {
                    up += 1;
                    hot.last_up = round;
                    hot.data = report.data.get(at).copied().unwrap_or_default();
                    if trusted {
                        hot.trusted_up = true;
                    }
                }
                Presence::Down => {
                    down += 1;
                    if trusted {
                        hot.trusted_up = false;
                    }
                }
                Presence::Unknown => unknown += 1,
            }

            self.record.members.push(member.profile.summary().number);
            self.record.presence.push(hot.presence.code());
            fx.store_hot(member.profile.summary().number);
        }
        self.record.counts = (up, down, unknown);

        self.store_reported_addresses(fx);
    }

    fn store_reported_addresses(&mut self, fx: &mut Effects) {
        for reported in &self.settle.report.addresses {
            let Some((node, member)) = self.rows.get_mut(reported.index as usize) else { continue };
            let address = if reported.value.is_empty() { None } else { Some(reported.value.clone()) };
            if is_printable(&reported.value, PONG_ADDRESS_CHARS) && member.profile.address != address {
                member.profile.address = address;
                fx.store_profile(**node, member);
            }
        }
    }

    /// Checks a slot's answer; `None` if no policy was called.
    pub(crate) fn check_answer<T>(
        &self,
        policy: Option<Digest>,
        answer: &'a Answer<T>,
        check: impl FnOnce(&'a T, usize, &Description, &Settings, Mode) -> Result<Cow<'a, [u8]>, Fault>,
    ) -> Result<Option<CheckedAnswer<'a, T>>, Fault> {
        let policies = self.policies;
        let Some(policy) = policy else { return Ok(None) };
        let Some(row) = policies.get(&policy) else { return Ok(None) };
        let columns = match answer {
            Answer::Columns(columns) => columns,
            Answer::Fault(fault) => return Err(Fault::new(fault.kind, &fault.message)),
            Answer::NotCalled => return Ok(None),
        };

        let description = &row.description;
        let change = check(columns, self.rows.len(), description, &self.meta.settings, self.mode)?;
        Ok(Some(CheckedAnswer { policy, description, columns, memory_change: change }))
    }

    pub(crate) fn set_fault(&mut self, slot: Slot, fault: Fault) {
        if let Some(part) = self.record.slots.iter_mut().find(|part| part.slot == slot) {
            part.fault = Some(fault);
        }
    }
}

/// Applies the change of a policy's memory to the members that `applies_to` selects.
pub(crate) fn apply_memory_change(
    slot: Slot,
    memory: &mut Memory,
    change: &[u8],
    rows: &[(&NodeId, &mut Member)],
    applies_to: impl Fn(&Member) -> bool,
    fx: &mut Effects,
) {
    let row_bytes = memory.row_bytes;
    if row_bytes == 0 {
        return;
    }

    let mut changes = change
        .chunks_exact(row_bytes)
        .zip(rows)
        // Unlike `all`, this has no branch for each byte, and so it is vectorised.
        .filter(|(xor, (_, member))| xor.iter().fold(0, |bits, byte| bits | byte) != 0 && applies_to(member))
        .map(|(xor, (_, member))| (member.profile.summary().number.0, xor))
        .peekable();

    let mut changed_blocks = BTreeSet::new();
    // Neighbours in one block share its lookup.
    while let Some(block) = changes.peek().map(|(number, _)| number / BLOCK_MEMBERS) {
        let bytes = memory.block_mut(block);
        while let Some((number, xor)) = changes.next_if(|(number, _)| number / BLOCK_MEMBERS == block) {
            let row = bytes.get_mut((number % BLOCK_MEMBERS) as usize * row_bytes..).unwrap_or_default();
            row.iter_mut().zip(xor).for_each(|(byte, xor)| *byte ^= xor);
        }
        if fx.mode != Mode::Simulated {
            changed_blocks.insert(block);
        }
    }

    fx.writes.extend(changed_blocks.into_iter().map(|block| RowWrite::Memory {
        slot,
        saved: false,
        block,
        bytes: memory.block_to_store(block),
    }));
}

#[cfg(test)]
mod tests;
