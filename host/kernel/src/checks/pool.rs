//! The pool: the checked endpoints that may get traffic. See `protocol.md#checks`.
//!
//! Doubt spares a strike, but it keeps no endpoint in the pool. So the pool has its own rule, in trusted and suspect
//! rounds alike:
//! - A member that is up is listed at an address where it passed.
//! - It leaves if a super fails it and none passes it, or if it has not passed in the last [`PASS_ROUNDS`] rounds.
//! - A member whose replies are wrong again and again must pass for longer each time before it returns. A check that
//!   samples files would otherwise move a partial mirror in and out.
//!
//! If nobody passes, the likely cause is the supers, the origin or the check, and an empty pool would help no client. The
//! last pool then stays, and is [old](State::old_pool).
//!
//! A round writes only the members whose place changes.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::CheckMode;
use super::report::CheckReport;
use super::result::{CheckOutcome, HostReason};
use super::service::{Endpoint, ServiceData};
use crate::members::{Member, Profile, QueueState, REMOVED_BY_SUPERS};
use crate::round::Presence;
use crate::{Effects, FeatureLevel, Ip, NodeId, RoundId, RoundRecord, State};

/// Unless the pool is old, each of its endpoints has passed in one of this many last rounds.
pub const PASS_ROUNDS: u64 = 4;

/// After this many rounds without a wrong reply, a member's earlier ones are forgotten. It is also the longest wait for a
/// return to the pool.
pub const STEADY_ROUNDS: u64 = 64;

/// A member in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry<'a> {
    pub node: &'a NodeId,
    pub member: &'a Member,
    pub endpoint: Endpoint,
}

/// A member's place in the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Listing {
    /// The address at which its declared service passed; `None` for an approved endpoint.
    #[n(0)]
    pub ip: Option<Ip>,
    /// The round of its last pass; `None` if that is the round of the pool's last [`Renewal`].
    #[n(1)]
    pub passed: Option<RoundId>,
}

/// The recent wrong replies of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Relapses {
    /// Number of times that it replied wrongly again after a pass.
    #[n(0)]
    pub count: u8,
    /// The round of its first pass after the last wrong reply; `None` before that pass.
    #[n(1)]
    pub passing_since: Option<RoundId>,
}

impl Relapses {
    /// The first round in which a pass lists the member again: its 1st, 4th, 16th or 64th without a wrong reply.
    pub fn return_round(self) -> Option<RoundId> {
        let rounds = 4_u64.saturating_pow(self.count.into()).min(STEADY_ROUNDS);
        Some(self.passing_since?.plus(rounds - 1))
    }

    fn after(before: Option<Self>, finding: Finding, round: RoundId) -> Option<Self> {
        let recent = before.filter(|last| last.passing_since.is_none_or(|since| round.since(since) < STEADY_ROUNDS));
        match finding {
            Finding::Passed(_) => recent.map(|last| Self { passing_since: last.passing_since.or(Some(round)), ..last }),
            Finding::Failed { is_wrong_reply: true } => {
                let count = recent.map_or(0, |last| last.count.saturating_add(last.passing_since.is_some().into()));
                Some(Self { count, passing_since: None })
            }
            Finding::Failed { .. } | Finding::Gone | Finding::Inconclusive | Finding::Unknown => recent,
        }
    }
}

/// Why the pool is old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum OldCause {
    /// Nobody passed, and most members of the pool failed.
    #[n(0)]
    AllFailed,
    /// Nobody passed, and most members of the pool have no result.
    #[n(1)]
    Unchecked,
    /// Nobody has passed since a restore.
    #[n(2)]
    Restored,
}

/// The last round in which any member passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Renewal {
    #[n(0)]
    pub round: RoundId,
    /// When it was settled, ms since 1970.
    #[n(1)]
    pub settled_ms: u64,
    /// Why no renewal has followed; `None` until one is missed.
    #[n(2)]
    pub missed: Option<OldCause>,
}

/// A pool that stays because nobody passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldPool {
    /// The last round in which a member passed.
    pub since: RoundId,
    /// When that round was settled, ms since 1970.
    pub since_ms: u64,
    pub cause: OldCause,
}

/// What a round shows about a member's place in the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// With the address for its [`Listing`].
    Passed(Option<Ip>),
    /// A reply is wrong if the component has failed it.
    Failed {
        is_wrong_reply: bool,
    },
    /// It has left the queue, or is down in a trusted round without a failed check.
    Gone,
    /// Its own reply left a check without a result.
    Inconclusive,
    Unknown,
}

