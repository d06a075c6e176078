//! The event loop: handles the earliest event, lets the oracle check the result, and schedules new events.
//!
//! Everything runs on one tokio thread, whose paused clock jumps from one timer to the next.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use kernel::base::random::{Random, mix};
use kernel::observe::rounds::leader::MergeInput;
use tokio::time::{Instant, sleep_until};

use crate::decisions::Decision;
use crate::faults::{Fault, Plan};
use crate::follower::{Follower, WokenFollowers, data_folders};
use crate::list::Row;
use crate::members::OwnFaults;
use crate::net::{FollowerMessage, Net, PeerMessage, SuperMessage};
use crate::operator::Operator;
use crate::oracle::Oracle;
use crate::raft::{Id, Message};
use crate::real::RealRaft;
use crate::services::Services;
use crate::supers::{START_MS, Super};
use crate::{MS, Micros, Options, RunResult, Scenario};

/// A scheduled event.
#[derive(Debug)]
pub(crate) enum Event {
    /// A message between replicas arrives.
    Raft { to: Id, from: Id, message: Box<Message> },
    /// Another message between supers arrives.
    Peer { to: Id, from: Id, message: Box<PeerMessage> },
    /// A message from a follower arrives at a super.
    FollowerMessage { to: Id, from: usize, stream: u64, message: FollowerMessage },
    /// A message from a super arrives at a follower.
    SuperMessage { to: usize, from: Id, stream: u64, message: SuperMessage },
    /// A super's timer fires.
    Super { id: Id, at_us: Micros },
    /// An owner installs a follower.
    Install { at: usize },
    /// An owner's next claim or retry may be due.
    Claim { at: usize },
    /// The timer of a follower that cheats fires.
    BlindAnswer { at: usize },
    /// An owner switches a follower off until the end of its maintenance window.
    Maintenance { at: usize, until_us: Micros },
    /// Entries were written to a super's disk.
    Synced { id: Id, run_number: u32, index: u64, term: u64 },
    /// The simulated time that a leader needs to run the policies for a round has passed.
    Decided { id: Id, run_number: u32, gathered: Box<MergeInput> },
    /// A super continues after a pause.
    Wake { id: Id },
    /// A fault begins.
    Begin(Box<Fault>),
    /// A fault ends.
    End(Box<Fault>),
    /// The clocks of all supers, which were behind, are set right.
    ClocksCorrected,
    /// The operator checks the group.
    Operator,
    /// The operator changes a policy or a setting.
    Decision(Decision),
    /// Longer rounds have become active.
    Pace { interval_us: Micros },
}

#[derive(Debug)]
struct ScheduledEvent {
    at_us: Micros,
    order: u64,
    event: Event,
}

impl PartialEq for ScheduledEvent {
    fn eq(&self, other: &Self) -> bool {
        (self.at_us, self.order) == (other.at_us, other.order)
    }
}

impl Eq for ScheduledEvent {}

impl PartialOrd for ScheduledEvent {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ScheduledEvent {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at_us, self.order).cmp(&(other.at_us, other.order))
    }
}

/// A simulated cluster with its network and its planned faults.
#[derive(Debug)]
pub(crate) struct World {
    pub(crate) seed: u64,
    pub(crate) options: Options,
    /// Start of the simulated time on tokio's clock.
    pub(crate) begin: Instant,
    pub(crate) now_us: Micros,
    scheduled: BinaryHeap<Reverse<ScheduledEvent>>,
    order: u64,
    pub(crate) event_count: u64,
    digest: u64,
    pub(crate) random: Random,
    pub(crate) interval_us: Micros,
    pub(crate) net: Net,
    pub(crate) supers: Vec<Super>,
    pub(crate) followers: Vec<Follower>,
    /// The listed members. Their numbers follow those of the followers.
    pub(crate) rows: Vec<Row>,
    /// By the number of the member.
    pub(crate) own_faults: Vec<OwnFaults>,
    pub(crate) woken: Arc<WokenFollowers>,
    /// Contains the data folder of each follower.
    pub(crate) folders: tempfile::TempDir,
    /// Supers by key.
    pub(crate) by_key: BTreeMap<NodeId, Id>,
    pub(crate) plan: Plan,
    pub(crate) services: Services,
    pub(crate) operator: Operator,
    pub(crate) oracle: Oracle,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    lines: Vec<String>,
    pub(crate) real: Option<RealRaft>,
}

