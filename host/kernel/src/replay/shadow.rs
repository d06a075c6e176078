//! Simulates another policy in one slot. The cluster's log is applied a second time, to a separate state in which that
//! policy is active. See `protocol.md#policy-changes`.
//!
//! Observations are copied from the log, and decisions are computed again. A shadow only reads the log, so it cannot
//! affect real decisions. The same log and policies give the same shadow on any machine. A dry run is a shadow of past
//! rounds.
//!
//! The real state applies every command, so it is the cluster's state, and it alone decides whether a command's
//! conditions hold. The simulation applies what the real state has accepted, and copies the policies that it schedules.
//!
//! Invariant: a shadow compares every round, or its tally has a [`Stop`].
//!
//! The shadow has less data where the two states diverge. A member that is banned in reality is not pinged, so the
//! shadow sees it as unknown, and as down if it stays away after the ban. A member that is banned only in the shadow
//! returns in the first round in which it is up after the ban. A claim that was paid in reality takes at most the
//! points that the member has earned in the shadow, and is never an over-claim there.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use crate::model::members::{Member, Terms};
use crate::model::policies::interface::presence;
use crate::model::policies::{Fault, PolicyRow, ScheduledActivation, Slot};
use crate::replay::simulation::{Decide, NextRound, Rules, SortedLookup, record};
use crate::replay::worst::WorstStanding;
use crate::{
    Amount, Answer, Claim, Command, Digest, LogIndex, NodeId, Operation, Outcome, Points, Rejection, RoundId,
    RoundRecord, RowWrite, Settings, Settle, SlotDecision, Standing, State,
};

/// Maximum number of members whose differences are stored; the first ones that differ are kept.
pub const TALLY_MEMBERS: usize = 10_000;

/// The real and the simulated state, and their differences.
#[derive(Clone, Debug)]
pub struct Shadow {
    slot: Slot,
    /// `None` = the simulation uses the policies of the log, and only its rules differ.
    policy: Option<Digest>,
    pub(crate) rules: Rules,
    /// See [`Shadow::with_limits`]; `None` = each round has the limits of its time.
    limits: Option<Box<Settings>>,
    /// The cluster's state. In a backtest, it has only the rows of [`State::copy_for_shadows`].
    pub(crate) real: State,
    pub(crate) simulated: State,
    tally: Tally,
    /// Members that differed after the tally was full, so that each is counted once.
    overflow: BTreeSet<NodeId>,
}

/// The differences between the two states so far.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Tally {
    /// The last settled round when the shadow began.
    pub since: RoundId,
    /// Rounds that were simulated.
    pub rounds: u64,
    /// Number of simulated rounds that were suspect. No ban policy was called in them.
    pub suspect: u64,
    /// Rounds in which a member's points or standing differed.
    pub differing_rounds: u64,
    /// The first round in which they differed.
    pub first: Option<RoundId>,
    /// Members whose points or standing ever differed, including those that are not stored in `members`.
    pub differing_members: u64,
    /// Totals of the cluster.
    pub real: ShadowTotals,
    /// Totals of the simulation.
    pub simulated: ShadowTotals,
    /// The differences of each member, for at most [`TALLY_MEMBERS`].
    pub members: BTreeMap<NodeId, MemberDifference>,
    /// The last fault of the shadowed policy, and its round.
    pub fault: Option<(RoundId, Fault)>,
    /// `None` unless the comparison has ended early.
    pub stop: Option<Stop>,
}

impl Tally {
    /// The round in which faults of the policy ended the comparison.
    pub fn failed_round(&self) -> Option<RoundId> {
        self.stop.filter(|stop| stop.reason == StopReason::Faults).map(|stop| stop.round)
    }
}

/// The early end of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stop {
    /// No later round was compared.
    pub round: RoundId,
    pub reason: StopReason,
}

