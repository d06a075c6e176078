//! A super: a replica of the log, the kernel's state, and the data for pings.
//!
//! Its rounds are run by the kernel's observer, as in the program. Its event loop handles received messages, then
//! deadlines, and measures its own delay.

pub(crate) use replica::Replica;

mod apply;
mod checks;
mod creation;
mod hello;
mod process;
mod replica;
mod rounds;
mod streams;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use kernel::model::rounds::{OpenRound, SeatRow, SignedPartialReport};
use kernel::observe::rounds::leader::LeaderRounds;
use kernel::observe::rounds::observer::Observer;
use kernel::rules::rounds::welcome::WelcomeContent;
use kernel::rules::time::clock::{Clock, Reading, StateTime};
use kernel::{NodeId, State, Super as Holder};
use net::keys::NodeKey;

use crate::net::{PeerMessage, address};
use crate::raft::{Config, Id, Log, Message, Payload};
use crate::world::{Event, World};
use crate::{MS, Micros, real};
use hello::PendingHello;
use streams::ForwardedRequest;

/// The name of the cluster.
pub(crate) const CLUSTER: &str = "sim";
/// Wall clock time at the start of the simulation, ms since 1970.
pub(crate) const START_MS: u64 = 1_700_000_000_000;
/// Number of entries after which a snapshot is taken.
const SNAPSHOT_ENTRIES: usize = 300;
/// Number of entries before a snapshot that stay in the log, for replicas that are slightly behind.
const KEPT_ENTRIES: u64 = 50;

/// Contents of a disk while its process is down: term, vote and log.
type Disk = (u64, Option<Id>, Log);

/// Location of the disk's contents.
#[derive(Debug)]
pub(crate) enum DiskContents {
    /// In this value, for the model.
    Model(Box<Disk>),
    /// On a simulated disk, for the real Raft.
    OnDisks,
}

/// State of a super's process.
#[derive(Debug)]
pub(crate) enum ProcessState {
    /// The process runs.
    Up(Box<Process>),
    /// The process is paused until this time.
    Paused(Box<Process>, Micros),
    /// The process is down. With `is_machine_down`, the machine is down too.
    Down { disk: DiskContents, is_machine_down: bool },
    /// The super was removed and is permanently off.
    Retired,
}

/// A super and its machine.
#[derive(Debug)]
pub(crate) struct Super {
    id: Id,
    pub(crate) node: NodeId,
    key: NodeKey,
    pub(crate) process_state: ProcessState,
    /// Number of the current process run.
    pub(crate) run_number: u32,
    pub(crate) due_us: Micros,
    /// Mean duration of a disk flush.
    pub(crate) disk_us: Micros,
    /// Offset of its wall clock, ms.
    pub(crate) clock_offset_ms: i64,
}

/// A follower's request that waits for an answer from the leader.
#[derive(Debug)]
enum PendingRequest {
    Join(PendingHello),
    Leave { from: usize, stream: u64 },
    Claim { from: usize, stream: u64, sequence: u64 },
}

impl PendingRequest {
    const fn hello(&self) -> Option<&PendingHello> {
        if let Self::Join(hello) = self { Some(hello) } else { None }
    }
}

/// The state of a running process.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) raft: Replica,
    pub(crate) state: State,
    pub(crate) applied: u64,
    /// The group as of the last applied entry.
    pub(crate) config: (u64, Config),
    /// Index of the last entry whose write to the disk has started.
    syncing: u64,
    clock: Clock,
    pub(crate) lead: Option<LeaderRounds>,
    /// Log index of the last membership entry whose supers this leader has proposed to the state. 0 = none.
    proposed_group: u64,
    /// `None` only during a call, in which the observer reads the rest of the world.
    observer: Option<Box<Observer<checks::ActiveChecks>>>,
    /// Sent reports, each with its leader. A report is stored until the leader acknowledges it or the round is settled.
    reports: VecDeque<(OpenRound, Id, SignedPartialReport)>,
    pub(crate) attached: BTreeMap<NodeId, (usize, u64)>,
    max_followers: usize,
    /// The followers that were pinged on their current stream.
    pinged: BTreeSet<NodeId>,
    /// Hellos that wait until this super is open, with the time at which they are refused.
    waiting_hellos: VecDeque<(Micros, PendingHello)>,
    /// The content of the last welcome that all attached followers got.
    welcome_content: Option<WelcomeContent>,
    pending_requests: BTreeMap<u64, PendingRequest>,
    forwarded: Vec<ForwardedRequest>,
    last_request: u64,
    /// Proposals of this leader by log index, with their term, the super that requested them and the request number.
    proposals: BTreeMap<u64, (u64, Id, u64)>,
    resend_us: Micros,
    /// End of the last pause. The messages that arrived during the pause are handled at this time, and deadlines only
    /// after them.
    drains_until_us: Micros,
    /// The supers in the applied state.
    roster: Arc<[Id]>,
}

