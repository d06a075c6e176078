//! One super's part in the rounds: it follows the leader's announcements, walks each round, and reports what it saw.
//!
//! [`Observer`] does no I/O. The program, the simulator and the kernel's tests all drive this one type. A driver passes
//! in what happens, answers questions through [`Machine`], and carries out each [`Action`]. Its loop has these steps:
//!
//! ```text
//! 1. read the clock                      note_wakeup
//! 2. pass in the waiting messages        receive_open, receive_pong, attach, handle_applied, ...
//! 3. send pings, and report ended walks  advance_walks
//! 4. open or close for followers         check_availability
//! 5. sleep until a message or deadline   due_us
//! ```
//!
//! Messages come before deadlines, so that an answer that has arrived is never late. After each call, the driver takes
//! all actions with [`Observer::next_action`].
//!
//! Not here: the pings of a single round ([`walk`](super::walk)), the leader's extra work ([`leader`](super::leader)), and
//! the answer to a hello ([`reception`](crate::rules::members::reception)).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::link::Doubts;
use super::lone::LoneWatch;
use super::opening::{Availability, Queues};
use super::walk::{Carry, Timing};
use crate::model::rounds::{OpenRound, PartialReport, SeatRow};
use crate::{NodeId, RoundId, State, Term};
use turns::Turns;
use walks::OpenWalk;

mod machine;
mod messages;
mod turns;
mod walks;

pub use machine::{Machine, RoundChecks};

/// What the driver must do.
#[derive(Clone, Debug)]
pub enum Action {
    /// Send a ping on the member's stream.
    Ping { node: NodeId, open: OpenRound, nonce: u64, next_within_ms: u64 },
    /// Sign a partial report, and send it to the leader.
    Report(Box<FinishedWalk>),
    /// This super accepts followers from now on.
    Open,
    /// Disconnect all followers, because their pings would not count here.
    Close,
    /// Answer the waiting hellos if this super is open, and otherwise refuse those that have waited too long.
    AnswerHellos,
    /// If this super leads, run the leader's steps now: the rounds have become shorter.
    WakeLeader,
}

/// The result of a walk.
#[derive(Clone, Debug)]
pub struct FinishedWalk {
    /// The super that opened the round.
    pub leader: NodeId,
    pub partial: PartialReport,
    /// Why this super doubts its own link, if it does.
    pub doubts: Doubts,
    /// Number of pings that do not count. Listed members get no pings, so their void turns are not included.
    pub void_pings: usize,
    /// Whether followers answer again after a walk in which nearly all were silent.
    pub has_reconnected: bool,
}

/// An announced round that cannot start here yet: the settlement whose queue it uses is not applied.
#[derive(Clone, Copy, Debug)]
struct AnnouncedRound {
    open: OpenRound,
    leader: NodeId,
    /// How late the leader opened it, µs. Only the leader itself knows that.
    waited_us: u64,
}

/// The rounds of one process run of a super. `C` is the type of a round's running checks. Times in µs are those of
/// [`Machine::now_us`].
#[derive(Debug)]
pub struct Observer<C> {
    node: NodeId,
    /// The timing of the active settings.
    timing: Timing,
    actions: VecDeque<Action>,

    queues: Queues,
    announced: Option<AnnouncedRound>,
    last_opened: (Term, RoundId),

    availability: Availability,
    availability_due_us: u64,
    /// When this super last began to accept followers, ms since 1970; 0 = never. Each new value starts a grace period.
    open_since_ms: u64,

    /// The current walk, and the previous one until its last pings are answered or late.
    walks: VecDeque<OpenWalk<C>>,
    /// What the last finished walk passes to the next one.
    carry: Carry,
    /// The ping orders of the last walks.
    orders: VecDeque<(RoundId, Arc<[NodeId]>)>,
    /// Members that this super has refused, and until when their absence is excused, µs.
    excused: BTreeMap<NodeId, u64>,
    /// The value of [`Machine::rejected_handshakes`] at the last report.
    rejected_handshakes: u64,
    lone_watch: LoneWatch,
    turns: Turns,

    /// How late the driver woke up the last time, µs.
    lag_us: u64,
    /// When the oldest message since the walks last advanced was read from its socket, µs.
    oldest_message_us: Option<u64>,
}

impl<C: RoundChecks> Observer<C> {
    /// Starts closed, and without a round. `rejected_handshakes` is the present value of [`Machine::rejected_handshakes`].
    pub fn new(node: NodeId, state: &State, rejected_handshakes: u64) -> Self {
        let mut observer = Self {
            node,
            timing: Timing::of(&state.settings.active),
            actions: VecDeque::new(),
            queues: Queues::default(),
            announced: None,
            last_opened: (Term(0), RoundId(0)),
            availability: Availability::default(),
            availability_due_us: 0,
            open_since_ms: 0,
            walks: VecDeque::new(),
            carry: Carry::default(),
            orders: VecDeque::new(),
            excused: BTreeMap::new(),
            rejected_handshakes,
            lone_watch: LoneWatch::default(),
            turns: Turns::default(),
            lag_us: 0,
            oldest_message_us: None,
        };
        observer.store_queue(state);
        observer
    }

    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    pub const fn timing(&self) -> Timing {
        self.timing
    }