crate::named_enum! {
    /// Why a comparison has ended early.
    pub enum StopReason {
        /// The policy has had `policy_limits.return_faults` faults within ten rounds.
        Faults = "faults",
        /// A replayed state rejects a settlement that the cluster has accepted.
        NotReplayable = "not_replayable",
        /// The next round needs a policy that this machine has not compiled.
        NotCompiled = "not_compiled",
        /// The time for a dry run on a super is over.
        TimeLimit = "time_limit",
    }
}

/// Totals of one state over all rounds so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct ShadowTotals {
    /// Points issued less points taken.
    pub points: Points,
    /// Number of moves to warned.
    pub warned: u64,
    /// Number of moves to suspended.
    pub suspended: u64,
    /// Number of moves to banned.
    pub banned: u64,
    /// Decisions that a guardrail held or deferred.
    pub held: u64,
    /// Decisions that were clamped to a limit.
    pub clamped: u64,
    /// Faults of the slot.
    pub faults: u64,
}

/// A member whose points or standing differ between the two states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDifference {
    /// The first round in which it differed.
    pub first: RoundId,
    /// Its real standing; `None` = forgotten.
    pub real: Option<Standing>,
    pub simulated: Option<Standing>,
    /// The reason for the simulated standing; may be empty.
    pub reason: String,
    /// `None` if only its points have differed.
    pub worst: Option<WorstStanding>,
    /// Points that it got since it first differed.
    pub real_points: Points,
    /// Points that it would have got in these rounds.
    pub simulated_points: Points,
    /// Rounds since it first differed in which it was banned in reality but not in the simulation. Nobody pinged it
    /// then, so its simulated points are unknown.
    pub unobserved_rounds: u64,
}

/// The differences in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundDifference {
    pub round: RoundId,
    /// Number of members that got different points in the simulation.
    pub differing_points: u32,
    /// Number of members with a different standing in the simulation, after the round.
    pub differing_standings: u32,
    /// Points issued less points taken, in reality.
    pub real_points: Points,
    /// The same in the simulation.
    pub simulated_points: Points,
    /// The fault of the shadowed policy, if it failed.
    pub fault: Option<Fault>,
}

/// A round as one of the two states has settled it.
struct SettledRound<'a> {
    record: &'a RoundRecord,
    outcome: &'a Outcome,
    /// The queue before the settlement, which is the order of the record's members.
    queue: &'a [NodeId],
}

impl<'a> SettledRound<'a> {
    /// `None` if the command settled no round.
    fn of(outcome: &'a Outcome, queue: &'a [NodeId]) -> Option<Self> {
        Some(Self { record: record(outcome)?, outcome, queue })
    }

    /// Points issued less points taken.
    fn points(&self) -> Points {
        self.record.points.iter().fold(Points::ZERO, |sum, points| sum.plus(Points(*points)))
    }
}

impl Shadow {
    /// Starts a shadow from `state`, the cluster's state after any log entry. In the simulation, `policy` decides from
    /// the next settlement on. It takes over the active policy's memory under the same conditions as in a real
    /// activation. `state` need not contain the bytes of components.
    pub fn begin(state: State, slot: Slot, policy: Digest, row: &PolicyRow) -> Self {
        let mut shadow = Self { slot, policy: Some(policy), ..Self::with_policies_of_log(state) };
        // An activation would reset the guardrails' counts, and so make the active policy differ from itself.
        if shadow.real.slot(slot).row.active != Some(policy) {
            shadow.simulated.activate_candidate(slot, policy, row);
        }
        shadow.keep_candidate();
        shadow
    }

    /// Gives all simulated rounds the limits on policies of these settings. Past rounds may have had other limits than
    /// those that a candidate will meet.
    #[must_use]
    pub fn with_limits(self, settings: &Settings) -> Self {
        Self { limits: Some(Box::new(settings.clone())), ..self }
    }

    /// Starts a shadow in which the same policies decide as in reality.
    pub(crate) fn with_policies_of_log(real: State) -> Self {
        let simulated = real.clone();
        let tally = Tally { since: real.rounds.settled, ..Tally::default() };
        Self {
            slot: Slot::Ban,
            policy: None,
            rules: Rules::default(),
            limits: None,
            real,
            simulated,
            tally,
            overflow: BTreeSet::new(),
        }
    }

