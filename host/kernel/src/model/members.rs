//! The stored data of each member.
//!
//! A member's row survives disconnecting, rejoining and bans. It is forgotten when the member has been out of the queue
//! for `forget_days`. See `protocol.md#joining`.

use minicbor::{Decode, Encode};

use super::points::Receipts;
use super::rounds::Presence;
use super::standing::{BanTerms, LastBan};
use crate::base::marks::Marked;
use crate::{
    Amount, Claimed, Digest, Feature, FeatureLevel, Ip, MemberNumber, NodeId, Points, ProtocolVersion, Rejection,
    RoundId, Standing,
};

mod absence;
pub mod admission;
pub mod facts;
mod hello;
pub mod labels;
pub mod list;
pub mod maintenance;
pub mod outages;
pub mod owner;
mod profile;
pub mod readings;
pub mod reliability;
pub mod service;
pub mod warning;

pub use absence::Absence;
pub use admission::{AdmissionError, AdmissionMode, FormerMember, Invitation, KeyStatus, Terms};
pub use facts::{LastSeen, RecordedFacts, TimeAway};
pub use hello::{Hello, HelloRejection, Intent};
pub use labels::{LabelError, LabelFilter, LabelTable, Labels};
pub use list::locator::Locator;
pub use list::{ListChange, ListEntry, ListRow, ListSync, SyncSummary};
pub use maintenance::{MaintenanceError, OperatorWindow, Window, WindowChoice, WindowEnd, WindowRequest};
pub use outages::{Outage, OutageCause, OutageKind, OutageRow, Outages};
pub use owner::key::{KeyError, OwnerKey, PastOwner};
pub use owner::objection::{Contested, Objection, ObjectionAnswer, ObjectionError};
pub use owner::{OwnerAction, OwnerChange, OwnerData, OwnerRequest, RequestSequence, Retirement};
pub use profile::SharedProfile;
pub use readings::columns::{ReadingColumn, ReadingColumns};
pub use readings::names::{NamesError, ReadingNames};
pub use readings::{ReadingError, Readings, Reported};
pub use reliability::forecast::{FailureRate, Prior};
pub use reliability::past::Past;
pub use reliability::{Calendar, PastBlock, Tally, Uptime};
pub use service::ServiceData;
pub use warning::{CertificateWarning, Warning, WarningCause};

/// Whether a member is in the queue, and how that changes at the next settlement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(index_only)]
pub enum QueueState {
    /// Out of the queue: the member left, was banned, or was removed by a restore.
    #[default]
    #[n(0)]
    Out,
    /// In the queue from the next settlement.
    #[n(1)]
    Entering,
    #[n(2)]
    Queued,
    /// In the queue until the next settlement, because the member said goodbye.
    #[n(3)]
    Leaving,
    /// In the queue until the next settlement, because the member's protocol version is not accepted.
    #[n(4)]
    Outdated,
    /// Out of the queue because its version is not accepted.
    #[n(5)]
    OutOutdated,
}

impl QueueState {
    /// Whether policies and pings include the member: it was in the queue after the last settlement.
    pub const fn is_queued(self) -> bool {
        matches!(self, Self::Queued | Self::Leaving | Self::Outdated)
    }

    /// Whether the member is neither in the queue nor entering it.
    pub const fn is_out(self) -> bool {
        matches!(self, Self::Out | Self::OutOutdated)
    }
}