impl World {
    /// The initial state for a seed.
    pub(crate) fn new(seed: u64, options: Options) -> Self {
        let mut random = Random::new(mix(seed ^ 0x7069_6e67));
        let plan = Plan::draw(seed, &mut random, options);
        let mut world = Self {
            seed,
            options,
            begin: Instant::now(),
            now_us: 0,
            scheduled: BinaryHeap::new(),
            order: 0,
            event_count: 0,
            digest: mix(seed),
            random,
            interval_us: plan.interval_us,
            net: Net::default(),
            supers: Vec::new(),
            followers: Vec::new(),
            rows: Vec::new(),
            own_faults: vec![OwnFaults::NOT_STARTED; plan.followers + plan.listed],
            woken: Arc::default(),
            folders: data_folders(),
            by_key: BTreeMap::new(),
            plan,
            services: Services::default(),
            operator: Operator::default(),
            oracle: Oracle::default(),
            counts: BTreeMap::new(),
            lines: Vec::new(),
            real: (options.scenario == Scenario::Real).then(|| RealRaft::new(seed)),
        };
        world.net.real_network = world.real.as_ref().map(|real| real.network());
        world.create_cluster();
        world.create_followers();
        world.create_rows();
        world.begin_faults();
        world.schedule(crate::S, Event::Operator);
        world
    }

    /// Runs to the end, or to the first violation.
    pub(crate) async fn run(mut self) -> RunResult {
        let (end_us, woken) = (self.end_us(), Arc::clone(&self.woken));
        let mut notifications = self.real.as_mut().map(RealRaft::take_notifications);
        while self.oracle.violation.is_none() {
            let due = self.begin + Duration::from_micros(self.next_event_us().min(end_us));
            let notification = tokio::select! {
                biased;
                Some(received) = async { notifications.as_mut()?.recv().await } => Some(received),
                () = woken.notify.notified() => None,
                () = sleep_until(due) => None,
            };
            // Timers can be late by up to a millisecond. So handle due events first: they precede the received
            // notification, and the timers of followers.
            let now_us = (self.begin.elapsed().as_micros() as Micros).min(end_us);
            while self.oracle.violation.is_none() && self.next_event_us() <= now_us {
                self.step();
            }
            self.now_us = now_us;
            if now_us == end_us {
                self.check_recovery();
                if self.options.closes_payouts {
                    self.check_stored_payouts();
                }
                break;
            }
            if let Some(notification) = notification {
                self.handle_notification(notification);
                self.check_invariants();
            }
            self.run_followers();
        }
        if self.is_shipped() {
            self.report_broken_promises();
        }
        let digest = self.real.as_ref().map_or(0, |real| real.network().digest());
        self.update_digest([10, digest, 0]);
        self.into_result()
    }

    pub(crate) fn is_shipped(&self) -> bool {
        self.options.scenario == Scenario::Shipped
    }

    /// The true time, ms since 1970.
    pub(crate) const fn true_ms(&self) -> u64 {
        START_MS + self.now_us / MS
    }

    /// The end of the run.
    const fn end_us(&self) -> Micros {
        self.plan.faults_end_us + self.plan.recovery_us
    }

    /// Time of the next event.
    fn next_event_us(&self) -> Micros {
        self.scheduled.peek().map_or(Micros::MAX, |Reverse(due)| due.at_us)
    }

