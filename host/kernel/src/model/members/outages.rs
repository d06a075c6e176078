//! A member's open outage, and the row of one that has ended.

use minicbor::{Decode, Encode};

use crate::model::checks::Verdict;
use crate::{LogIndex, MemberNumber, NodeId, RoundId};

/// An outage is confirmed by this many failed rounds, because a single one is often a lost packet.
pub(crate) const CONFIRMING_ROUNDS: u8 = 2;

/// How an outage counts, from the mildest to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum OutageKind {
    #[n(0)]
    Maintenance,
    /// In each of its rounds, the supers may have been the cause.
    #[n(1)]
    Doubtful,
    #[n(2)]
    Down,
}

/// What failed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum OutageCause {
    /// The component rejected the reply.
    #[n(0)]
    FailedCheck {
        /// The reason with its value. It is stored, because an outage can outlive the component.
        #[n(0)]
        text: String,
        /// The code of the reason, if its value is a time, which differs from member to member.
        #[n(1)]
        timed_reason: Option<u16>,
    },
    #[n(1)]
    NoAnswer,
    #[n(2)]
    NoConnection,
    /// The follower said goodbye.
    #[n(3)]
    Stopped,
    /// The member served until it was banned.
    #[n(4)]
    Banned,
    /// The cluster does not accept its protocol version.
    #[n(5)]
    Outdated,
    /// The host ended the check. Its wording is not stored, because all releases must reach the same state.
    #[n(6)]
    FailedExchange {
        #[n(0)]
        reason: u16,
        #[n(1)]
        value: i64,
    },
}

impl OutageCause {
    /// Why the check failed; `None` for other causes.
    pub fn check_text(&self) -> Option<String> {
        match *self {
            Self::FailedCheck { ref text, .. } => Some(text.clone()),
            Self::FailedExchange { reason, value } => Some(Verdict { reason, value, ..Verdict::default() }.text(&[])),
            Self::NoAnswer | Self::NoConnection | Self::Stopped | Self::Banned | Self::Outdated => None,
        }
    }

    /// Equal for the causes that people take for the same, such as "2 days behind" and "3 days behind".
    pub fn likeness(&self) -> Self {
        if let Self::FailedCheck { timed_reason: Some(reason), .. } = self {
            return Self::FailedCheck { text: String::new(), timed_reason: Some(*reason) };
        }
        self.clone()
    }
}

/// A time in which a member did not serve. Rounds in which nobody could look neither begin nor end it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Outage {
    /// Its first round.
    #[n(0)]
    pub round: RoundId,
    /// The start of that round, or the time of a spot check, ms since 1970.
    #[n(1)]
    pub from_ms: u64,
    /// The end of its last failed round; `None` while it lasts.
    #[n(2)]
    pub until_ms: Option<u64>,
    #[n(3)]
    pub kind: OutageKind,
    /// The cause in its first rounds.
    #[n(4)]
    pub cause: OutageCause,
    /// Whether the member had never served before.
    #[n(5)]
    pub has_never_served: bool,
    /// Number of outages that this one stands for; above 1 only beyond [`OUTAGES_PER_DAY`](crate::rules::members::outages::OUTAGES_PER_DAY).
    #[n(6)]
    pub count: u32,
    /// The time between those outages, ms.
    #[n(7)]
    pub between_ms: u64,
}

impl Outage {
    /// The time without service up to `now_ms`, ms.
    pub fn duration_ms(&self, now_ms: u64) -> u64 {
        self.until_ms.unwrap_or(now_ms).saturating_sub(self.from_ms).saturating_sub(self.between_ms)
    }

    /// Moves its times back to `latest_ms`, because the cluster's time was set back.
    pub fn rewind(&mut self, latest_ms: u64) {
        self.from_ms = self.from_ms.min(latest_ms);
        self.until_ms = self.until_ms.map(|until_ms| until_ms.min(latest_ms));
    }

    fn absorb(&mut self, next: &Self) {
        let pause_ms = next.from_ms.saturating_sub(self.until_ms.unwrap_or(next.from_ms));
        self.between_ms = self.between_ms.saturating_add(pause_ms);
        self.count = self.count.saturating_add(next.count);
        self.kind = self.kind.max(next.kind);
        self.until_ms = next.until_ms;
    }
}