/// The part of a member that does not change in every round.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Profile {
    /// Assigned at its first join.
    #[n(0)]
    pub number: MemberNumber,
    /// Display name; may be empty.
    #[n(1)]
    pub name: String,
    /// Protocol version of its last hello.
    #[n(2)]
    pub version: ProtocolVersion,
    /// Software version of its last hello.
    #[n(3)]
    pub software: String,
    /// Source address of its last hello.
    #[n(4)]
    pub ip: Ip,
    /// Declared port of its last hello.
    #[n(5)]
    pub port: u16,
    /// The `address` of its last pong.
    #[n(6)]
    pub address: Option<String>,
    /// Its own REST address, as it reports it.
    #[n(7)]
    pub rest: Option<String>,
    /// The round that was settled last when it first joined.
    #[n(8)]
    pub joined: RoundId,
    /// When it first joined, ms since 1970.
    #[n(9)]
    pub joined_ms: u64,
    /// A number that an operator assigns, as an input for policies; 0 by default.
    #[n(10)]
    pub class: u32,
    /// Index of its network group.
    #[n(11)]
    pub network_group: u32,
    /// Times of its recent goodbyes, ms since 1970. Those of the last 24 h count towards the limit.
    #[n(12)]
    pub goodbyes: Vec<u64>,
    /// The reason for its standing; empty = none.
    #[n(13)]
    pub reason: String,
    /// The policy that set its standing; on probation, the policy that banned it. `None` if an operator or the host
    /// decided.
    #[n(14)]
    pub decided_by: Option<Digest>,
    #[n(15)]
    pub claim: Option<Box<LastClaim>>,
    /// Counter for the limit of hellos per round: the last settled round at its last hello, and the number of hellos
    /// committed since that settlement.
    #[n(16)]
    #[cbor(default)]
    pub hellos: (RoundId, u32),
    /// Maintenance, retirement and objection; `None` until the owner's first request.
    #[n(17)]
    pub owner: Option<Box<OwnerData>>,
    /// The last settled round when it last came back before its goodbye took effect. The goodbye still excuses the
    /// rounds that were open at that time. Always `None` below feature level 5.
    #[n(18)]
    pub returned_at: Option<RoundId>,
    /// `None` if it has declared no service and no endpoint is approved, as always below feature level 5.
    #[n(19)]
    pub service: Option<Box<ServiceData>>,
    /// Set if it answered in its last round, and was not up because of its check: the first round of that series.
    #[n(20)]
    pub without_service_since: Option<RoundId>,
    /// Set if it is a [listed member](crate::rules::members::list). Its `ip` is then a placeholder.
    #[n(21)]
    pub list_entry: Option<Box<ListEntry>>,
    /// The labels that operators have set; `None` if there are none.
    #[n(22)]
    pub labels: Option<Labels>,
    /// `None` if it joined below feature level 8, until its first outage.
    #[n(23)]
    pub outages: Option<Box<Outages>>,
    /// When it was last suspended, banned, dropped or taken out of the pool, or when that ended, ms since 1970. Only people
    /// read this. `None` until the first such change at feature level 8.
    #[n(24)]
    pub restriction_changed_ms: Option<u64>,
    /// The maintenance that operators have declared; `None` if there is none.
    #[n(25)]
    pub operator_windows: Option<Vec<OperatorWindow>>,
    /// `None` until it returns from a policy's ban at feature level 14, and after an operator has lifted a standing.
    #[n(26)]
    pub last_ban: Option<LastBan>,
    /// `None` unless it is banned, and new settings have changed the rounds of that ban.
    #[n(27)]
    pub ban_terms: Option<BanTerms>,
}