    pub const fn slot(&self) -> Slot {
        self.slot
    }

    /// The policy that is shadowed.
    pub fn policy(&self) -> Digest {
        self.policy.unwrap_or_default()
    }

    /// Index of the last log entry that the shadow applied.
    pub fn applied(&self) -> LogIndex {
        self.real.group.applied
    }

    /// The last round that the simulation has settled.
    pub fn settled(&self) -> RoundId {
        self.simulated.rounds.settled
    }

    /// Ends the comparison with the last settled round, unless it has ended already.
    pub fn stop(&mut self, reason: StopReason) {
        let round = self.settled();
        self.tally.stop.get_or_insert(Stop { round, reason });
    }

    /// Stops the comparison if it lacks rounds, although it has got all entries up to the settlement of `last`. The log
    /// also has settlements that the cluster has rejected, so only the caller knows that a round is missing.
    pub fn require_round(&mut self, last: RoundId) {
        if self.settled() < last {
            self.stop(StopReason::NotReplayable);
        }
    }

    /// The differences so far.
    pub const fn tally(&self) -> &Tally {
        &self.tally
    }

    /// The policies that decide the next round of the simulation. They must be compiled.
    pub fn policies(&self) -> impl Iterator<Item = Digest> {
        Slot::OF_ROUNDS.into_iter().filter_map(|slot| self.simulated.slot(slot).row.active)
    }

    /// Name of a member; empty if it has none or was forgotten.
    pub fn name(&self, node: &NodeId) -> &str {
        self.real.members.get(node).map_or("", |member| &member.profile.name)
    }

    /// Applies one log entry. `decide` runs the simulation's active policies on the given inputs and builds the
    /// settlement. If the entry settled a round, returns its differences.
    pub fn apply_entry(
        &mut self,
        index: LogIndex,
        command: &Command,
        decide: &mut Decide<'_>,
    ) -> Option<RoundDifference> {
        let followed = self.follow(index, command, |real| Cow::Owned(real.replay(index, command)), decide);
        followed.map(|(difference, _)| difference)
    }