impl Finding {
    /// The finding for the member at a position of the queue, whose presence is that of this round.
    fn of(member: &Member, data: &ServiceData, checks: &CheckReport, at: usize, is_trusted: bool) -> Self {
        let has_passed = checks.outcome(at) == CheckOutcome::Passed;
        let is_present = match member.hot.presence {
            Presence::Up => true,
            Presence::Unknown => data.listing.is_some(),
            Presence::Down => false,
        };
        // The round may have opened before the endpoint changed.
        let is_same_endpoint = data.since < checks.base;
        if has_passed
            && is_present
            // Any other change than a move of the listing ends the listing.
            && (is_same_endpoint || data.listing.is_some())
            && let Some(ip) = passed_address(&member.profile, checks, at, is_same_endpoint)
        {
            return Self::Passed(ip);
        }
        let verdicts = checks.by_seat(at).map(|(_, result)| result.verdict);
        let mut failures = verdicts.filter(|verdict| verdict.outcome == CheckOutcome::Failed).peekable();
        if failures.peek().is_some() && (is_same_endpoint || !has_passed) {
            let is_judged = failures.any(|verdict| HostReason::from_code(verdict.reason).is_none());
            Self::Failed { is_wrong_reply: is_judged && is_same_endpoint && !has_passed }
        } else if is_trusted && member.hot.presence == Presence::Down {
            Self::Gone
        } else if checks.is_inconclusive(at) {
            Self::Inconclusive
        } else {
            Self::Unknown
        }
    }
}

/// Of the addresses at which a member passed, the one for its [`Listing`]. IPv4 comes first, because every client reaches
/// it, and then the address that is published already.
fn passed_address(profile: &Profile, checks: &CheckReport, at: usize, is_same_endpoint: bool) -> Option<Option<Ip>> {
    let is_confirmed = is_same_endpoint && checks.confirmed.get(at);
    if profile.approved_endpoint().is_some() {
        return is_confirmed.then_some(None);
    }
    let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
    let others = passes.filter_map(|(seat, _)| checks.address_of(seat, at));
    let all = is_confirmed.then(|| profile.service_ip()).into_iter().chain(others);
    all.min_by_key(|ip| matches!(ip, Ip::V6(_))).map(Some)
}

impl Member {
    /// Whether it is in the queue and stays there, or only a restore or an outage has taken it out.
    fn keeps_place(&self) -> bool {
        match self.hot.queue_state {
            QueueState::Queued => true,
            QueueState::Out | QueueState::Entering => self.hot.excused_absence_rounds == REMOVED_BY_SUPERS,
            QueueState::Leaving | QueueState::Outdated | QueueState::OutOutdated => false,
        }
    }

    /// The rule of the pool below feature level 6.
    fn has_trusted_pass(&self) -> bool {
        self.hot.queue_state == QueueState::Queued && self.hot.trusted_up && self.profile.has_passed()
    }
}

