//! Rounds on a super: the machine on which the kernel's observer runs, and the additional work of the leader.

use std::sync::Arc;

use kernel::model::checks::{CheckColumns, CheckOutcome, CheckResult, PartialChecks};
use kernel::model::members::QueueState;
use kernel::model::policies::Slot;
use kernel::model::rounds::{Excuse, ExcuseKind, OpenRound, Presence, Report, SeatReport, fact};
use kernel::observe::checks::walk::CheckPlan;
use kernel::observe::rounds::leader::{LeaderStep, MergeInput};
use kernel::observe::rounds::link::Doubts;
use kernel::observe::rounds::merge::merge_without;
use kernel::observe::rounds::observer::{Action, FinishedWalk, Machine, Observer};
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Command, Ip, NodeId, State};
use wire::message::{Ping, ToFollower};

use super::checks::ActiveChecks;
use super::{Process, ProcessState};
use crate::net::{PeerMessage, SuperMessage};
use crate::raft::{Id, Payload};
use crate::world::{Event, World};
use crate::{MS, PlantedBug, policies};

/// Maximum number of reports that are stored for retries.
const REPORTS: usize = 4;

/// A super as its observer sees it.
pub(super) struct SimulatedMachine<'a> {
    world: &'a mut World,
    id: Id,
}

impl SimulatedMachine<'_> {
    fn process(&self) -> &Process {
        self.world.supers[usize::from(self.id)].process_ref().expect("it runs")
    }
}

impl Machine for SimulatedMachine<'_> {
    type Checks = ActiveChecks;

    fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.process().state)
    }

    fn is_voter(&self) -> bool {
        self.process().raft.votes(self.id)
    }

    fn now_us(&self) -> u64 {
        self.world.now_us
    }

    fn now_ms(&self) -> u64 {
        self.world.wall_ms(self.id)
    }

    fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.process().attached.keys().copied()
    }

    fn source(&self, node: &NodeId) -> Option<Ip> {
        Some(self.world.source(self.process().attached.get(node)?.0, self.id))
    }

    fn stream_lag_us(&self, node: &NodeId) -> u64 {
        let process = self.process();
        process.attached.get(node).map_or(0, |(at, _)| self.world.stream_lag_us(self.id, *at, process.timeout_us()))
    }

    fn spread_ms(&self) -> u64 {
        self.process().load().spread_ms(&self.process().state)
    }

    fn rejected_handshakes(&self) -> u64 {
        0
    }

    fn has_route(&self, _: Ip) -> bool {
        self.world.has_network(self.id)
    }

    /// A cluster with rounds has no validators here.
    fn validator_messages_us(&self) -> Vec<u64> {
        Vec::new()
    }

    fn secret(&mut self) -> Option<[u8; 16]> {
        Some(u128::from(self.world.random.next_u64()).to_le_bytes())
    }

    fn start_checks(
        &mut self,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
    ) -> ActiveChecks {
        ActiveChecks::start(&self.process().state, plan, open, queue, secret, self.world.now_us)
    }

    fn finish_checks(&self, checks: ActiveChecks) -> (PartialChecks, Doubts) {
        let (mut results, doubts) =
            checks.walk.finish_with_doubts(self.world.now_us, |node| self.process().attached.contains_key(node));
        if self.world.options.bug == PlantedBug::LevelFive {
            results.unconfirmed = failed_exchanges(&results.columns);
        }
        (results, doubts)
    }
}

/// The positions that a super of feature level 5 reported as unconfirmed. The rules of that level excuse no others.
fn failed_exchanges(columns: &CheckColumns) -> Vec<u32> {
    let has_failed = |result: CheckResult| result.verdict.outcome == CheckOutcome::Failed && result.duration_us > 0;
    (0..columns.outcomes.len()).filter(|at| columns.get(*at).is_some_and(has_failed)).map(|at| at as u32).collect()
}

impl Process {
    pub(super) fn observer(&mut self) -> &mut Observer<ActiveChecks> {
        self.observer.as_mut().expect("no call of the observer is in progress")
    }
}