    /// Whether this super accepts followers.
    pub const fn is_open(&self) -> bool {
        self.availability.open_since_us().is_some()
    }

    /// When this super last began to accept followers, ms since 1970; 0 if it has not since its start.
    pub const fn open_since_ms(&self) -> u64 {
        self.open_since_ms
    }

    /// When the driver must wake up, even if no message arrives, µs. The deadlines of walks are rounded up to a multiple of
    /// `step_us`, so that a busy driver can handle several pings at once.
    pub fn due_us(&self, step_us: u64) -> u64 {
        let walks = self.walks.iter().filter_map(OpenWalk::due_us).map(|due_us| due_us.next_multiple_of(step_us));
        walks.fold(self.availability_due_us, u64::min)
    }

    /// Notes by how much the driver woke up late. Followers may leave during such a delay, also between two walks.
    pub fn note_wakeup(&mut self, late_us: u64) {
        self.lag_us = late_us;
        if late_us > self.timing.void_lag_us() {
            self.availability.note_lag(late_us);
        }
    }

    /// Remembers the queue of a state, because a round that is based on it may open after the next settlement.
    pub fn store_queue(&mut self, state: &State) {
        // A super that has not joined yet has no queue.
        if state.is_created() {
            self.queues.store(state);
        }
    }

    /// Handles the leader's announcement of a round. `waited_us` is 0 unless this super is the leader.
    pub fn receive_open(
        &mut self,
        machine: &mut impl Machine<Checks = C>,
        leader: NodeId,
        open: OpenRound,
        waited_us: u64,
    ) {
        // Announcements are repeated until they arrive, so they can arrive twice, or in the wrong order.
        let position = |open: &OpenRound| (open.term, open.round);
        let is_unopened = position(&open) > self.last_opened;
        let is_latest = self.announced.is_none_or(|other| position(&open) > position(&other.open));
        if is_unopened && is_latest && machine.read(|state| open.term >= state.group.term) {
            self.announced = Some(AnnouncedRound { open, leader, waited_us });
        }

        self.open_announced(machine);
    }

    /// Handles any change of the applied state.
    pub fn handle_applied(&mut self, machine: &mut impl Machine<Checks = C>) {
        let timing = machine.read(|state| {
            self.store_queue(state);
            Timing::of(&state.settings.active)
        });
        if timing.interval_us < self.timing.interval_us {
            self.availability.apply_shorter_interval(machine.now_us());
        }
        self.timing = timing;

        self.shorten_walks(machine);
        self.open_announced(machine);
    }

    /// Handles a settlement, which shows whether the leader has used this super's report.
    pub fn handle_settlement(&mut self, machine: &impl Machine, round: RoundId) {
        self.availability.note_settlement(round, self.seat(machine).as_ref());
    }

    /// Opens or closes this super for followers, if that decision is due.
    pub fn check_availability(&mut self, machine: &impl Machine, now_us: u64) {
        if self.availability_due_us <= now_us {
            self.update_availability(machine);
        }
    }

    /// This super's seat, while it takes part in the group.
    pub fn seat(&self, machine: &impl Machine) -> Option<SeatRow> {
        if !machine.is_voter() {
            return None;
        }
        machine.read(|state| state.group.seats.iter().find(|row| row.holder.node == self.node).cloned())
    }

    /// Opens the announced round, as soon as the settlement whose queue it uses is applied.
    fn open_announced(&mut self, machine: &mut impl Machine<Checks = C>) {
        let Some(round) = self.announced else { return };
        let is_behind = machine.read(|state| {
            self.store_queue(state);
            state.rounds.settled < round.open.base
        });
        if is_behind {
            return;
        }

        // Without its queue, the round is too old to be walked.
        self.announced = None;
        let Some(queue) = self.queues.get(round.open.base).map(Arc::clone) else { return };
        self.last_opened = (round.open.term, round.open.round);

        // After a pause of this process, the announcement may be as old as the pause.
        self.availability.note_round(machine.now_us().saturating_sub(self.lag_us));
        self.update_availability(machine);

        self.end_old_walks(machine, round.open.term);
        self.start_walk(machine, round, queue);
    }

    fn update_availability(&mut self, machine: &impl Machine) {
        let now_us = machine.now_us();
        let was_open = self.is_open();
        let is_open = self.availability.update(now_us, self.timing.interval_us, self.seat(machine).as_ref());

        // A regular deadline reveals a pause of this process even while no walk runs.
        let soonest_us = now_us.saturating_add(1);
        let latest_us = now_us.saturating_add(self.timing.timeout_us / 2).max(soonest_us);
        let due_us = self.availability.due_us(self.timing.interval_us).unwrap_or(latest_us);
        self.availability_due_us = due_us.clamp(soonest_us, latest_us);

        if is_open && !was_open {
            self.begin_grace_period(machine);
            self.actions.push_back(Action::Open);
        } else if was_open && !is_open {
            // The followers lose their streams, so the open walks would report them as absent.
            self.walks.clear();
            self.actions.push_back(Action::Close);
        }
        self.actions.push_back(Action::AnswerHellos);
    }

    /// The leader begins a grace period whenever a super reports a new opening time.
    fn begin_grace_period(&mut self, machine: &impl Machine) {
        self.open_since_ms = machine.now_ms().max(self.open_since_ms + 1);
    }
}
