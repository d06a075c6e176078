//! The outages of a member: from when until when it did not serve, and why. See `protocol.md#outages`.
//!
//! The state has only the outages that can still change. All others are rows of history, each of which points to the
//! member's previous one. So the store only appends, and needs no index by member.
//!
//! Invariant: outages follow from the [facts](crate::round::facts) of rounds and spot checks. No decision depends on them.

use minicbor::{Decode, Encode};

use crate::checks::result::Verdict;
use crate::members::{Absence, Member, QueueState};
use crate::round::Report;
use crate::round::blame::ExcuseKind;
use crate::round::facts::{Condition, Observation, RoundFacts};
use crate::{Digest, Effects, LogIndex, MemberNumber, NodeId, RoundId, RowWrite, Standing, State};

mod banned;
mod spot;
pub mod together;

#[cfg(test)]
mod tests;

/// Most rows of one member per day in UTC. Its further outages of that day share one row.
pub const OUTAGES_PER_DAY: u8 = 20;
/// An outage is confirmed by this many failed rounds, because a single one is often a lost packet.
const CONFIRMING_ROUNDS: u8 = 2;
const DAY_MS: u64 = 86_400_000;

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
    /// Number of outages that this one stands for; above 1 only beyond [`OUTAGES_PER_DAY`].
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
    day: u64,
    #[n(3)]
    rows: u8,
    /// Since it last served: its failed rounds, and those of them without doubt, up to [`CONFIRMING_ROUNDS`].
    #[n(4)]
    failed_rounds: u8,
    #[n(5)]
    down_rounds: u8,
    #[n(6)]
    pub lasting: Option<Outage>,
    /// Today's ended outages beyond [`OUTAGES_PER_DAY`], as one.
    #[n(7)]
    pub surplus: Option<Outage>,
    /// The end of its last failed round, if nobody could look since.
    #[n(8)]
    unobserved_ms: Option<u64>,
    /// Its latest logged hello during a ban, until it serves or fails again.
    #[n(9)]
    banned_hello: Option<banned::BannedHello>,
}

/// What a round shows about a member.
enum Sign {
    /// It served, or no longer belongs to the network.
    Ended,
    Nothing,
    Failed {
        kind: OutageKind,
        can_confirm: bool,
    },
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

    fn recover(&mut self, now_ms: u64) {
        self.end(now_ms);
        self.failed_rounds = 0;
        self.down_rounds = 0;
        self.unobserved_ms = None;
        self.banned_hello = None;
    }

    fn end(&mut self, now_ms: u64) {
        let Some(mut outage) = self.lasting.take() else { return };
        self.ended_ms = now_ms.max(outage.from_ms);
        outage.until_ms = Some(self.ended_ms);
        match &mut self.surplus {
            Some(surplus) => surplus.absorb(&outage),
            None => self.surplus = Some(outage),
        }
    }

    /// Moves the ended outages to history, unless the member has used up its rows of this day.
    fn store_within_limit(&mut self, node: &NodeId, member: &Member, now_ms: u64, effects: &mut Effects) {
        let day = now_ms / DAY_MS;
        let rows = if day == self.day { self.rows } else { 0 };
        if self.surplus.is_some() && rows < OUTAGES_PER_DAY {
            self.day = day;
            self.rows = rows + 1;
            self.store(node, member, now_ms, effects);
        }
    }

    fn store(&mut self, node: &NodeId, member: &Member, now_ms: u64, effects: &mut Effects) {
        let Some(outage) = self.surplus.take() else { return };
        effects.writes.push(RowWrite::Outage(Box::new(OutageRow {
            index: effects.index,
            number: member.profile.number,
            node: *node,
            name: member.profile.name.clone(),
            outage,
            previous: self.last_row.replace(effects.index),
            stored_ms: now_ms,
        })));
    }
}

impl Member {
    pub fn lasting_outage(&self) -> Option<&Outage> {
        self.profile.open_outages()?.lasting.as_ref()
    }

    /// Its lasting outage, if that is [confirmed](Outages::is_confirmed).
    pub fn confirmed_outage(&self) -> Option<&Outage> {
        self.profile.open_outages().filter(|outages| outages.is_confirmed())?.lasting.as_ref()
    }

    /// Stores the open outages of a member that is being forgotten.
    pub(crate) fn close_outages(&self, node: &NodeId, now_ms: u64, effects: &mut Effects) {
        let Some(mut outages) = self.profile.open_outages().cloned() else { return };
        outages.end(now_ms);
        outages.store(node, self, now_ms, effects);
    }
}

/// One member in a round that is being settled.
#[derive(Clone, Copy)]
pub(super) struct MemberRound<'a> {
    pub node: &'a NodeId,
    pub member: &'a Member,
    pub facts: RoundFacts,
    pub report: &'a Report,
    /// Its position in the report, if it is in the queue.
    pub at: usize,
    pub now_ms: u64,
}