impl World {
    /// Calls a super's observer, and carries out the actions that result.
    pub(super) fn observe(
        &mut self,
        id: Id,
        call: impl FnOnce(&mut Observer<ActiveChecks>, &mut SimulatedMachine<'_>),
    ) {
        let mut observer = self.process_of(id).observer.take().expect("no call of the observer is in progress");
        call(&mut observer, &mut SimulatedMachine { world: self, id });
        self.process_of(id).observer = Some(observer);

        while let Some(action) = self.process_of(id).observer().next_action() {
            self.carry_out(id, action);
        }
    }

    pub(super) fn process_of(&mut self, id: Id) -> &mut Process {
        self.supers[usize::from(id)].process_mut().expect("it runs")
    }

    fn carry_out(&mut self, id: Id, action: Action) {
        let process = self.process_of(id);
        match action {
            Action::Ping { node, open, nonce, next_within_ms } => {
                process.pinged.insert(node);
                if let Some((to, stream)) = process.attached.get(&node).copied() {
                    let ping = Ping { round: open.round, term: open.term, nonce, next_within_ms };
                    self.send_to_follower(id, to, stream, ToFollower::Ping(ping).into());
                }
            }
            Action::Report(finished) => self.send_report(id, &finished),
            Action::Open => self.log_event(|_| format!("super {id} accepts followers")),
            Action::Close => {
                let attached = process.attached.clone();
                self.count("supers closed to followers");
                self.log_event(|_| format!("super {id} disconnects {} followers", attached.len()));
                for (node, (to, stream)) in attached {
                    self.detach(id, node);
                    self.send_to_follower(id, to, stream, SuperMessage::Close);
                }
            }
            Action::AnswerHellos => self.process_hellos(id),
            // A simulated leader looks for due steps after every event.
            Action::WakeLeader => {}
        }
    }

    fn send_report(&mut self, id: Id, FinishedWalk { leader, partial, .. }: &FinishedWalk) {
        let signed = self.supers[usize::from(id)].key.sign_partial(partial.payload());
        let leader = self.by_key[leader];
        let process = self.process_of(id);
        process.reports.push_back((partial.open, leader, signed.clone()));
        if process.reports.len() > REPORTS {
            process.reports.pop_front();
        }
        self.send_peer(id, leader, &PeerMessage::Partial(partial.open, Box::new(signed)));
    }

    /// Resends rounds and reports, because messages between supers can be lost.
    pub(super) fn resend(&mut self, id: Id) {
        let (now_us, interval_us) = (self.now_us, self.interval_us);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if now_us < process.resend_us {
            return;
        }
        process.resend_us = now_us + interval_us / 8;
        let reports: Vec<_> = process.reports.iter().cloned().collect();
        let opens: Vec<OpenRound> = process.lead.iter().flat_map(|lead| lead.rounds().map(|(open, _)| open)).collect();
        let roster = process.roster.clone();
        for (open, to, signed) in reports {
            self.send_peer(id, to, &PeerMessage::Partial(open, Box::new(signed)));
        }
        for to in roster.iter().copied().filter(|to| *to != id) {
            for open in &opens {
                self.send_peer(id, to, &PeerMessage::Open(*open));
            }
        }
    }

    /// Runs the leader's due steps.
    pub(super) fn advance_leader(&mut self, id: Id) {
        let now_us = self.now_us;
        loop {
            let sup = &mut self.supers[usize::from(id)];
            let run_number = sup.run_number;
            let ProcessState::Up(process) = &mut sup.process_state else { return };
            let Some(lead) = &mut process.lead else { return };
            let Some(step) = lead.step(now_us, &process.state) else { return };
            match step {
                LeaderStep::Open { open, waited_us, .. } => {
                    let roster = process.roster.clone();
                    self.count("rounds opened");
                    self.log_event(|_| format!("super {id} opens round {} of term {}", open.round, open.term));
                    self.oracle.check_opened(&open, now_us);
                    for to in roster.iter().copied().filter(|to| *to != id) {
                        self.send_peer(id, to, &PeerMessage::Open(open));
                    }
                    let leader = self.supers[usize::from(id)].node;
                    self.observe(id, |observer, machine| observer.receive_open(machine, leader, open, waited_us));
                }
                LeaderStep::Settle(gathered) => {
                    let at_us = now_us + MS + self.random.below(20 * MS);
                    self.schedule(at_us, Event::Decided { id, run_number, gathered });
                }
            }
        }
    }

    /// Merges the partial reports of a round, runs the policies and proposes the settlement.
    pub(crate) fn handle_decision(&mut self, id: Id, run_number: u32, gathered: MergeInput) {
        self.end_pause(id);
        let sup = &self.supers[usize::from(id)];
        match &sup.process_state {
            ProcessState::Up(_) if sup.run_number == run_number => {}
            ProcessState::Paused(_, until_us) if sup.run_number == run_number => {
                let at_us = *until_us;
                return self.schedule(at_us, Event::Decided { id, run_number, gathered: Box::new(gathered) });
            }
            ProcessState::Up(_) | ProcessState::Paused(..) | ProcessState::Down { .. } | ProcessState::Retired => {
                return;
            }
        }
        let process = sup.process_ref().expect("it runs");
        let is_ours = process.leads() && process.lead.as_ref().is_some_and(|lead| lead.term() == gathered.open.term);
        if !is_ours || process.state.rounds.settled.next() != gathered.open.round {
            return;
        }
        self.compare_states(id, &gathered.signed);
        self.compare_clocks(id);
        let now_ms = self.stamp(id);
        let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
        let report = merge_without(self.options.without, state, &gathered.open, &gathered.queue, &gathered.partials);
        let report = apply_bug(self.options.bug, report, state);
        let deciding = DecisionInputs::gather(state, report, gathered.signed, now_ms);
        let active_policy = |slot: Slot| {
            let row = deciding.policy(slot).and_then(|digest| state.policies.get(&digest))?;
            Some(policies::load(state.policies.components.get(&row.component)?))
        };
        let (ban, reward) = (active_policy(Slot::Ban), active_policy(Slot::Reward));
        let (settle, _) = deciding.run(ban.as_deref(), reward.as_deref(), "native");
        self.propose(id, Payload::Command(Command::Settle(Box::new(settle))));
        self.drive(id);
    }
}

/// Applies the leader's deliberate bugs to a report.
fn apply_bug(bug: PlantedBug, mut report: Report, state: &State) -> Report {
    match bug {
        PlantedBug::StrikesInSuspectRounds => report.guard_result.causes = 0,
        PlantedBug::AbsentAsUnknown => {
            for (presence, facts) in report.presence.iter_mut().zip(&report.facts) {
                if facts & fact::ABSENT != 0 {
                    *presence = Presence::Unknown.code();
                }
            }
            report.guard_result = kernel::observe::rounds::guard::evaluate(&report, state);
        }
        PlantedBug::ShortGrace => {
            let in_grace = |row: &&SeatReport| row.grace_until >= report.round;
            let grace = report.seats.iter().filter(in_grace).fold(0_u8, |bits, row| bits | 1 << row.seat.0);
            for (at, (_, member)) in state.queued().enumerate() {
                let last = if member.hot.last_pinged_by == 0 { u8::MAX } else { member.hot.last_pinged_by };
                let is_absent = report.facts[at] & fact::ABSENT != 0;
                if is_absent && member.hot.queue_state == QueueState::Queued && grace & last == 0 {
                    report.presence[at] = Presence::Down.code();
                }
            }
            report.guard_result = kernel::observe::rounds::guard::evaluate(&report, state);
        }
        PlantedBug::EndlessExcuse | PlantedBug::ExcusedAsUp => {
            for at in 0..report.facts.len() {
                if report.facts[at] & fact::FAILED_CHECK == 0 {
                    continue;
                }
                if bug == PlantedBug::EndlessExcuse {
                    report.presence[at] = Presence::Unknown.code();
                    report.set_excuse(at, Excuse { kind: ExcuseKind::CommonCause, until: None });
                } else if report.presence(at) == Presence::Unknown {
                    report.presence[at] = Presence::Up.code();
                }
            }
            report.guard_result = kernel::observe::rounds::guard::evaluate(&report, state);
        }
        PlantedBug::Nothing
        | PlantedBug::NoQuorum
        | PlantedBug::SettledTwice
        | PlantedBug::LostFiles
        | PlantedBug::LevelFive
        | PlantedBug::LevelSeven
        | PlantedBug::LevelTwelve
        | PlantedBug::NoAbstention
        | PlantedBug::NoRenewal
        | PlantedBug::LyingDisk
        | PlantedBug::LocalRead
        | PlantedBug::EarlyAnswer => {}
    }
    report
}