    /// Like [`Shadow::apply_entry`], but also returns the outcome of a simulated settlement. `advance_real` takes the real
    /// state past the entry, and returns the real outcome.
    pub(crate) fn follow<'a>(
        &mut self,
        index: LogIndex,
        command: &Command,
        advance_real: impl FnOnce(&mut State) -> Cow<'a, Outcome>,
        decide: &mut Decide<'_>,
    ) -> Option<(RoundDifference, Outcome)> {
        if self.tally.stop.is_some() {
            return None;
        }
        let Command::Settle(settle) = command else {
            let scheduled = Slot::ALL.map(|slot| self.real.slot(slot).row.scheduled);
            let outcome = advance_real(&mut self.real);
            self.apply_other(index, command, &outcome, scheduled);
            return None;
        };

        // A settlement can renew a suspension, so only the state before it shows which ones were due.
        let order = self.real.members.queue.clone();
        let mut report = settle.report.reorder(&order, &self.simulated.members.queue);
        self.simulated.add_return_requests(&mut report, &self.real);
        let next = NextRound { index, report, now_ms: settle.now_ms, seed: self.real.rounds.settled_digest };

        let outcome = advance_real(&mut self.real);
        let Some(real_round) = SettledRound::of(&outcome, &order) else {
            self.follow_rejection(index);
            return None;
        };
        self.settle(next, settle, &real_round, decide)
    }

    /// Simulates a command other than a settlement. `scheduled` has the real state's changes of policies before it.
    fn apply_other(
        &mut self,
        index: LogIndex,
        command: &Command,
        real: &Outcome,
        scheduled: [Option<ScheduledActivation>; Slot::ALL.len()],
    ) {
        match (&real.reply, command) {
            (Ok(_), Command::Claim(claim)) => match self.limit_claim(claim) {
                Some(claim) => drop(self.simulated.simulate(index, &Command::Claim(claim))),
                None => self.follow_rejection(index),
            },
            // An over-claim is rejected, but costs a penalty that depends on the state.
            (Ok(_), _) | (Err(Rejection::Overclaim { .. }), _) => {
                self.simulated.simulate(index, command);
                self.mirror_objection(command);
                self.mirror_schedules(scheduled);
            }
            (Err(_), _) => self.follow_rejection(index),
        }
    }

    /// Copies what even a rejected command changes: the time, and the requests for approvals, which fix the rows of a
    /// payout. The simulation must not get the command, because it might accept it.
    fn follow_rejection(&mut self, index: LogIndex) {
        self.simulated.group.note_applied(index);
        self.simulated.clock.advance(self.real.clock.stamp_ms);
        self.simulated.copy_requests(&self.real);
    }

    /// Copies the changes of policies that a command has scheduled or cancelled in reality. The simulation has other
    /// candidates and faults, so it may have rejected the command. `before` has the order of [`Slot::ALL`].
    fn mirror_schedules(&mut self, before: [Option<ScheduledActivation>; Slot::ALL.len()]) {
        for (slot, before) in Slot::ALL.into_iter().zip(before) {
            if self.real.slot(slot).row.scheduled != before {
                self.simulated.copy_schedule(&self.real, slot);
            }
        }
        self.keep_candidate();
    }

    /// Drops the change that is scheduled for the shadowed slot. A repeated activation of the really active policy
    /// stays, because it replaces nothing, but ends a hold in reality.
    fn keep_candidate(&mut self) {
        let Some(policy) = self.policy else { return };
        let is_active = self.real.slot(self.slot).row.active == Some(policy);
        let scheduled = self.simulated.slot(self.slot).row.scheduled;
        if !is_active || scheduled.is_some_and(|scheduled| scheduled.policy != Some(policy)) {
            self.simulated.drop_schedule(self.slot);
        }
    }

    /// Carries an owner's objection, and an operator's answer to it, over from the real state to the simulation.
    fn mirror_objection(&mut self, command: &Command) {
        // The simulation rejects the objection of a member that it has not excluded. The later answer still needs the
        // objection, so the owner's data is copied.
        if let Command::Owner(request) = command {
            self.simulated.copy_owner_data(&self.real, &request.node);
        }

        // An objection contests a real exclusion. If the answer lifts it, the simulated exclusion is lifted too.
        if let Some(Operation::AnswerObjection { node, accepted: true, .. }) = command.operation()
            && self.real.members.get(node).is_some_and(|real| real.hot.is_overridden && real.hot.standing.is_paid())
        {
            self.simulated.simulate_operator(Operation::LiftNodes(Vec::from([*node])));
        }
    }

    /// Reduces a paid claim to the points that the member has earned in the simulation; `None` if it has none.
    fn limit_claim(&self, claim: &Claim) -> Option<Claim> {
        let earned = self.simulated.members.get(&claim.node)?.hot.earned;
        let amount = match claim.amount {
            Amount::Exactly(points) if i64::try_from(points).is_ok_and(|points| points <= earned.0) => claim.amount,
            Amount::Exactly(_) | Amount::All => Amount::All,
        };
        if earned > Points::ZERO { Some(Claim { amount, ..claim.clone() }) } else { None }
    }

    /// Simulates the round that `settle` has settled in reality.
    fn settle(
        &mut self,
        mut next: NextRound,
        settle: &Settle,
        real_round: &SettledRound<'_>,
        decide: &mut Decide<'_>,
    ) -> Option<(RoundDifference, Outcome)> {
        self.rejoin_members(next.index, settle, real_round.queue);
        self.simulated.mark_down_after_bans(&mut next.report, &self.real);

        if let Some(limits) = &self.limits {
            self.simulated.copy_limits(limits);
        }

        let queue = self.simulated.members.queue.clone();
        let simulated_outcome = self.simulated.simulate_round(next, self.rules, &mut |inputs| {
            let mut decided = decide(inputs);
            copy_machine_fault(&settle.ban, &mut decided.ban);
            copy_machine_fault(&settle.reward, &mut decided.reward);
            decided
        });
        self.follow_replaced_keys(real_round.outcome);

        let Some(simulated_round) = SettledRound::of(&simulated_outcome, &queue) else {
            self.stop(StopReason::NotReplayable);
            return None;
        };
        let difference = self.compare(real_round, &simulated_round);
        if difference.fault.is_some()
            && self.policy.is_some_and(|policy| self.simulated.has_failed_too_often(self.slot, policy))
        {
            self.stop(StopReason::Faults);
        }
        Some((difference, simulated_outcome))
    }

    /// Moves a member's differences to its new key, if the real settlement replaced the key.
    fn follow_replaced_keys(&mut self, outcome: &Outcome) {
        for (old, new) in outcome.replaced_keys() {
            if let Some(row) = self.tally.members.remove(&old) {
                self.tally.members.insert(new, row);
            }
            if self.overflow.remove(&old) {
                self.overflow.insert(new);
            }
        }
    }

    /// Lets members that are up in this round join the simulation again, if their simulated ban has ended or only the
    /// simulation has removed them. The log has no join for them, because they never left in reality.
    fn rejoin_members(&mut self, index: LogIndex, settle: &Settle, order: &[NodeId]) {
        let settled = self.simulated.rounds.settled;
        let mut members = SortedLookup::new(self.simulated.members.iter());
        let mut returning = Vec::new();
        for (node, code) in order.iter().zip(&settle.report.presence) {
            if *code == presence::UP && members.get(node).is_none_or(|member| may_rejoin(member, settled)) {
                returning.push(node);
            }
        }
        drop(members);

        for node in returning {
            // A member from the operator's list needs no join, because the settlement queues it again.
            let Some(real) = self.real.members.get(node).filter(|real| !real.is_listed()) else { continue };
            if self.simulated.is_closed() && !self.simulated.members.contains_key(node) {
                let terms = Terms { class: real.profile.class, owner: real.owner_key(), endpoint: None };
                self.simulated.simulate_operator(Operation::Admit { node: *node, terms });
            }
            let _ = self.simulated.simulate(index, &Command::Join(real.join(*node, settle.now_ms)));
        }
    }

    /// Adds a round to the tally, and returns its differences.
    fn compare(&mut self, real: &SettledRound<'_>, simulated: &SettledRound<'_>) -> RoundDifference {
        let call = simulated.record.slots.iter().find(|part| part.slot == self.slot);
        let mut round = RoundDifference {
            round: real.record.round,
            differing_points: 0,
            differing_standings: 0,
            real_points: real.points(),
            simulated_points: simulated.points(),
            fault: call.and_then(|part| part.fault.clone()),
        };
        self.compare_members(real, simulated, &mut round);

        let tally = &mut self.tally;
        tally.rounds += 1;
        tally.suspect += u64::from(real.record.guard_result.is_suspect());
        if round.differing_points + round.differing_standings > 0 {
            tally.differing_rounds += 1;
            tally.first.get_or_insert(round.round);
        }

        tally.real.add(&self.real, real.record, real.outcome, round.real_points, self.slot);
        tally.simulated.add(&self.simulated, simulated.record, simulated.outcome, round.simulated_points, self.slot);
        if let Some(fault) = &round.fault {
            tally.fault = Some((round.round, fault.clone()));
        }
        round
    }

    /// Counts the members that differ in `round`, and updates their rows in the tally.
    fn compare_members(&mut self, real: &SettledRound<'_>, simulated: &SettledRound<'_>, round: &mut RoundDifference) {
        let mut real_paid = SortedLookup::new(real.queue.iter().zip(&real.record.points));
        let mut simulated_paid = SortedLookup::new(simulated.queue.iter().zip(&simulated.record.points));
        let mut real_members = SortedLookup::new(self.real.members.iter());
        let mut simulated_members = SortedLookup::new(self.simulated.members.iter());
        // Visits each member of either state once, in ascending order of key.
        while let Some(node) = real_members.next_key().into_iter().chain(simulated_members.next_key()).min() {
            let real_points = Points(real_paid.get(&node).copied().unwrap_or_default());
            let simulated_points = Points(simulated_paid.get(&node).copied().unwrap_or_default());
            let real_member = real_members.get(&node);
            let simulated_member = simulated_members.get(&node);
            let has_same_standing =
                real_member.map(Member::imposed_standing) == simulated_member.map(Member::imposed_standing);
            round.differing_points += u32::from(real_points != simulated_points);
            round.differing_standings += u32::from(!has_same_standing);

            // A member gets a row at its first difference. From then on, every round updates the row.
            let has_row = self.tally.members.contains_key(&node);
            if !has_row {
                if real_points == simulated_points && has_same_standing {
                    continue;
                }
                if self.tally.members.len() >= TALLY_MEMBERS {
                    self.tally.differing_members += u64::from(self.overflow.insert(node));
                    continue;
                }
                self.tally.differing_members += 1;
            }

            let row = self.tally.members.entry(node).or_insert(MemberDifference {
                first: round.round,
                real: None,
                simulated: None,
                reason: String::new(),
                worst: None,
                real_points: Points::ZERO,
                simulated_points: Points::ZERO,
                unobserved_rounds: 0,
            });
            row.real = real_member.map(|member| member.hot.standing);
            row.simulated = simulated_member.map(|member| member.hot.standing);
            WorstStanding::update(&mut row.worst, round.round, real_member, simulated_member);
            row.reason = simulated_member.map_or_else(String::new, |member| member.profile.reason.clone());
            row.real_points = row.real_points.plus(real_points);
            row.simulated_points = row.simulated_points.plus(simulated_points);
            row.unobserved_rounds += u64::from(is_unobserved(real_member, simulated_member, &self.real));
        }
    }
}

