//! The test of a super's [link](super::link) for the only working member, which has no witnesses. See
//! `protocol.md#link`.
//!
//! A doubt without evidence would never end, so a small network could ban nobody. The silence of such a *lone* member
//! therefore counts, unless something else points to a lost network. Each super tests its route and its validators
//! ([`LoneWatch`]), and the merge looks at the other supers and the listed members.

use core::net::IpAddr;

use super::blame::RECENT_ANSWER_ROUNDS;
use super::guard::is_expected;
use super::link::{Doubts, Path, PathState};
use super::walk::Timing;
use crate::model::checks::Host;
use crate::model::members::Member;
use crate::model::rounds::{ExcuseKind, Indexed, PartialReport, Report, fact};
use crate::{Feature, Ip, NodeId, RoundId, State};

/// A validator that has sent nothing for this long has missed two heartbeats, µs.
const VALIDATOR_SILENCE_US: u64 = 12_000_000;

/// The only working follower, or the only working member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lone<'a> {
    pub node: NodeId,
    /// Its position in the queue of the state.
    pub at: usize,
    pub(crate) member: &'a Member,
    /// False for a follower beside working listed members. These test the link better than supers and validators do.
    pub is_only_member: bool,
}

impl<'a> Lone<'a> {
    pub(crate) fn of(state: &'a State) -> Option<Self> {
        if !state.has(Feature::LoneBans) {
            return None;
        }

        let working = || state.queued().enumerate().filter(|(_, (_, member))| was_working(state, member));
        let is_only_member = working().take(2).count() == 1;

        let mut candidates = working().filter(|(_, (_, member))| is_only_member || !member.is_listed());
        let (at, (node, member)) = candidates.next()?;
        if candidates.next().is_some() {
            return None;
        }
        Some(Self { node: *node, at, member, is_only_member })
    }

    fn address(&self) -> Option<Ip> {
        let profile = &self.member.profile;
        if !self.member.is_listed() {
            return Some(profile.ip);
        }
        match profile.endpoint()?.host {
            Host::Ip(ip) => Some(ip),
            Host::Name(_) => profile.service.as_deref()?.resolved,
        }
    }

    /// Whether silent supers and validators say something about its silence. No network leads to a loopback address.
    fn depends_on_peers(&self) -> bool {
        self.is_only_member && !self.address().is_some_and(|ip| IpAddr::from(ip).is_loopback())
    }

    /// Whether a merged report has evidence of a lost link. `doubting` has a bit for each seat that reported a doubt.
    pub(super) fn is_doubted(&self, state: &State, report: &Report, doubting: u8, grace_rounds: u64) -> bool {
        let has_lost_super = self.depends_on_peers() && self.fell_silent_with_super(state, report, grace_rounds);
        if !self.member.is_listed() {
            return has_lost_super || doubts_most_listed_members(state, report);
        }

        // Any reply of a listed member shows that the link works. A silence needs evidence at each super that met it.
        let Some(checks) = report.checks.as_deref() else { return false };
        checks
            .failures(self.at)
            .all(|(seat, result)| result.verdict.is_silence() && (has_lost_super || seat.is_in(doubting)))
    }

    /// A majority of the supers can share the uplink that has failed.
    fn fell_silent_with_super(&self, state: &State, report: &Report, grace_rounds: u64) -> bool {
        report.seats.iter().filter(|seat| !seat.reported).any(|seat| {
            let is_removed = state.group.seats.iter().all(|row| row.seat != seat.seat);
            // The first missing report began the seat's last grace period.
            !is_removed && seat.grace_until.next() >= self.member.hot.last_up.plus(grace_rounds)
        })
    }
}

/// Whether a member was up around the last trusted round. One lost ping must not leave its only peer without excuses.
fn was_working(state: &State, member: &Member) -> bool {
    let hot = &member.hot;
    let was_up = hot.last_up > RoundId(0) && hot.last_up.0.abs_diff(state.rounds.trusted.0) <= RECENT_ANSWER_ROUNDS;
    let has_worked_lately = was_up && !hot.standing.is_excluded();
    is_expected(state, member, 1) || has_worked_lately
}

