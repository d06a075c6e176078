//! An open round, its reports, and the seats of the supers that observe it.

use core::fmt;

use minicbor::{Decode, Encode};

use self::partial::rtt_us;
use super::checks::{CheckMode, CheckReport};
use super::members::readings::MISSING;
use super::members::{ReadingColumns, Reported};
use super::policies::interface::presence;
use crate::base::limits::SEATS;
use crate::{RoundId, Seat, Super, Term};

mod bits;
pub mod blame;
pub mod exceptions;
pub mod facts;
pub mod partial;
pub mod pay;

/// Bits of the facts column.
pub mod fact {
    /// The member had no stream to any super when its pings were due.
    pub const ABSENT: u16 = 1;
    /// No valid answer to a ping within its window.
    pub const MISSED: u16 = 2;
    /// An answer to a missed ping, after its window.
    pub const LATE: u16 = 4;
    /// An answer to a ping of an earlier round, or an answer that is repeated within its turn.
    pub const STALE_NONCE: u16 = 8;
    /// An answer to no ping, or one that is repeated after its turn.
    pub const OUT_OF_TURN: u16 = 16;
    /// A message that cannot be decoded, or that contains an invalid address.
    pub const MALFORMED: u16 = 32;
    /// The member sent too many unsolicited messages, so its stream was closed.
    pub const FLOOD: u16 = 64;
    /// The member was silent, and so were most others that were pinged at the same time. The super may have been cut
    /// off from the network. Policies do not see this fact.
    pub const UNCONFIRMED: u16 = 128;
    /// Its service failed a check that counts, and it has answered or is listed. Policies see this fact only if the member is
    /// down.
    pub const FAILED_CHECK: u16 = 256;
    /// The service failed, but the failure is excused by a [common cause](crate::observe::checks::common_cause). Policies do not
    /// see this fact.
    pub const COMMON_CAUSE: u16 = 512;
    /// The member answered no super, and one had refused it for a limit or for load. Policies do not see this fact.
    pub const REJECTED: u16 = 1024;
    /// It is a [listed member](crate::rules::members::list), so only its check counts. That is no observation, and has no name.
    /// Policies read it from an extra column.
    pub const LISTED: u16 = 2048;
    /// Only in partial reports: the member was silent, and the super doubts its [link](crate::observe::rounds::link) to it, although it
    /// reached others. The merge makes an excuse of it.
    pub const LINK_DOUBTED: u16 = 4096;

    /// Names of the bits, in order.
    pub const NAMES: [&str; 11] = [
        "absent",
        "missed",
        "late",
        "stale_nonce",
        "out_of_turn",
        "malformed",
        "flood",
        "unconfirmed",
        "failed_check",
        "common_cause",
        "rejected",
    ];
}

/// Causes that make a round suspect, as bits, because several may apply.
pub mod cause {
    /// Too many members that were up in the last trusted round are down.
    pub const MISSING: u8 = 1;
    /// At least half of the supers that reported were delayed by more than the limit.
    pub const LAG: u8 = 2;
    /// The leader has changed since the previous settlement.
    pub const LEADER: u8 = 4;
    /// Too many members answered one super and missed a ping of another.
    pub const DISAGREEMENT: u8 = 8;
    /// A super may have been cut off: a member that was up fell silent, and so did most others.
    pub const CUT_OFF: u8 = 16;
    /// A super's checks may be wrong: a member failed only at supers at which most members that were up failed too.
    /// Only below feature level 7.
    pub const CHECKS: u8 = 32;

    /// Names of the bits, in order.
    pub const NAMES: [&str; 6] = ["many_missing", "lag", "leader_change", "disagreement", "cut_off", "checks"];
}

pub use bits::Bits;
pub use blame::{Excuse, ExcuseKind, Excuses};
pub use exceptions::Exception;
pub use facts::{Condition, ConditionCounts, Observation, RoundFacts};
pub use partial::{PartialReport, SignedPartialReport};
pub use pay::{LargeDeductions, PayFlow};

/// The bit of a seat in a bitmap; 0 for invalid seats.
pub(crate) const fn bit(seat: Seat) -> u8 {
    if seat.0 < SEATS { 1 << seat.0 } else { 0 }
}

/// Whether a member was up in a round. Unknown must never be treated as down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(index_only)]
pub enum Presence {
    /// No valid answer, although a super had a fair chance to observe the member; or an enforced check failed.
    #[n(0)]
    Down,
    /// The member answered a ping, and passed its check if checks are enforced.
    #[n(1)]
    Up,
    /// The member did not serve, and has an [excuse](crate::observe::rounds::blame).
    #[default]
    #[n(2)]
    Unknown,
}

impl Presence {
    /// The code in the column `presence` that policies receive.
    pub const fn code(self) -> u8 {
        match self {
            Self::Down => presence::DOWN,
            Self::Up => presence::UP,
            Self::Unknown => presence::UNKNOWN,
        }
    }

    /// The value of a code; anything but 0 and 1 is unknown.
    pub const fn from_code(code: u8) -> Self {
        match code {
            presence::DOWN => Self::Down,
            presence::UP => Self::Up,
            _ => Self::Unknown,
        }
    }

