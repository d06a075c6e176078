//! Rounds on a super: its walks, and its additional work as the leader.

use kernel::Command;
use kernel::policies::columns::DecisionInputs;
use kernel::policies::decide::{Policy, Slot};
use kernel::round::blame::{Excuse, ExcuseKind};
use kernel::round::leader::{LeaderStep, MergeInput};
use kernel::round::merge::merge_without;
use kernel::round::walk::{Timing, Walk, WalkStart, contacts, holdings_digest_after};
use kernel::round::{OpenRound, PartialReport, Presence, Report, fact};
use wire::message::{Ping, ToFollower};

use super::checks::ActiveChecks;
use super::{ActiveWalk, ProcessState};
use crate::net::{PeerMessage, SuperMessage};
use crate::raft::{Id, Payload};
use crate::world::{Event, World};
use crate::{MS, Micros, PlantedBug, policies};

/// Maximum number of simultaneous walks.
const WALKS: usize = 2;
/// Maximum number of reports that are stored for retries.
const REPORTS: usize = 4;

impl World {
    /// Handles the leader's message that a round starts.
    pub(super) fn receive_open(&mut self, id: Id, leader: Id, open: OpenRound, waited_us: Micros) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let is_newer = (open.term, open.round) > process.last_opened
            && process
                .pending_round
                .as_ref()
                .is_none_or(|(other, ..)| (open.term, open.round) > (other.term, other.round));
        if is_newer && open.term >= process.state.meta.term {
            process.pending_round = Some((open, leader, waited_us));
        }
    }

    /// Starts the walk of an opened round, once this super has applied the settlement on which the round is based.
    pub(super) fn open_pending(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let Some((open, leader, waited_us)) = process.pending_round else { return };
        if process.state.meta.settled < open.base {
            return;
        }
        process.pending_round = None;
        if let Some(queue) = process.queues.get(open.base).cloned() {
            self.prepare_walk(id, leader, open, queue, waited_us);
        }
    }

    fn prepare_walk(
        &mut self,
        id: Id,
        leader: Id,
        open: OpenRound,
        queue: std::sync::Arc<[kernel::NodeId]>,
        waited_us: Micros,
    ) {
        let now_us = self.now_us;
        let mut secret = [0; 16];
        secret[..8].copy_from_slice(&self.random.next_u64().to_le_bytes());
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.last_opened = (open.term, open.round);
        process.availability.note_round(now_us - process.late_us);
        loop {
            let process = self.supers[usize::from(id)].process_mut().expect("it runs");
            let Some(front) = process.walks.front() else { break };
            if front.walk.open().term < open.term {
                // Observations from an earlier term are invalid, so this walk ends without a report.
                process.carry = process.walks.pop_front().map(|mut old| old.walk.carry()).unwrap_or_default();
            } else if process.walks.len() >= WALKS {
                self.report(id, 0);
            } else {
                break;
            }
        }
        self.start_walk(id, leader, open, queue, (waited_us, secret));
    }

    fn start_walk(
        &mut self,
        id: Id,
        leader: Id,
        open: OpenRound,
        queue: std::sync::Arc<[kernel::NodeId]>,
        start: (Micros, [u8; 16]),
    ) {
        self.update_availability(id);
        let now_us = self.now_us;
        let node = self.supers[usize::from(id)].node;
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        let Some(seat) = process.seat(node).filter(|row| row.takes_part(&open)).map(|row| row.seat) else { return };
        let contacts =
            contacts(&process.state, &queue, seat, |node| Some(self.source(process.attached.get(node)?.0, id)));
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let checks = ActiveChecks::start(&process.state, &open, &queue, start.1, now_us);
        let mut walk = Walk::new(WalkStart {
            cluster: process.state.meta.cluster.to_string(),
            open,
            seat,
            contacts,
            holdings_digest: holdings_digest_after(&process.state, &open),
            queue,
            timing: Timing::of(&process.state.meta.settings),
            secret: start.1,
            now_us,
            initial_lag_us: start.0.max(process.availability.pending_lag_us()),
            open_since_ms: process.open_since_ms,
            was_open_at_start: process.availability.open_since_us().is_some_and(|since_us| since_us < now_us),
            was_cut_off: process.availability.lost_followers(),
            spread_ms: process.load().spread_ms(&process.state),
            carry: std::mem::take(&mut process.carry),
        });
        for node in process.attached.keys() {
            walk.attach(node);
        }
        process.excused.retain(|_, until_us| *until_us > now_us);
        process.excused.keys().for_each(|node| walk.excuse_member(node));
        process.walks.push_back(ActiveWalk { walk, checks, leader });
    }

    /// Updates whether this super accepts followers. If it stops accepting them, it also disconnects all followers.
    pub(super) fn update_availability(&mut self, id: Id) {
        let (now_us, interval_us, wall_ms) = (self.now_us, self.interval_us, self.wall_ms(id));
        let node = self.supers[usize::from(id)].node;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        // After leaving the group, a super gets no more entries, so it checks the membership in its own log.
        let votes = process.raft.votes(id);
        let row = process.state.meta.seats.iter().find(|row| row.holder.node == node && votes);
        let was_open = process.availability.open_since_us();
        let is_open = process.availability.update(now_us, interval_us, row);
        if is_open && was_open.is_none() {
            process.open_since_ms = wall_ms.max(process.open_since_ms + 1);
            self.log_event(|_| format!("super {id} accepts followers"));
        } else if !is_open && was_open.is_some() {
            process.walks.clear();
            process.reports.clear();
            let attached = std::mem::take(&mut process.attached);
            self.count("supers closed to followers");
            self.log_event(|_| format!("super {id} disconnects {} followers", attached.len()));
            for (to, stream) in attached.into_values() {
                self.send_to_follower(id, to, stream, SuperMessage::Close);
            }
        }
        self.process_hellos(id, is_open);
    }

    /// Sends due pings, and reports the walks in which every ping was answered or has timed out.
    pub(super) fn advance_walks(&mut self, id: Id) {
        let now_us = self.now_us;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let mut pings = Vec::new();
        for active in &mut process.walks {
            if active.walk.next_due_us().is_some_and(|due_us| due_us <= now_us) {
                let mut out = Vec::new();
                active.walk.tick(now_us, &mut out);
                let (OpenRound { round, term, .. }, next_within_ms) =
                    (active.walk.open(), active.walk.next_ping_within_ms(now_us));
                pings.extend(out.iter().map(|out| (out.node, Ping { round, term, nonce: out.nonce, next_within_ms })));
            }
        }
        process.pinged.extend(pings.iter().map(|(node, _)| *node));
        let sent: Vec<_> =
            pings.into_iter().filter_map(|(node, ping)| process.attached.get(&node).map(|to| (*to, ping))).collect();
        while let Some(at) = find_finished_walk(walks_of(&self.supers[usize::from(id)]), now_us) {
            self.report(id, at);
        }
        for ((to, stream), ping) in sent {
            self.send_to_follower(id, to, stream, ToFollower::Ping(ping).into());
        }
    }

    /// Sends the signed partial report of a walk to the leader.
    fn report(&mut self, id: Id, at: usize) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        let key = sup.key.clone();
        let process = sup.process_mut().expect("it runs");
        let Some(mut active) = process.walks.remove(at) else { return };
        let mut partial: PartialReport = active.walk.build_partial(|_, _| false);
        if process.availability.note_walk_end(active.walk.lost_followers()) {
            // This super was cut off. A new opening time starts a grace period, in which its followers reconnect.
            process.open_since_ms += 1;
        }
        partial.checks =
            active.checks.map(|checks| checks.walk.finish(now_us, |node| process.attached.contains_key(node)));
        partial.open_since_ms = process.open_since_ms;
        process.carry = active.walk.carry();
        process.availability.note_report(partial.open.round, partial.lag_ms * MS);
        let signed = key.sign_partial(partial.payload());
        process.reports.push_back((partial.open, active.leader, signed.clone()));
        if process.reports.len() > REPORTS {
            process.reports.pop_front();
        }
        self.send_peer(id, active.leader, &PeerMessage::Partial(partial.open, Box::new(signed)));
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
                    self.receive_open(id, id, open, waited_us);
                    self.open_pending(id);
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
        if !is_ours || process.state.meta.settled.next() != gathered.open.round {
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
            Some(policies::native(state.components.get(&row.component)?))
        };
        let (ban, reward) = (active_policy(Slot::Ban), active_policy(Slot::Reward));
        let (ban, reward) = (ban.as_ref().map(|p| p as &dyn Policy), reward.as_ref().map(|p| p as &dyn Policy));
        let (settle, _) = deciding.run(ban, reward, "native");
        self.propose(id, Payload::Command(Command::Settle(Box::new(settle))));
        self.drive(id);
    }
}

