//! How a super answers a hello, the first message of a follower that connects.
//!
//! [`State::check_hello`] decides whether the cluster admits the node. This module adds what depends on one super: its
//! load, and whether it is *open*. A super is open while it takes part in rounds; otherwise its pings would not count.
//! In [`SuperLoad::answer_hello`], the first matching line applies:
//!
//! ```text
//! the cluster does not admit the node       Refuse
//! another machine answers with this key     Refuse
//! this super has no capacity                Full
//! this super is not open                    Wait
//! the hello has data that the state lacks   Join, through the log
//! otherwise                                 Welcome, without a log entry
//! ```
//!
//! The super also tells followers when to retry. Handshakes cost processor time, and thousands at once would delay the
//! pings of the connected followers. Supers and simulations share this code.

use crate::base::limits::{BACKOFF_MS, FULL_RETRY_ROUNDS, RECONNECT_SPREAD_MS, REFUSED_WAIT_MS, SUPER_FOLLOWERS};
use crate::model::members::{AdmissionError, Hello, HelloRejection, Intent, Member, QueueState};
use crate::model::rounds::bit;
use crate::{NodeId, Seat, Standing, State};

/// Most hellos that wait until a super is open.
pub const WAITING_HELLOS: usize = 1_024;
/// How long a hello may wait at a super that has just started, µs.
const START_WAIT_US: u64 = 5_000_000;
/// Most joins in progress at one super. It refuses further hellos as `Busy`.
const MAX_JOINS: usize = 1_024;
/// CPU time that a follower's handshake costs, µs.
const HANDSHAKE_US: u64 = 400;
/// Number of rounds after which a rejected node retries, but at most `MAX_RETRY_MS`. If many nodes are excluded, the
/// wait is longer.
const RETRY_ROUNDS: u64 = 2;
const MAX_RETRY_MS: u64 = 60_000;
/// All retries together use at most 1/`RETRY_CPU_DIVISOR` of the CPU time.
const RETRY_CPU_DIVISOR: u64 = 20;
/// Shortest time over which followers reconnect, ms.
const MIN_SPREAD_MS: u64 = 1_000;
// One core can shake hands with all followers of a full super within the longest spread.
const _: () = assert!(SUPER_FOLLOWERS * HANDSHAKE_US <= RECONNECT_SPREAD_MS * 1_000);

/// How busy a super is, and how much it can do.
#[derive(Clone, Copy, Debug)]
pub struct SuperLoad {
    pub interval_ms: u64,
    /// Number of attached followers.
    pub followers: usize,
    /// Number of joins that wait for their commit.
    pub joins: usize,
    pub max_followers: usize,
    /// [`State::excluded_members`] after the last settlement.
    pub excluded_members: u64,
    /// Number of processor cores, at least 1.
    pub cores: u64,
}

/// What a super knows when a hello arrives, apart from the state and its load.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The `ip:port` of another machine that is attached with the same key and answers pings.
    pub same_key: Option<String>,
    /// Whether the key has a stream to this super, which the new one would replace.
    pub is_attached: bool,
    /// Whether the super is [open](crate::observe::rounds::opening::Availability).
    pub is_open: bool,
}

/// What a super does with a hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HelloAnswer {
    Welcome,
    /// The hello has new data, so a join must be committed before the welcome.
    Join,
    /// The hello waits until the super is open, but at most for [`hello_wait_us`].
    Wait,
    Refuse(HelloRejection),
    /// The super has no capacity for another follower, and sends this refusal. If the node
    /// [may displace](State::may_displace) a member with a [spare stream](State::has_spare_stream), that member gets
    /// the refusal instead, and the hello is answered again.
    AtCapacity(HelloRejection),
}

/// Why a super does not accept a follower, and when the follower may retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalMessage {
    pub refusal: HelloRejection,
    /// Longest pause before the follower's next attempt, ms; `None` = not reported.
    pub retry_ms: Option<u64>,
}

impl From<HelloRejection> for RefusalMessage {
    fn from(refusal: HelloRejection) -> Self {
        Self { refusal, retry_ms: None }
    }
}