/// An outage in history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OutageRow {
    /// The log index that stored it. With the number, it identifies the row.
    #[n(0)]
    pub index: LogIndex,
    #[n(1)]
    pub number: MemberNumber,
    /// The member's key and name at that time.
    #[n(2)]
    pub node: NodeId,
    #[n(3)]
    pub name: String,
    #[n(4)]
    pub outage: Outage,
    /// The index of the member's previous row.
    #[n(5)]
    pub previous: Option<LogIndex>,
    /// When it was stored, ms since 1970. Unlike the ends of outages, these times ascend with the index.
    #[n(6)]
    pub stored_ms: u64,
}

/// The part of a member's outages that is in the state.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Outages {
    /// When its last outage ended, or else when it joined, ms since 1970.
    #[n(0)]
    pub ended_ms: u64,
    /// The index of its newest row.
    #[n(1)]
    pub last_row: Option<LogIndex>,
    /// The day of that row since 1970, and the number of rows on that day.
    #[n(2)]
    pub(crate) day: u64,
    #[n(3)]
    pub(crate) rows: u8,
    /// Since it last served: its failed rounds, and those of them without doubt, up to [`CONFIRMING_ROUNDS`].
    #[n(4)]
    pub(crate) failed_rounds: u8,
    #[n(5)]
    pub(crate) down_rounds: u8,
    #[n(6)]
    pub lasting: Option<Outage>,
    /// Today's ended outages beyond [`OUTAGES_PER_DAY`](crate::rules::members::outages::OUTAGES_PER_DAY), as one.
    #[n(7)]
    pub surplus: Option<Outage>,
    /// The end of its last failed round, if nobody could look since.
    #[n(8)]
    pub(crate) unobserved_ms: Option<u64>,
    /// Its latest logged hello during a ban, until it serves or fails again.
    #[n(9)]
    pub(crate) banned_hello: Option<BannedHello>,
}

impl Outages {
    pub(crate) fn of_new_member(now_ms: u64) -> Self {
        Self { ended_ms: now_ms, ..Self::default() }
    }

    /// Whether the member has failed for long enough to tell people. Maintenance neither confirms nor ends that.
    pub const fn is_confirmed(&self) -> bool {
        self.failed_rounds >= CONFIRMING_ROUNDS
    }

    /// Whether it is known to be down. A later doubt about the supers does not change that.
    pub(crate) const fn is_surely_down(&self) -> bool {
        self.down_rounds >= CONFIRMING_ROUNDS
    }

    /// The outages that are not in history yet, oldest first.
    pub fn open(&self) -> impl DoubleEndedIterator<Item = &Outage> {
        self.surplus.iter().chain(&self.lasting)
    }

    /// Returns whether a time was later than `latest_ms`.
    pub(crate) fn rewind(&mut self, latest_ms: u64) -> bool {
        let before = self.clone();
        self.ended_ms = self.ended_ms.min(latest_ms);
        self.surplus.iter_mut().chain(&mut self.lasting).for_each(|outage| outage.rewind(latest_ms));
        *self != before
    }

    pub(crate) fn recover(&mut self, now_ms: u64) {
        self.end(now_ms);
        self.failed_rounds = 0;
        self.down_rounds = 0;
        self.unobserved_ms = None;
        self.banned_hello = None;
    }

    pub(crate) fn end(&mut self, now_ms: u64) {
        let Some(mut outage) = self.lasting.take() else { return };
        self.ended_ms = now_ms.max(outage.from_ms);
        outage.until_ms = Some(self.ended_ms);
        match &mut self.surplus {
            Some(surplus) => surplus.absorb(&outage),
            None => self.surplus = Some(outage),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct BannedHello {
    /// The last settled round at that time.
    #[n(0)]
    pub(crate) round: RoundId,
    /// False if the follower has run all along, as one that answers too late does. Its hello shows no repair.
    #[n(1)]
    pub(crate) is_return: bool,
}