impl State {
    /// A member's outages after a round; `None` if they stay as they are. Writes those that have ended.
    pub(super) fn next_outages(&self, round: MemberRound<'_>, effects: &mut Effects) -> Option<Outages> {
        let MemberRound { node, member, now_ms, .. } = round;
        if self.is_disputed_by_spot_check(round) {
            return None;
        }
        let sign = self.sign(round);
        if !matches!(sign, Sign::Failed { .. }) && member.profile.open_outages().is_none() {
            return None;
        }

        let before = member.profile.outages.as_deref();
        let mut outages = before.cloned().unwrap_or_default();
        // The last settlement is long ago if the supers were down.
        let start_ms = self.meta.settled_ms.max(now_ms.saturating_sub(self.meta.settings.interval_ms));
        let failed_ms = outages.unobserved_ms.take().unwrap_or(u64::MAX).min(self.meta.settled_ms);

        match sign {
            Sign::Nothing => outages.unobserved_ms = outages.lasting.as_ref().map(|_| failed_ms),
            Sign::Ended => outages.recover(failed_ms),
            Sign::Failed { kind, can_confirm } => {
                self.add_failure(&mut outages, kind, start_ms, round);
                outages.failed_rounds = CONFIRMING_ROUNDS.min(outages.failed_rounds.saturating_add(can_confirm.into()));
                if kind == OutageKind::Down {
                    outages.down_rounds = CONFIRMING_ROUNDS.min(outages.down_rounds.saturating_add(1));
                }
            }
        }

        if round.facts.condition == Condition::Down {
            outages.banned_hello = None;
        }
        outages.store_within_limit(node, member, now_ms, effects);
        if before == Some(&outages) { None } else { Some(outages) }
    }

    pub(super) fn store_outages(&mut self, changed: Vec<(NodeId, Outages)>, effects: &mut Effects) {
        for (node, outages) in changed {
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.profile.outages = Some(Box::new(outages));
            effects.store_profile(node, member);
        }
    }

    fn sign(&self, MemberRound { node, member, facts, .. }: MemberRound<'_>) -> Sign {
        let failed = |kind, can_confirm| Sign::Failed { kind, can_confirm };
        match facts.condition {
            Condition::Up => Sign::Ended,
            _ if !self.may_return(node, member) => Sign::Ended,
            Condition::Unobserved => Sign::Nothing,
            Condition::Maintenance => failed(OutageKind::Maintenance, false),
            // After each restart of a super, followers need a moment to connect.
            Condition::Doubtful => failed(OutageKind::Doubtful, !facts.has_excuse(ExcuseKind::Reconnecting)),
            Condition::Down => failed(OutageKind::Down, true),
            Condition::Out if member.hot.standing == Standing::Banned => failed(OutageKind::Down, true),
            // A listed member returns to the queue with this settlement.
            Condition::Out if member.is_listed() => Sign::Nothing,
            Condition::Out if member.hot.absence == Absence::RemovedBySupers => failed(OutageKind::Doubtful, true),
            Condition::Out => failed(OutageKind::Down, true),
        }
    }

    fn add_failure(&self, outages: &mut Outages, kind: OutageKind, start_ms: u64, round: MemberRound<'_>) {
        let member = round.member;
        let is_maintenance = |kind| kind == OutageKind::Maintenance;
        if outages.lasting.as_ref().is_some_and(|outage| is_maintenance(outage.kind) != is_maintenance(kind)) {
            outages.end(start_ms);
        }

        let was_down = outages.down_rounds > 0;
        if let Some(outage) = &mut outages.lasting {
            // A cause that was seen without doubt is the better one.
            if kind == OutageKind::Down && !was_down && member.hot.queue_state.is_queued() {
                outage.cause = self.outage_cause(round);
            }
            outage.kind = outage.kind.max(kind);
            return;
        }

        let served_ms = self.last_served_ms(member);
        // An earlier release has recorded no outage for a member that was down already.
        let is_older = member.profile.outages.is_none() && member.hot.last_up < self.meta.settled;
        outages.lasting = Some(Outage {
            round: round.report.round,
            from_ms: if is_older { served_ms.unwrap_or(member.profile.joined_ms).min(start_ms) } else { start_ms },
            until_ms: None,
            kind,
            cause: self.outage_cause(round),
            has_never_served: served_ms.is_none(),
            count: 1,
            between_ms: 0,
        });
    }

    fn failed_check_cause(&self, verdict: Verdict, policy: Option<Digest>) -> OutageCause {
        if !verdict.is_by_component() {
            return OutageCause::FailedExchange { reason: verdict.reason, value: verdict.value };
        }
        let policy = policy.and_then(|policy| self.policies.get(&policy));
        let reasons = policy.map_or(&[][..], |row| &row.description.reasons);
        let timed_reason = verdict.time_unit_us(reasons).map(|_| verdict.reason);
        OutageCause::FailedCheck { text: verdict.text(reasons), timed_reason }
    }

    fn outage_cause(&self, MemberRound { member, facts, report, at, .. }: MemberRound<'_>) -> OutageCause {
        let hot = &member.hot;
        if facts.observation == Observation::FailedCheck {
            let checks = report.checks.as_deref();
            let verdict = checks.and_then(|checks| checks.result(at)).unwrap_or_default().verdict;
            return self.failed_check_cause(verdict, checks.and_then(|checks| checks.policy));
        }
        if hot.standing == Standing::Banned {
            return OutageCause::Banned;
        }

        match hot.queue_state {
            QueueState::Outdated | QueueState::OutOutdated => OutageCause::Outdated,
            QueueState::Out if hot.absence == Absence::RemovedBySupers => OutageCause::NoConnection,
            QueueState::Out | QueueState::Leaving => OutageCause::Stopped,
            _ if facts.has_excuse(ExcuseKind::Leaving) => OutageCause::Stopped,
            _ if facts.observation == Observation::NoAnswer => OutageCause::NoAnswer,
            QueueState::Queued | QueueState::Entering => OutageCause::NoConnection,
        }
    }
}