impl SuperLoad {
    /// Decides about a hello, given the result of [`State::check_hello`].
    pub fn answer_hello(&self, checked: Result<bool, HelloRejection>, arrival: Arrival) -> HelloAnswer {
        let has_capacity = arrival.is_attached || self.followers + self.joins < self.max_followers;
        match (checked, arrival.same_key) {
            (Err(refusal), _) => HelloAnswer::Refuse(refusal),
            (Ok(_), Some(from)) => HelloAnswer::Refuse(HelloRejection::SameKey { from }),
            // After `Busy`, followers of every release dial the next super at once. After `Full`, they would wait for all.
            _ if !has_capacity => {
                HelloAnswer::AtCapacity(HelloRejection::Busy { retry_ms: full_retry_ms(self.interval_ms) })
            }
            _ if !arrival.is_open => HelloAnswer::Wait,
            (Ok(needs_join), None) if needs_join => HelloAnswer::Join,
            (Ok(_), None) => HelloAnswer::Welcome,
        }
    }

    /// Whether the super sheds load: see [`Hello::busy_ms`].
    pub const fn has_too_many_joins(&self) -> bool {
        self.joins >= MAX_JOINS
    }

    /// The refusal after a rejected join. The state has changed since the hello was checked, so a second check finds the
    /// reason, unless the reason has passed.
    pub fn refusal_after_join(&self, state: &State, hello: &Hello) -> HelloRejection {
        state.check_hello(hello).err().unwrap_or_else(|| self.busy(state))
    }

    /// The refusal after a join that failed for a temporary reason.
    pub fn busy(&self, state: &State) -> HelloRejection {
        HelloRejection::Busy { retry_ms: self.spread_ms(state) }
    }

    /// A refusal with the longest wait before the node retries. The wait is normally two rounds, so that the node soon
    /// notices a lifted ban or a changed setting. If many nodes are excluded, they retry less often to limit the load.
    pub fn refusal_message(&self, refusal: HelloRejection) -> RefusalMessage {
        let rounds_ms = self.interval_ms.saturating_mul(RETRY_ROUNDS).min(MAX_RETRY_MS);
        let load_ms = self.excluded_members.saturating_mul(HANDSHAKE_US * RETRY_CPU_DIVISOR / 1_000) / self.cores;
        // A follower may not know that these refusals are meant to last, and would retry every other round.
        let is_lasting =
            matches!(refusal, HelloRejection::NotAdmitted(AdmissionError::Expelled | AdmissionError::Replaced(_)));
        let retry_ms =
            if is_lasting { REFUSED_WAIT_MS } else { rounds_ms.max(load_ms).clamp(BACKOFF_MS, REFUSED_WAIT_MS) };
        RefusalMessage { refusal, retry_ms: Some(retry_ms) }
    }

    /// The time over which followers spread their reconnects after they have lost this super, ms. It is long enough
    /// that handshakes do not delay the pings of the followers that are already back.
    pub fn spread_ms(&self, state: &State) -> u64 {
        let followers = self.followers.max(state.members.queue.len()) as u64;
        (followers.saturating_mul(HANDSHAKE_US) / self.cores / 1_000).clamp(MIN_SPREAD_MS, RECONNECT_SPREAD_MS)
    }
}

impl State {
    /// Whether a node may take another member's place at the full super on this seat, because it has no other super.
    pub fn may_displace(&self, node: &NodeId, intent: Intent, seat: Seat) -> bool {
        match intent {
            Intent::First => true,
            Intent::Attach => self.serving_seats(node) & !bit(seat) == 0,
            Intent::Additional | Intent::Leave => false,
        }
    }

    /// Whether the member can do without its stream to the super on this seat. It keeps the one to its lowest seat, so
    /// two supers never displace it at the same time.
    pub fn has_spare_stream(&self, node: &NodeId, seat: Seat) -> bool {
        let seats = self.serving_seats(node);
        seat.is_in(seats) && seats.trailing_zeros() < u32::from(seat.0)
    }