    /// Handles the next event.
    fn step(&mut self) {
        let Some(Reverse(ScheduledEvent { at_us, event, .. })) = self.scheduled.pop() else { return };
        self.now_us = at_us.max(self.now_us);
        self.event_count += 1;
        self.handle_event(event);
        self.check_invariants();
    }

    fn into_result(mut self) -> RunResult {
        let mut lines = std::mem::take(&mut self.lines);
        if let Some(violation) = &self.oracle.violation {
            lines.push(format!("{} violation: {violation}", self.format_time()));
        }
        RunResult {
            seed: self.seed,
            simulated_us: self.now_us,
            events: self.event_count,
            digest: self.digest,
            counts: self.counts,
            violation: self.oracle.violation,
            lines,
        }
    }

    /// Schedules an event. Events with the same time are handled in the order in which they were scheduled.
    pub(crate) fn schedule(&mut self, at_us: Micros, event: Event) {
        self.order += 1;
        self.scheduled.push(Reverse(ScheduledEvent { at_us: at_us.max(self.now_us), order: self.order, event }));
    }

    /// Increments a counter.
    pub(crate) fn count(&mut self, counter: &'static str) {
        *self.counts.entry(counter).or_default() += 1;
    }

    /// Records a line of text, if recording is enabled.
    pub(crate) fn log_event(&mut self, line: impl FnOnce(&Self) -> String) {
        if self.options.logs_events {
            let line = format!("{} {}", self.format_time(), line(self));
            self.lines.push(line);
        }
    }

    fn format_time(&self) -> String {
        format!("{:>4}.{:06}", self.now_us / crate::S, self.now_us % crate::S)
    }

    pub(crate) fn update_digest(&mut self, parts: [u64; 3]) {
        self.digest = parts.iter().fold(mix(self.digest ^ self.now_us), |digest, part| mix(digest ^ part));
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            // If a timer was rescheduled, its old event is still in the queue and is ignored here.
            Event::Super { id, at_us } => {
                if self.supers[usize::from(id)].due_us == at_us {
                    self.update_digest([1, id.into(), 0]);
                    self.drive(id);
                }
            }
            Event::Install { at } => self.install_follower(at),
            Event::Claim { at } => self.claim(at),
            Event::BlindAnswer { at } => self.answer_blindly(at),
            Event::Maintenance { at, until_us } => self.begin_maintenance(at, until_us),
            Event::Raft { to, from, message } => {
                self.update_digest([3, to.into(), from.into()]);
                self.receive_raft(to, from, *message);
            }
            Event::Peer { to, from, message } => {
                self.update_digest([4, to.into(), from.into()]);
                self.receive_peer(to, from, *message);
            }
            Event::FollowerMessage { to, from, stream, message } => {
                self.update_digest([5, to.into(), stream]);
                self.receive_from_follower(to, from, stream, message);
            }
            Event::SuperMessage { to, from, stream, message } => {
                self.update_digest([6, to as u64, stream]);
                self.receive_from_super(to, from, stream, message);
            }
            Event::Synced { id, run_number, index, term } => {
                self.update_digest([7, id.into(), index]);
                self.handle_synced(id, run_number, index, term);
            }
            Event::Decided { id, run_number, gathered } => {
                self.update_digest([8, id.into(), gathered.open.round.0]);
                self.handle_decision(id, run_number, *gathered);
            }
            Event::Wake { id } => self.drive(id),
            Event::Begin(fault) => {
                self.update_digest([9, 0, 0]);
                self.begin_fault(*fault);
            }
            Event::End(fault) => {
                self.update_digest([9, 1, 0]);
                self.end_fault(*fault);
            }
            Event::ClocksCorrected => self.correct_all_clocks(),
            Event::Operator => self.run_operator(),
            Event::Decision(decision) => self.decide(decision),
            Event::Pace { interval_us } => self.set_pace(interval_us),
        }
    }
}