impl State {
    /// The listed members, in order of key. Left out are those that are suspended, leaving, or in maintenance now or in the
    /// next round. Empty while checks are off.
    pub fn pool(&self) -> Vec<PoolEntry<'_>> {
        let eligible = self.members.iter().filter(|(_, member)| self.is_eligible(member));
        let entries = eligible
            .filter_map(|(node, member)| Some(PoolEntry { node, member, endpoint: member.profile.endpoint()? }));
        // When an endpoint passes to another member, both can have a passed check for a round.
        let mut listed = BTreeSet::new();
        entries.filter(|entry| listed.insert((entry.endpoint.host.clone(), entry.endpoint.service.port))).collect()
    }

    fn is_eligible(&self, member: &Member) -> bool {
        let is_listed = if self.has_level(FeatureLevel::SIX) {
            member.keeps_place() && member.profile.listing().is_some()
        } else {
            member.has_trusted_pass()
        };
        is_listed && self.check_mode() != CheckMode::Off && self.may_serve(member)
    }

    fn may_serve(&self, member: &Member) -> bool {
        member.hot.standing.is_paid() && member.retirement().is_none() && !self.expects_maintenance(member, 1)
    }

    /// Since when and why the pool is old; `None` if a member passed in the last round, or the pool is empty.
    pub fn old_pool(&self) -> Option<OldPool> {
        let Renewal { round, settled_ms, missed } = self.meta.pool_renewal?;
        let old = OldPool { since: round, since_ms: settled_ms, cause: missed? };
        self.members.values().any(|member| self.is_eligible(member)).then_some(old)
    }

    /// Applies the checks of a round. Call this before the queue changes.
    pub(super) fn renew_pool(&mut self, checks: &CheckReport, record: &RoundRecord, fx: &mut Effects) {
        let (round, is_trusted) = (record.round, !record.guard_result.is_suspect());
        let findings = self.findings(checks, is_trusted);
        let is_steady = |relapses: Option<Relapses>| {
            relapses.is_none_or(|relapses| relapses.return_round().is_some_and(|from| from <= round))
        };
        let (settled, renewed) = (self.meta.settled, self.meta.pool_renewal.map_or(round, |renewal| renewal.round));
        let without_pass = |listing: Listing| {
            let passed = listing.passed.unwrap_or(renewed);
            (round.since(passed) < PASS_ROUNDS).then_some(Listing { passed: Some(passed), ..listing })
        };
        let (mut has_pass, mut keeps_steady, mut listed, mut failed) = (false, false, 0_usize, 0_usize);
        for (member, finding) in self.members.values().zip(&findings) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let passes = matches!(finding, Finding::Passed(_));
            let stays = passes || *finding == Finding::Unknown && data.listing.and_then(without_pass).is_some();
            has_pass |= passes;
            keeps_steady = keeps_steady
                || stays && is_steady(Relapses::after(data.relapses, *finding, round)) && self.may_serve(member);
            if data.listing.is_some() {
                listed += 1;
                failed += usize::from(matches!(finding, Finding::Failed { .. }));
            }
        }
        let all_fail = !has_pass && 2 * failed > listed;
        for ((node, member), finding) in self.members.iter_mut().zip(findings) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let relapses = if has_pass { Relapses::after(data.relapses, finding, round) } else { data.relapses };
            let is_struck = is_trusted && member.hot.presence == Presence::Down;
            let listing = match finding {
                // An unsteady member is better than an empty pool.
                Finding::Passed(ip) => (is_steady(relapses) || !keeps_steady).then_some(Listing { ip, passed: None }),
                Finding::Failed { .. } => data.listing.filter(|_| all_fail && !is_struck),
                Finding::Inconclusive | Finding::Unknown if !has_pass => data.listing,
                Finding::Inconclusive | Finding::Gone => None,
                Finding::Unknown => data.listing.and_then(without_pass),
            };
            if (data.listing, data.relapses) != (listing, relapses) {
                member.profile.set_listing(settled, listing, relapses);
                fx.store_profile(*node, member);
            }
        }
        if has_pass {
            self.meta.pool_renewal = Some(Renewal { round, settled_ms: record.now_ms, missed: None });
        } else if let Some(renewal) = &mut self.meta.pool_renewal {
            renewal.missed = Some(match renewal.missed {
                Some(OldCause::Restored) => OldCause::Restored,
                _ if all_fail => OldCause::AllFailed,
                _ => OldCause::Unchecked,
            });
        }
    }

    /// The finding for each member, in the queue or not.
    fn findings(&self, checks: &CheckReport, is_trusted: bool) -> Vec<Finding> {
        let mut positions = 0_usize..;
        let finding = |member: &Member| {
            let at = member.hot.queue_state.is_queued().then(|| positions.next()).flatten();
            match (member.profile.service.as_deref().filter(|_| member.keeps_place()), at) {
                (Some(data), Some(at)) => Finding::of(member, data, checks, at, is_trusted),
                (Some(_), None) => Finding::Unknown,
                (None, _) => Finding::Gone,
            }
        };
        self.members.values().map(finding).collect()
    }

    /// Carries the pool over when the feature level has risen from `from` to 6.
    pub(crate) fn start_listings(&mut self, from: FeatureLevel, fx: &mut Effects) {
        if from >= FeatureLevel::SIX || !self.has_level(FeatureLevel::SIX) {
            return;
        }
        let (round, settled_ms) = (self.meta.settled, self.meta.settled_ms);
        for (node, member) in self.members.iter_mut().filter(|(_, member)| member.has_trusted_pass()) {
            let ip = member.profile.approved_endpoint().is_none().then_some(member.profile.ip);
            member.profile.set_listing(round, Some(Listing { ip, passed: None }), None);
            fx.store_profile(*node, member);
            self.meta.pool_renewal = Some(Renewal { round, settled_ms, missed: None });
        }
    }

    /// Keeps the pool of a backup as an old one. Call this before the restore empties the queue.
    pub(crate) fn keep_restored_pool(&mut self, fx: &mut Effects) {
        let settled = self.meta.settled;
        for (node, member) in self.members.iter_mut() {
            if member.profile.listing().is_some() && !member.keeps_place() {
                member.profile.set_listing(settled, None, None);
                fx.store_profile(*node, member);
            }
        }
        if let Some(renewal) = &mut self.meta.pool_renewal {
            renewal.missed = Some(OldCause::Restored);
        }
    }
}