    /// The name in logs and the API; `None` for unknown, which the API shows as null.
    pub const fn name(self) -> Option<&'static str> {
        match self {
            Self::Down => Some("down"),
            Self::Up => Some("up"),
            Self::Unknown => None,
        }
    }
}

impl fmt::Display for Presence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().unwrap_or("unknown"))
    }
}

/// The leader's message that a round begins. The leader sends it to every super, including itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenRound {
    #[n(0)]
    pub round: RoundId,
    /// The leader's term.
    #[n(1)]
    pub term: Term,
    /// The last settled round when this round opened. The walk covers the queue after that settlement.
    #[n(2)]
    pub base: RoundId,
}

/// A value for one member, identified by its position in the queue.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Indexed<T> {
    /// Position in the queue, from 0.
    #[n(0)]
    pub index: u32,
    /// The value for this member.
    #[n(1)]
    pub value: T,
}

impl Seat {
    /// Whether the seat is in a set that has one bit for each seat.
    pub fn is_in(self, seats: u8) -> bool {
        seats.checked_shr(self.0.into()).is_some_and(|bits| bits & 1 == 1)
    }
}

/// The state of a seat between rounds.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SeatRow {
    /// The seat's number.
    #[n(0)]
    pub seat: Seat,
    /// The super that has this seat.
    #[n(1)]
    pub holder: Super,
    /// Whether the super's partial report of the last settled round arrived in time.
    #[n(2)]
    pub reported: bool,
    /// When the super began to accept followers, ms since 1970, from its last partial report; 0 before the first.
    #[n(3)]
    pub open_since_ms: u64,
    /// Last round of its grace period.
    #[n(4)]
    pub grace_until: RoundId,
    /// Limits the grace periods that load causes. Rises by 1 in each round in which the super refuses connections or is
    /// still in the grace period after that, and falls by 1 in every other round.
    #[n(5)]
    pub load_rounds: u32,
    /// The super takes part in rounds whose [`OpenRound::base`] is this round or a later one.
    #[n(6)]
    #[cbor(default)]
    pub first_base: RoundId,
}

impl SeatRow {
    /// The seat of a super that has not reported yet.
    pub(crate) const fn new(seat: Seat, holder: Super, first_base: RoundId) -> Self {
        Self { seat, holder, reported: false, open_since_ms: 0, grace_until: RoundId(0), load_rounds: 0, first_base }
    }
}

impl SeatRow {
    /// Whether the leader accepts and awaits a partial report of this round from the super. That is so if the super was
    /// promoted before the round's base was settled. A later promotion does not change the seats of an open round, so
    /// an audit that repeats the merge uses the same seats.
    pub fn takes_part(&self, open: &OpenRound) -> bool {
        self.first_base <= open.base
    }
}

/// The guard's result, with the numbers on which it is based.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct GuardResult {
    /// [`cause`] bits; 0 = trusted.
    #[n(0)]
    pub causes: u8,
    /// Members that were up in the last trusted round, are still in the queue, and are missing.
    #[n(1)]
    pub missing: u32,
    /// Members that were up in the last trusted round and are still in the queue.
    #[n(2)]
    pub trusted_up: u32,
    /// Partial reports that arrived.
    #[n(3)]
    pub partials: u32,
    /// Partial reports whose lag is above half the time for an answer
    /// ([`SUSPECT_LAG_DIVISOR`](crate::base::limits::SUSPECT_LAG_DIVISOR)).
    #[n(4)]
    pub lagging: u32,
    /// Members that were pinged by two or more supers.
    #[n(5)]
    pub pinged_twice: u32,
    /// Members of `pinged_twice` that answered one super and missed a ping of another.
    #[n(6)]
    pub disputed: u32,
    /// Term of the previous settlement.
    #[n(7)]
    pub term_before: Term,
}

impl GuardResult {
    /// Whether the round is suspect.
    pub const fn is_suspect(&self) -> bool {
        self.causes != 0
    }
}

/// The contribution of one seat to a report.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SeatReport {
    /// The seat's number.
    #[n(0)]
    pub seat: Seat,
    /// Whether the super's partial report arrived in time.
    #[n(1)]
    pub reported: bool,
    /// The worst delay of the super, ms; 0 without a partial report.
    #[n(2)]
    pub lag_ms: u64,
    /// When the super began to accept followers, ms since 1970; the previous value without a partial report.
    #[n(3)]
    pub open_since_ms: u64,
    /// Handshakes that the super refused because of load.
    #[n(4)]
    pub refused: u32,
    /// Last round of its grace period.
    #[n(5)]
    pub grace_until: RoundId,
    /// See [`SeatRow::load_rounds`].
    #[n(6)]
    pub load_rounds: u32,
    /// The super's round trip to each member, as an [`rtt_code`](partial::rtt_code); 0 = none. Empty without a partial report.
    #[n(7)]
    pub rtt: Vec<u16>,
}

impl SeatReport {
    /// The report of a simulated super in the first seat, which has always been open and on time.
    pub const fn flawless(rtt: Vec<u16>) -> Self {
        Self {
            seat: Seat(0),
            reported: true,
            lag_ms: 0,
            open_since_ms: 1,
            refused: 0,
            grace_until: RoundId(0),
            load_rounds: 0,
            rtt,
        }
    }
}