/// Whether the supers doubt their links to most of the listed members that should pass.
fn doubts_most_listed_members(state: &State, report: &Report) -> bool {
    let Some(checks) = report.checks.as_deref() else { return false };

    let mut expected = 0;
    let mut doubted = 0;
    for (at, (_, member)) in state.queued().enumerate() {
        if member.is_listed() && is_expected(state, member, 1) {
            expected += 1;
            doubted += usize::from(checks.is_doubted(at));
        }
    }
    2 * doubted > expected
}

impl State {
    pub(crate) fn is_only_working_member(&self, at: usize) -> bool {
        Lone::of(self).is_some_and(|lone| lone.is_only_member && lone.at == at)
    }
}

impl Report {
    pub(crate) fn is_cut_off(&self, at: usize) -> bool {
        self.stored_excuse(at).is_some_and(|excuse| excuse.kind == ExcuseKind::CutOff)
    }
}

/// What a super knows about its network at the end of a walk.
pub struct Surroundings<'a> {
    /// On the clock of the walks, µs.
    pub now_us: u64,
    /// When each validator's last message arrived, on the same clock.
    pub validator_messages_us: Vec<u64>,
    /// Whether this machine has a route to an address, over an interface that is up.
    pub has_route: &'a dyn Fn(Ip) -> bool,
}

/// One super's search for evidence that its own network caused the silence of the lone member.
#[derive(Clone, Copy, Debug, Default)]
pub struct LoneWatch {
    /// When the present silence began, µs.
    silent_since_us: Option<u64>,
}

impl LoneWatch {
    /// Adds any doubt to the finished report of a walk over `queue`, and a lost route also to `doubts`.
    pub fn review(
        &mut self,
        state: &State,
        queue: &[NodeId],
        surroundings: &Surroundings<'_>,
        partial: &mut PartialReport,
        doubts: &mut Doubts,
    ) {
        let earlier_us = self.silent_since_us.take();
        let Some(lone) = Lone::of(state) else { return };
        let Ok(position) = queue.binary_search(&lone.node) else { return };
        if !is_silent(lone.member, partial, position) {
            return;
        }

        let timing = Timing::of(&state.settings.active);
        let since_us = earlier_us.unwrap_or_else(|| surroundings.now_us.saturating_sub(timing.timeout_us));
        self.silent_since_us = Some(since_us);

        // A lost route is direct evidence. Validators that fell silent at the same time are the next best.
        if let Some(ip) = lone.address()
            && !(surroundings.has_route)(ip)
        {
            doubts.add(Path::of(ip), PathState::Silent);
            add_fact(partial, position, fact::LINK_DOUBTED);
        } else if lone.depends_on_peers()
            && let Some(doubt) = doubt_from_validators(surroundings, since_us, timing.interval_us)
        {
            add_fact(partial, position, doubt);
        }
    }
}

fn is_silent(member: &Member, partial: &PartialReport, position: usize) -> bool {
    if member.is_listed() {
        let result = partial.checks.as_ref().and_then(|checks| checks.columns.get(position));
        return result.is_none_or(|result| result.verdict.is_silence());
    }

    // A follower connects to only a few supers.
    let is_awaited = partial.pinged.get(position) || partial.seat.is_in(member.hot.last_pinged_by);
    is_awaited && !partial.answered.get(position)
}

/// The fact for a silence that began at `since_us`; `None` if the validators show that the link works, or show nothing.
fn doubt_from_validators(surroundings: &Surroundings<'_>, since_us: u64, interval_us: u64) -> Option<u16> {
    // Two pings are up to two rounds apart. A validator that was gone before the member's last answer is no witness.
    let earliest_us = since_us.saturating_sub(interval_us.saturating_mul(2)).saturating_sub(VALIDATOR_SILENCE_US);
    let oldest_us = surroundings.validator_messages_us.iter().copied().filter(|at_us| *at_us >= earliest_us).min()?;

    if surroundings.now_us.saturating_sub(oldest_us) >= VALIDATOR_SILENCE_US {
        Some(fact::LINK_DOUBTED)
    } else if oldest_us < since_us {
        // The next heartbeat decides. This fact waits for it, and begins no grace period.
        Some(fact::UNCONFIRMED)
    } else {
        None
    }
}

fn add_fact(partial: &mut PartialReport, position: usize, value: u16) {
    let index = position as u32;
    let at = partial.facts.partition_point(|facts| facts.index < index);
    match partial.facts.get_mut(at) {
        Some(facts) if facts.index == index => facts.value |= value,
        Some(_) | None => partial.facts.insert(at, Indexed { index, value }),
    }
}
