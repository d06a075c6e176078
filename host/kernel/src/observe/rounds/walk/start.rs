//! The inputs of a walk, and the functions that read them from the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::limits::VOID_LAG_DIVISOR;
use crate::model::members::ReadingNames;
use crate::model::rounds::{OpenRound, bit};
use crate::observe::rounds::guard::is_expected;
use crate::observe::rounds::link::Path;
use crate::observe::rounds::lone::Lone;
use crate::{Digest, Ip, NodeId, Seat, Settings, State};

/// The durations of a round that a walk needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// *I*, the interval between rounds, µs.
    pub interval_us: u64,
    /// *T*, the time for an answer, µs.
    pub timeout_us: u64,
    /// Share of members that get a second ping, basis points.
    pub second_ping_bp: u64,
}

impl Timing {
    /// The durations in the settings.
    pub fn of(settings: &Settings) -> Self {
        Self {
            interval_us: settings.interval_ms.saturating_mul(1_000),
            timeout_us: settings.timeout_ms().saturating_mul(1_000),
            second_ping_bp: settings.second_ping_bp,
        }
    }

    /// All pings are due before this time, µs after the start of the walk.
    pub(super) const fn span_us(&self) -> u64 {
        self.interval_us.saturating_sub(self.timeout_us)
    }

    /// If this super is delayed by more than this time, µs, the affected pings are void.
    pub(crate) const fn void_lag_us(&self) -> u64 {
        self.timeout_us / VOID_LAG_DIVISOR
    }
}

/// The inputs of a walk. Times in µs are from one monotonic clock of the caller; its zero does not matter.
#[derive(Clone, Debug)]
pub struct WalkStart {
    /// `id#genesis`.
    pub cluster: String,
    /// The leader's message that opened the round.
    pub open: OpenRound,
    /// This super's seat.
    pub seat: Seat,
    /// The queue after the settlement of `open.base`.
    pub queue: Arc<[NodeId]>,
    /// From the active settings.
    pub timing: Timing,
    /// Random, and used for this walk only.
    pub secret: [u8; 16],
    /// Start of the walk, µs.
    pub now_us: u64,
    /// The delay in opening the round, µs; 0 unless this super is the leader.
    pub initial_lag_us: u64,
    /// The earlier lag that the report must repeat, µs
    /// ([`Availability::pending_lag_us`](crate::observe::rounds::opening::Availability::pending_lag_us)).
    pub repeated_lag_us: u64,
    /// When this super began to accept followers, ms since 1970.
    pub open_since_ms: u64,
    /// Whether this super already accepted followers before the walk started. If it stops accepting them during the
    /// round, it sends no report.
    pub was_open_at_start: bool,
    /// Whether nearly all followers were silent in the previous walk, so that this super may have been cut off
    /// ([`Availability::lost_followers`](crate::observe::rounds::opening::Availability::lost_followers)).
    pub was_cut_off: bool,
    /// Time over which its followers spread their reconnects, ms.
    pub spread_ms: u64,
    /// Data that arrived after the previous walk's partial report ([`Walk::carry`](super::Walk::carry)).
    pub carry: Carry,
    /// One for each member of the queue: see [`contacts`].
    pub contacts: Vec<Contact>,
    /// Digest of points, standings and wallets after the settlement of `open.base`: see [`holdings_digest_after`].
    pub holdings_digest: Option<Digest>,
    /// From [`State::reading_names`].
    pub reading_names: ReadingNames,
}

/// What a walk passes to the next one, such as data that arrived after its partial report.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Carry {
    /// Members that asked to return from a suspension.
    pub return_requests: BTreeSet<NodeId>,
    /// Members that answered out of turn.
    pub out_of_turn: BTreeSet<NodeId>,
    /// Handshakes refused because of load.
    pub refused: u32,
    /// Whether a ping was missed while no address family worked.
    pub had_cut: bool,
}

/// How a super reaches a member with pings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Contact {
    /// `None` for a listed member.
    pub path: Option<Path>,
    /// Whether it was up in the last trusted round in which it could be observed, and this super was among those that
    /// pinged it last. False for the only working follower, whose silence is no sign of a lost link.
    pub is_expected: bool,
    /// Its round trip in the last settled round, µs; `None` unless only this super can have measured that.
    pub last_rtt_us: Option<u32>,
}

impl Contact {
    pub(super) const fn witnessed_path(self) -> Option<Path> {
        if self.is_expected { self.path } else { None }
    }
}

/// The contacts of the super on a seat. `source` gives the address of a member's stream to that super, which can have
/// another family than the member's last hello.
pub fn contacts(state: &State, queue: &[NodeId], seat: Seat, source: impl Fn(&NodeId) -> Option<Ip>) -> Vec<Contact> {
    let has_witnesses = Lone::of(state).is_none();
    let contact = |node| {
        let member = state.members.get(node).filter(|member| !member.is_listed())?;
        let hot = &member.hot;
        Some(Contact {
            path: Some(Path::of(source(node).unwrap_or_else(|| member.profile.ip))),
            // A round may open before the round before it is settled.
            is_expected: has_witnesses && is_expected(state, member, 2) && seat.is_in(hot.last_pinged_by),
            last_rtt_us: if hot.rtt_us > 0 && hot.last_pinged_by == bit(seat) { Some(hot.rtt_us) } else { None },
        })
    };
    queue.iter().map(|node| contact(node).unwrap_or_default()).collect()
}

/// The digest of points, standings and wallets after the settlement of a round's base. `None` if a later settlement is
/// applied, or if the cluster's feature level is below 1.
pub fn holdings_digest_after(state: &State, open: &OpenRound) -> Option<Digest> {
    if state.rounds.settled == open.base { state.ledger.holdings_digest } else { None }
}