/// The last claim of a node. Its answer is stored, so that a retry gets the same one.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LastClaim {
    /// Its sequence number.
    #[n(0)]
    pub sequence: u64,
    /// Its digest, which identifies a retry.
    #[n(1)]
    pub digest: Digest,
    #[n(2)]
    pub answer: ClaimAnswer,
    /// The last settled round when it was answered.
    #[n(3)]
    #[cbor(default)]
    pub round: RoundId,
    /// Number of claims of this key that were answered since that settlement, including this one.
    #[n(4)]
    #[cbor(default)]
    pub since_round: u32,
    /// When the claim expires, ms since 1970. Until then it can be retried. From feature level 2 on, this is the latest
    /// expiry of all claims of the member.
    #[n(5)]
    #[cbor(default)]
    pub expires_ms: u64,
    /// The requested amount and the wallet; `None` in rows that are older than feature level 1.
    #[n(6)]
    pub request: Option<(Amount, NodeId)>,
    /// The digests and answers of the latest claims.
    #[n(7)]
    pub receipts: Option<Receipts<(Digest, ClaimAnswer)>>,
    /// The points of all claims of the member. `None` until its first claim or payout at feature level 6.
    #[n(8)]
    pub total: Option<Points>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ClaimAnswer {
    /// The points were paid to the wallet.
    #[n(0)]
    Paid(#[n(0)] Claimed),
    /// Refused: the claim was for more than the node had earned.
    #[n(1)]
    Refused(#[n(0)] Rejection),
}

/// The part of a member that changes each round.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Hot {
    /// Whether it is in the queue.
    #[n(0)]
    pub queue_state: QueueState,
    #[n(1)]
    pub standing: Standing,
    /// Its strikes, as the ban policy counts them.
    #[n(2)]
    pub strikes: u16,
    /// Last round of a ban, or of a suspension whose length the policy gave; 0 = none.
    #[n(3)]
    pub until: RoundId,
    /// Trusted rounds until its probation can end.
    #[n(4)]
    pub probation_left: u32,
    /// Number of settled rounds in which it was in the queue.
    #[n(5)]
    pub age: u32,
    /// Balance of its `earned` account.
    #[n(6)]
    pub earned: Points,
    /// The sum of [`Member::claimed`] and [`Member::paid_out`].
    #[n(7)]
    pub claimed: Points,
    /// Total penalties that it has paid.
    #[n(8)]
    pub penalties: Points,
    /// Its presence in the last settled round.
    #[n(9)]
    pub presence: Presence,
    /// Whether it was up in the last trusted round in which it could be observed.
    #[n(10)]
    pub trusted_up: bool,
    /// The last round in which it was up; 0 = none.
    #[n(11)]
    pub last_up: RoundId,
    /// The supers that pinged it in the latest round in which any did, one bit per seat. 0 = no super has pinged it
    /// since it entered the queue, or all of them were removed.
    #[n(12)]
    pub last_pinged_by: u8,
    /// The round in which a policy last suspended or banned it; 0 = never, or an operator has lifted the exclusion.
    #[n(13)]
    pub excluded_at: RoundId,
    /// The last settled round when it left the queue.
    #[n(14)]
    pub left_at: RoundId,
    /// Whether an operator changed its standing since the last settlement. The next settlement then does not judge it,
    /// because the ban policy may have decided before the change.
    #[n(15)]
    pub is_overridden: bool,
    /// Its lowest round trip in the last settled round, µs; 0 = none.
    #[n(16)]
    pub rtt_us: u32,
    /// The `data` of its last pong.
    #[n(17)]
    pub data: u64,
    /// The policy that asked to suspend or ban it, when a guardrail held that request.
    #[n(18)]
    pub held_by: Option<Digest>,
    /// The last round in which a guardrail held the request of that policy; 0 = none.
    #[n(19)]
    pub held_at: RoundId,
    #[n(20)]
    #[cbor(default)]
    pub absence: Absence,
    /// A ban that the policy requested and a guardrail postponed. Stored only if the policy has cleared its memory of
    /// the member: it then cannot request the ban again, so the cluster must remember it.
    #[n(21)]
    pub pending_ban: Option<PendingBan>,
    /// Its rounds in the current hour; `None` until one has counted for its uptime.
    #[n(22)]
    pub tally: Option<Tally>,
    /// Whether no super has pinged it since an outage of the supers. See [`goodbye`](crate::rules::members::goodbye).
    #[cbor(n(23), default, skip_if = "core::ops::Not::not")]
    pub is_unseen_since_outage: bool,
    /// `None` until its first round at feature level 7.
    #[n(24)]
    pub last_seen: Option<LastSeen>,
    /// The supers at which its service passed in the latest round in which it did, one bit per seat. 0 = it has not
    /// passed at feature level 7, or all of them were removed.
    #[cbor(n(25), default, skip_if = "is_zero")]
    pub passed_by: u8,
    /// Whether its suspension is a policy's [ban](crate::rules::standing::ban), which lasts through the round `until`.
    #[cbor(n(26), default, skip_if = "core::ops::Not::not")]
    pub serves_ban: bool,
    #[cbor(n(27), default, skip_if = "TimeAway::is_none")]
    pub away: TimeAway,
    /// Whether its suspension or ban waits for an operator. See [`hold`](crate::rules::standing::hold).
    #[cbor(n(28), default, skip_if = "core::ops::Not::not")]
    pub is_held: bool,
    /// Whether its last exclusion only continues an earlier one, which no longer uses the guardrails' limit.
    #[cbor(n(29), default, skip_if = "core::ops::Not::not")]
    pub continues_exclusion: bool,
    /// Total points that reward policies have taken from it, from feature level 16 on.
    #[cbor(n(30), default, skip_if = "has_no_points")]
    pub deductions: Points,
}

const fn has_no_points(points: &Points) -> bool {
    points.0 == 0
}

const fn is_zero(seats: &u8) -> bool {
    *seats == 0
}

/// A postponed ban. See [`Hot::pending_ban`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PendingBan {
    /// Its length in rounds, as requested by the policy.
    #[n(0)]
    pub rounds: u32,
    /// The policy's reason code.
    #[n(1)]
    pub reason: u16,
}