fn may_rejoin(member: &Member, settled: RoundId) -> bool {
    member.hot.queue_state.is_out() && member.active_ban(settled).is_none()
}

/// If the real call failed because of the machine, such as a timeout on a busy super, the same policy fails in the
/// simulation too. Otherwise the shadow would report a difference between a policy and itself.
fn copy_machine_fault<T>(real: &SlotDecision<T>, simulated: &mut SlotDecision<T>) {
    let was_called = !matches!(simulated.answer, Answer::NotCalled);
    if let Some(fault) = real.answer.fault().filter(|fault| !fault.kind.is_deterministic())
        && real.policy == simulated.policy
        && was_called
    {
        simulated.answer = Answer::Fault(fault.clone());
    }
}

/// Whether the member was not pinged in a round because it is banned in reality, but not in the simulation.
fn is_unobserved(real: Option<&Member>, simulated: Option<&Member>, state: &State) -> bool {
    let (Some(real), Some(simulated)) = (real, simulated) else { return false };
    if real.hot.standing != Standing::Banned || simulated.hot.standing == Standing::Banned {
        return false;
    }

    // In the round of the ban itself the member was still pinged.
    let has_left = real.hot.queue_state.is_out() && real.hot.left_at < state.rounds.settled;
    has_left && !real.stays_away_after_ban(state)
}

impl ShadowTotals {
    fn add(&mut self, state: &State, record: &RoundRecord, outcome: &Outcome, points: Points, slot: Slot) {
        for write in &outcome.writes {
            let RowWrite::Move(moved) = write else { continue };
            match state.imposed_by(moved) {
                Standing::Warned => self.warned += 1,
                Standing::Suspended => self.suspended += 1,
                Standing::Banned => self.banned += 1,
                Standing::Good | Standing::Probation => {}
            }
        }

        self.points = self.points.plus(points);
        self.held += u64::from(record.held) + u64::from(record.deferred);
        self.clamped += u64::from(record.clamped);
        self.faults += record.slots.iter().filter(|part| part.slot == slot && part.fault.is_some()).count() as u64;
    }
}

#[cfg(test)]
pub(crate) mod tests;