impl Super {
    pub(crate) fn process_mut(&mut self) -> Option<&mut Process> {
        match &mut self.process_state {
            ProcessState::Up(process) | ProcessState::Paused(process, _) => Some(process),
            ProcessState::Down { .. } | ProcessState::Retired => None,
        }
    }

    pub(crate) fn process_ref(&self) -> Option<&Process> {
        match &self.process_state {
            ProcessState::Up(process) | ProcessState::Paused(process, _) => Some(process),
            ProcessState::Down { .. } | ProcessState::Retired => None,
        }
    }

    pub(crate) fn holder(&self) -> Holder {
        Holder { node: self.node, name: String::new(), address: address(self.id) }
    }
}

impl Process {
    fn seat(&self, node: NodeId) -> Option<&SeatRow> {
        self.state.group.seats.iter().find(|row| row.holder.node == node)
    }

    pub(crate) fn leads(&self) -> bool {
        self.raft.leads()
    }

    fn timeout_us(&self) -> Micros {
        self.state.settings.active.timeout_ms() * MS
    }
}

impl World {
    /// Handles a Raft message from another replica.
    pub(crate) fn receive_raft(&mut self, to: Id, from: Id, message: Message) {
        self.end_pause(to);
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(to)];
        match &mut sup.process_state {
            ProcessState::Up(process) => {
                let raft = process.raft.model_mut().expect("a message of the model");
                let is_elected = raft.receive(from, message, now_us, &mut self.random);
                if let Some(violation) = raft.violation.take() {
                    return self.oracle.report_violation(violation);
                }
                if is_elected {
                    self.became_leader(to);
                }
                self.drive(to);
            }
            ProcessState::Paused(_, until_us) => {
                let at_us = *until_us;
                self.schedule(at_us, Event::Raft { to, from, message: Box::new(message) });
            }
            ProcessState::Down { .. } | ProcessState::Retired => {}
        }
    }

    /// Handles another message from a super.
    pub(crate) fn receive_peer(&mut self, to: Id, from: Id, message: PeerMessage) {
        self.end_pause(to);
        match &self.supers[usize::from(to)].process_state {
            ProcessState::Up(_) => {}
            ProcessState::Paused(_, until_us) => {
                let at_us = *until_us;
                return self.schedule(at_us, Event::Peer { to, from, message: Box::new(message) });
            }
            ProcessState::Down { .. } | ProcessState::Retired => return,
        }
        match message {
            PeerMessage::Open(open) => {
                let leader = self.supers[usize::from(from)].node;
                self.note_wakeup(to);
                self.observe(to, |observer, machine| observer.receive_open(machine, leader, open, 0));
            }
            PeerMessage::Partial(open, signed) => {
                let process = self.supers[usize::from(to)].process_mut().expect("it runs");
                // If this replica does not know yet that it leads, the sender retries.
                if let Some(lead) = &mut process.lead {
                    // Late and duplicate reports are ignored.
                    let _ = lead.add_partial(*signed, &process.state);
                    self.send_peer(to, from, &PeerMessage::ReportReceived(open));
                }
            }
            PeerMessage::ReportReceived(open) => {
                let process = self.supers[usize::from(to)].process_mut().expect("it runs");
                process.reports.retain(|(other, ..)| *other != open);
            }
            PeerMessage::Propose(number, request) => self.handle_proposal_request(to, from, number, *request),
            PeerMessage::Answer(number, answer) => self.handle_answer(to, number, Some(*answer)),
        }
        self.drive(to);
    }

    /// Handles a finished disk write.
    pub(crate) fn handle_synced(&mut self, id: Id, run_number: u32, index: u64, term: u64) {
        let sup = &mut self.supers[usize::from(id)];
        if sup.run_number == run_number
            && let Some(process) = sup.process_mut()
        {
            // The disk continues while the process is paused. The process handles the result later.
            process.raft.model_mut().expect("a disk of the model").synced(index, term);
            if matches!(sup.process_state, ProcessState::Up(_)) {
                self.drive(id);
            }
        }
    }

    /// Does everything that is due on a super, and schedules the next timer.
    pub(crate) fn drive(&mut self, id: Id) {
        let now_us = self.now_us;
        self.end_pause(id);
        let sup = &mut self.supers[usize::from(id)];
        let ProcessState::Up(process) = &mut sup.process_state else { return };
        if now_us <= process.drains_until_us {
            return;
        }
        self.note_wakeup(id);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let random = &mut self.random;
        if process.raft.model_mut().is_some_and(|raft| raft.tick(now_us, random)) {
            self.became_leader(id);
        }
        self.apply(id);
        self.advance_checks(id);
        self.observe(id, |observer, machine| observer.advance_walks(machine, now_us));
        self.advance_leader(id);
        self.observe(id, |observer, machine| observer.check_availability(machine, now_us));
        self.resend(id);
        self.forward_requests(id);
        self.flush(id);
        self.schedule_timer(id);
    }

    /// Lets the observer know how late the event loop handles its timer.
    fn note_wakeup(&mut self, id: Id) {
        let late_us = self.now_us.saturating_sub(self.supers[usize::from(id)].due_us);
        self.process_of(id).observer().note_wakeup(late_us);
    }

    /// Sends the replica's messages, and writes new log entries to the disk.
    fn flush(&mut self, id: Id) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        let (run_number, disk_us) = (sup.run_number, sup.disk_us);
        let Some(process) = sup.process_mut() else { return };
        let Some(raft) = process.raft.model_mut() else { return };
        let out = std::mem::take(&mut raft.out);
        let last = raft.log.last();
        let sync = (last > raft.log.durable() && last != process.syncing).then_some(last);
        let term = raft.log.term(last).unwrap_or_default();
        process.syncing = last;
        for (to, message) in out {
            self.send_raft(id, to, message);
        }
        if let Some(index) = sync {
            let at_us = now_us + disk_us / 2 + self.random.below(disk_us);
            self.schedule(at_us, Event::Synced { id, run_number, index, term });
        }
    }

    fn schedule_timer(&mut self, id: Id) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        let ProcessState::Up(process) = &mut sup.process_state else { return };
        let settled = process.state.rounds.settled;
        let lead = process.lead.as_ref().and_then(|lead| lead.next_due_us(settled));
        let others_us = process.raft.due_us().min(process.observer().due_us(1));
        let checks = process.observer().checks().map(|checks| checks.due_us());
        let due_us = checks.chain(lead).fold(others_us, Micros::min).max(now_us + 1);
        if sup.due_us != due_us {
            sup.due_us = due_us;
            self.schedule(due_us, Event::Super { id, at_us: due_us });
        }
    }

    /// A super's wall clock, ms since 1970.
    fn wall_ms(&self, id: Id) -> u64 {
        self.true_ms().saturating_add_signed(self.supers[usize::from(id)].clock_offset_ms)
    }

    /// The time that a leader writes into commands.
    pub(crate) fn stamp(&mut self, id: Id) -> u64 {
        let (wall_ms, now_us) = (self.wall_ms(id), self.now_us);
        let Some(process) = self.supers[usize::from(id)].process_mut() else { return wall_ms };
        if let Some(now_ms) = process.raft.real().and_then(real::Replica::now_ms) {
            return now_ms;
        }
        process.clock.observe(StateTime::of(&process.state), now_us);
        process.clock.stamp(wall_ms, now_us).now_ms
    }

    /// Lets the leader compare the clocks of the supers that run. The real Raft does this itself.
    fn compare_clocks(&mut self, id: Id) {
        let (wall_ms, now_us) = (self.wall_ms(id), self.now_us);
        let own = &self.supers[usize::from(id)];
        let Some(process) = own.process_ref() else { return };
        let read = |node: NodeId| {
            let running = (0..).zip(&self.supers).find(|(_, sup)| sup.node == node && sup.process_ref().is_some());
            running.map_or(Reading::Missing, |(other, _)| Reading::Clock(self.wall_ms(other)))
        };
        let voters = process.state.group.seats.iter().map(|row| row.holder.node);
        let others: Vec<Reading> = voters.filter(|node| *node != own.node).map(read).collect();
        let Some(process) = self.supers[usize::from(id)].process_mut() else { return };
        if process.raft.model().is_some()
            && let Some(adjust) = process.clock.compare(&process.state, wall_ms, &others, now_us)
        {
            self.propose(id, Payload::Command(kernel::Command::AdjustTime(adjust)));
        }
    }

    /// Proposes an entry as the leader, and returns its index (0 for the real Raft).
    pub(crate) fn propose(&mut self, id: Id, payload: Payload) -> u64 {
        let now_us = self.now_us;
        let process = self.supers[usize::from(id)].process_mut().expect("a leader runs");
        assert!(process.leads(), "super {id} proposes an entry but is not the leader");
        match (process.raft.model_mut(), payload) {
            (Some(raft), payload) => raft.propose(payload, now_us),
            (None, Payload::Command(command)) => {
                let purpose = real::CommandPurpose::of(&command);
                self.submit(id, command, purpose);
                0
            }
            (None, Payload::Config(_)) => unreachable!("the real Raft changes its group itself"),
        }
    }
}