    /// One bit for each seat that pinged the member in the last round; 0 if it answered none.
    fn serving_seats(&self, node: &NodeId) -> u8 {
        self.members.get(node).filter(|member| member.has_answered()).map_or(0, |member| member.hot.last_pinged_by)
    }

    /// Number of members that are refused, and so keep retrying.
    pub fn excluded_members(&self) -> u64 {
        let is_excluded =
            |m: &&Member| m.hot.standing == Standing::Banned || m.hot.queue_state == QueueState::OutOutdated;
        self.members.values().filter(is_excluded).count() as u64
    }
}

/// How long a hello waits for a super to open before it is refused as `Busy`, µs. Without this wait, a super would lose
/// its followers at each restart.
pub fn hello_wait_us(timeout_us: u64, has_just_started: bool) -> u64 {
    if has_just_started { timeout_us.max(START_WAIT_US) } else { timeout_us }
}

/// Time after which a node that was rejected for capacity retries, ms.
pub(super) fn full_retry_ms(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(FULL_RETRY_ROUNDS).min(REFUSED_WAIT_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD: SuperLoad =
        SuperLoad { interval_ms: 10_000, followers: 8, joins: 1, max_followers: 10, excluded_members: 0, cores: 2 };
    const NEW: Arrival = Arrival { same_key: None, is_attached: false, is_open: true };

    #[test]
    fn a_hello_waits_for_a_closed_super_only_if_nothing_else_refuses_it() {
        let full = SuperLoad { joins: 2, ..LOAD };
        let closed = Arrival { is_open: false, ..NEW };
        let refused = full.answer_hello(Err(HelloRejection::Retired), closed.clone());
        assert_eq!(refused, HelloAnswer::Refuse(HelloRejection::Retired));

        let busy = HelloRejection::Busy { retry_ms: 100_000 };
        assert_eq!(full.answer_hello(Ok(true), closed.clone()), HelloAnswer::AtCapacity(busy));
        assert_eq!(LOAD.answer_hello(Ok(true), closed), HelloAnswer::Wait);
        assert_eq!(LOAD.answer_hello(Ok(true), NEW), HelloAnswer::Join);
        assert_eq!(full.answer_hello(Ok(false), Arrival { is_attached: true, ..NEW }), HelloAnswer::Welcome);
    }

    #[test]
    fn a_first_stream_displaces_only_a_stream_that_is_not_its_members_lowest() {
        use crate::transcripts::world::{SimulatedRound, World, node};

        let mut world = World::create(crate::Settings::default(), &[]);
        for name in ["A", "B"] {
            world.apply(crate::Command::Join(world.join(name)));
        }
        (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        for (name, seats) in [("A", 0b110), ("B", 0b010)] {
            world.state.members.get_mut(&node(name)).unwrap().hot.last_pinged_by = seats;
        }

        let spare = |name| [0, 1, 2].map(|seat| world.state.has_spare_stream(&node(name), Seat(seat)));
        assert_eq!((spare("A"), spare("B")), ([false, false, true], [false; 3]));

        let displaces = |name, intent| world.state.may_displace(&node(name), intent, Seat(2));
        assert!(displaces("B", Intent::First) && displaces("new", Intent::Attach));
        assert!(!displaces("B", Intent::Attach) && !displaces("new", Intent::Additional));
    }

    #[test]
    fn refused_nodes_retry_less_often_if_there_are_many_or_the_refusal_lasts() {
        let retry_ms = |load: SuperLoad, refusal| load.refusal_message(refusal).retry_ms;
        assert_eq!(retry_ms(LOAD, HelloRejection::PortTaken), Some(20_000));
        assert_eq!(retry_ms(SuperLoad { excluded_members: 10_000, ..LOAD }, HelloRejection::PortTaken), Some(40_000));
        assert_eq!(retry_ms(LOAD, HelloRejection::NotAdmitted(AdmissionError::Expelled)), Some(REFUSED_WAIT_MS));
    }
}