fn walks_of(sup: &super::Super) -> &std::collections::VecDeque<ActiveWalk> {
    &sup.process_ref().expect("it runs").walks
}

fn find_finished_walk(walks: &std::collections::VecDeque<ActiveWalk>, now_us: Micros) -> Option<usize> {
    walks.iter().position(|active| {
        active.walk.is_over() && active.checks.as_ref().is_none_or(|checks| checks.walk.is_over(now_us))
    })
}

/// Applies the leader's deliberate bugs to a report.
fn apply_bug(bug: PlantedBug, mut report: Report, state: &kernel::State) -> Report {
    match bug {
        PlantedBug::StrikesInSuspectRounds => report.guard_result.causes = 0,
        PlantedBug::AbsentAsUnknown => {
            for (presence, facts) in report.presence.iter_mut().zip(&report.facts) {
                if facts & fact::ABSENT != 0 {
                    *presence = Presence::Unknown.code();
                }
            }
            report.guard_result = kernel::round::guard::evaluate(&report, state);
        }
        PlantedBug::ShortGrace => {
            let in_grace = |row: &&kernel::round::SeatReport| row.grace_until >= report.round;
            let grace = report.seats.iter().filter(in_grace).fold(0_u8, |bits, row| bits | 1 << row.seat.0);
            for (at, (_, member)) in state.queued().enumerate() {
                let last = if member.hot.last_pinged_by == 0 { u8::MAX } else { member.hot.last_pinged_by };
                let is_absent = report.facts[at] & fact::ABSENT != 0;
                if is_absent && member.hot.queue_state == kernel::members::QueueState::Queued && grace & last == 0 {
                    report.presence[at] = Presence::Down.code();
                }
            }
            report.guard_result = kernel::round::guard::evaluate(&report, state);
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
            report.guard_result = kernel::round::guard::evaluate(&report, state);
        }
        PlantedBug::Nothing
        | PlantedBug::NoQuorum
        | PlantedBug::SettledTwice
        | PlantedBug::LostFiles
        | PlantedBug::LevelFive
        | PlantedBug::LevelSeven
        | PlantedBug::NoAbstention
        | PlantedBug::NoRenewal
        | PlantedBug::LyingDisk
        | PlantedBug::LocalRead
        | PlantedBug::EarlyAnswer => {}
    }
    report
}