/// The merged report of all supers, from which the policies' inputs are built. Columns are in the order of the queue
/// after the previous settlement.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Report {
    #[n(0)]
    pub round: RoundId,
    /// The leader's term in which the round was observed.
    #[n(1)]
    pub term: Term,
    /// [`Presence`] codes.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub presence: Vec<u8>,
    /// Fact bits, combined with OR over all supers.
    #[n(3)]
    pub facts: Vec<u16>,
    /// For each member, one bit for each seat that has a valid result, answered or missed.
    #[cbor(n(4), with = "minicbor::bytes")]
    pub pinged: Vec<u8>,
    /// For each member, one bit for each seat whose pings it answered.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub answered: Vec<u8>,
    /// For each member, `data` from its last pong, as reported by the lowest seat that got an answer.
    #[n(6)]
    pub data: Vec<u64>,
    /// The `address` from the last pong of each member whose stored address differs.
    #[n(7)]
    pub addresses: Vec<Indexed<String>>,
    /// Members that asked to return from a suspension.
    #[n(8)]
    pub return_requests: Bits,
    /// The seats that take part in the round, and those of removed supers whose followers may still be reconnecting.
    #[n(9)]
    pub seats: Vec<SeatReport>,
    #[n(10)]
    pub guard_result: GuardResult,
    /// `None` while checks are off.
    #[n(11)]
    pub checks: Option<Box<CheckReport>>,
    /// `None` if no member has one, and below feature level 7.
    #[n(12)]
    pub excuses: Option<Excuses>,
    /// One column for each name of `readings.names`. A member's values are from the same pong as its `data`.
    #[n(13)]
    pub readings: ReadingColumns,
}

impl Report {
    /// Number of members.
    pub fn len(&self) -> usize {
        self.presence.len()
    }

    /// Whether the queue was empty.
    pub fn is_empty(&self) -> bool {
        self.presence.is_empty()
    }

    /// Whether all columns have this length. Columns of a decoded report may differ in length.
    pub fn is_well_formed(&self, len: usize) -> bool {
        self.presence.len() == len
            && self.facts.len() == len
            && self.pinged.len() == len
            && self.answered.len() == len
            && self.data.len() == len
            && self.readings.is_well_formed(len)
            && self.return_requests.is_well_formed(len)
            && self.seats.iter().all(|seat| seat.rtt.is_empty() || seat.rtt.len() == len)
            && self.checks.as_ref().is_none_or(|checks| checks.is_well_formed(len))
            && self.excuses.as_ref().is_none_or(|excuses| excuses.is_well_formed(len))
    }

    /// Whether the member at a position has a [`fact`].
    pub fn has_fact(&self, at: usize, fact: u16) -> bool {
        self.facts.get(at).is_some_and(|facts| facts & fact != 0)
    }

    /// The checks, if they decide the presence of members.
    pub fn enforced_checks(&self) -> Option<&CheckReport> {
        self.checks.as_deref().filter(|checks| checks.mode == CheckMode::Enforce)
    }

    /// Presence of the member at a position.
    pub fn presence(&self, at: usize) -> Presence {
        let Some(code) = self.presence.get(at) else { return Presence::Unknown };
        Presence::from_code(*code)
    }

    /// Whether policies get the observations of the member at a position. In a suspect round, it must be up.
    pub fn is_visible(&self, at: usize) -> bool {
        !self.guard_result.is_suspect() || self.presence(at) == Presence::Up
    }

    /// The value that policies get for a member in a column of readings.
    pub(crate) fn visible_reading(&self, column: &[i64], at: usize) -> i64 {
        column.get(at).copied().filter(|_| self.is_visible(at)).unwrap_or(MISSING)
    }

    /// The `data` and the readings of the member at a position; `None` if the merge has used no pong.
    pub fn reported(&self, at: usize) -> Option<Reported> {
        // A member that misses its second ping has a round trip, but its pong does not count.
        if *self.answered.get(at)? == 0 || self.rtt_us(at) == 0 {
            return None;
        }
        Some(Reported { data: *self.data.get(at)?, readings: self.readings.of_member(at) })
    }

    /// The lowest round trip that any super measured for the member at a position, µs; 0 = none.
    pub fn rtt_us(&self, at: usize) -> u32 {
        let codes = self.seats.iter().filter_map(|seat| seat.rtt.get(at).copied()).filter(|code| *code != 0);
        codes.min().map(rtt_us).unwrap_or_default()
    }
}

/// The last change to shorter rounds, while followers may still wait as they did before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Shortening {
    /// The first round with the shorter interval.
    #[n(0)]
    pub(crate) first_round: RoundId,
    /// The interval before that round, ms.
    #[n(1)]
    pub(crate) old_interval_ms: u64,
    /// How long the old waits can last after the last settlement, ms; above 0. This is no date, because the cluster's time
    /// can jump, and no round, because the interval can change again.
    #[n(2)]
    pub(crate) left_ms: u64,
}