impl Profile {
    /// Moves all later times back to this one, and returns whether there were any.
    pub(crate) fn rewind(&mut self, to_ms: u64) -> bool {
        let objection = self.owner.as_mut().and_then(|owner| owner.objection.as_mut());
        let answered_ms = objection.and_then(|objection| objection.answer.as_mut()).map(|it| &mut it.time_ms);
        let returned_ms = self.last_ban.as_mut().map(|ban| &mut ban.end_ms);
        let times = self.goodbyes.iter_mut().chain(answered_ms).chain(&mut self.restriction_changed_ms);

        let mut has_changed = self.outages.as_mut().is_some_and(|outages| outages.rewind(to_ms));
        for time_ms in times.chain(returned_ms).chain([&mut self.joined_ms]) {
            has_changed |= *time_ms > to_ms;
            *time_ms = to_ms.min(*time_ms);
        }
        has_changed
    }
}

/// A node that the supers watch, pay and ban: a follower or a listed node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Changes only with some events, such as a join, a claim or a new standing.
    pub profile: SharedProfile,
    /// Changes each round.
    pub hot: Marked<Hot>,
}

impl Member {
    /// A new member, out of the queue.
    pub fn new(profile: Profile) -> Self {
        Self { profile: profile.into(), hot: Marked::default() }
    }

    /// Whether it answered a ping in the last settled round. An enforced check can still make it down or unknown.
    pub fn has_answered(&self) -> bool {
        self.hot.queue_state.is_queued()
            && (self.hot.presence == Presence::Up || self.profile.without_service_since.is_some())
    }

    /// Whether it answered in its last round in the queue, and an enforced check kept it from being up.
    pub fn lacks_service(&self) -> bool {
        self.profile.without_service_since.is_some()
    }

    /// Sets [`Profile::restriction_changed_ms`]. A dropped member keeps the time at which it was dropped.
    pub(crate) fn note_restriction_change(&mut self, level: FeatureLevel, now_ms: u64) {
        if level.has(Feature::RestrictionTimes) && !self.is_dropped() {
            self.profile.restriction_changed_ms = self.profile.restriction_changed_ms.max(Some(now_ms));
        }
    }

    /// Whether the member said goodbye and came back after the settlement of `base`, or later. A round that opened with
    /// this base may have pinged the member in between.
    pub(crate) fn has_returned_since(&self, base: RoundId) -> bool {
        self.profile.returned_at().is_some_and(|returned_at| returned_at >= base)
    }

    /// Whether a goodbye excuses the member's presence in the round after `settled`.
    pub(crate) fn is_excused_by_goodbye(&self, settled: RoundId) -> bool {
        let base = match self.hot.presence {
            Presence::Up => return false,
            // The round may have opened before the last settlement.
            Presence::Unknown => RoundId(settled.0.saturating_sub(1)),
            // The goodbye and the return were committed after the leader merged the reports.
            Presence::Down => settled,
        };
        self.hot.queue_state == QueueState::Leaving || self.has_returned_since(base)
    }

    /// Whether the member's follower asks to end its suspension, in the round after `settled`.
    pub(crate) fn asks_to_return(&self, settled: RoundId, presence: Presence) -> bool {
        self.hot.standing == Standing::Suspended && self.hot.until <= settled && presence == Presence::Up
    }
}

/// The network group of an address: its /24 (IPv4) or /64 (IPv6).
pub fn network(ip: &Ip) -> Ip {
    match ip {
        Ip::V4([a, b, c, _]) => Ip::V4([*a, *b, *c, 0]),
        Ip::V6(bytes) => {
            let mut net = [0; 16];
            for (to, from) in net.iter_mut().zip(bytes.iter().take(8)) {
                *to = *from;
            }
            Ip::V6(net)
        }
    }
}

/// Whether a text consists of printable ASCII characters, at most `longest` of them.
pub fn is_printable(text: &str, longest: usize) -> bool {
    text.len() <= longest && text.bytes().all(|b| (0x20..0x7f).contains(&b))
}

/// A network group: a /24 or /64 from which members come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkGroup {
    /// Its index, stable while it has members.
    pub index: u32,
    /// Its members, in the queue or not.
    pub members: u32,
}
