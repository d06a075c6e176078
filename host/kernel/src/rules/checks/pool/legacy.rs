//! The pool at feature levels 5 and 6.

use crate::model::checks::damping::legacy::STEADY_ROUNDS;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::model::checks::pool::legacy::Relapses;
use crate::model::checks::{CheckOutcome, CheckReport, HostReason, OldCause, PoolPlace, Renewal};
use crate::model::members::service::ServiceData;
use crate::model::members::{Member, Profile, QueueState};
use crate::model::rounds::Presence;
use crate::rules::checks::finding::pool_address;
use crate::{Ip, RoundId, RoundRecord, State};

impl Relapses {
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

/// What a round shows about a member's place in the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// With the address for its [`PoolPlace`].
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
        if has_passed && let Some(ip) = pool_address(member, data, checks, at) {
            return Self::Passed(ip);
        }

        let is_same_endpoint = data.since < checks.base;
        let verdicts = checks.by_seat(at).map(|(_, result)| result.verdict);
        let mut failures = verdicts.filter(|verdict| verdict.outcome == CheckOutcome::Failed).peekable();
        if failures.peek().is_some() && (is_same_endpoint || !has_passed) {
            let is_graded = failures.any(|verdict| HostReason::from_code(verdict.reason).is_none());
            Self::Failed { is_wrong_reply: is_graded && is_same_endpoint && !has_passed }
        } else if is_trusted && member.hot.presence == Presence::Down {
            Self::Gone
        } else if checks.is_inconclusive(at) {
            Self::Inconclusive
        } else {
            Self::Unknown
        }
    }
}

impl Member {
    /// The rule of the pool at feature level 5.
    pub(crate) fn has_trusted_pass(&self) -> bool {
        let has_passed = self.profile.service.as_ref().is_some_and(|data| data.has_passed == Some(true));
        self.hot.queue_state == QueueState::Queued && self.hot.trusted_up && has_passed
    }
}

impl Profile {
    pub(crate) fn set_place(&mut self, settled: RoundId, place: Option<PoolPlace>, relapses: Option<Relapses>) {
        self.move_place(settled, |data| {
            let ended = data.place.and_then(|place| Some((place.ip?, settled)));
            data.former_place = ended.or(data.former_place).filter(|_| place.is_none());
            (data.place, data.relapses) = (place, relapses);
        });
    }
}

impl State {
    /// Applies the checks of a round. Call this before the queue changes.
    pub(crate) fn renew_legacy_pool(&mut self, checks: &CheckReport, record: &RoundRecord) {
        let round = record.round;
        let is_trusted = !record.guard_result.is_suspect();
        let findings = self.findings(checks, is_trusted);
        let is_steady = |relapses: Option<Relapses>| {
            relapses.is_none_or(|relapses| relapses.return_round().is_some_and(|from| from <= round))
        };

        let settled = self.rounds.settled;
        let renewed = self.checks.pool_renewal.map_or(round, |renewal| renewal.round);
        let without_pass = |place: PoolPlace| {
            let passed = place.passed.unwrap_or(renewed);
            if round.since(passed) < PASS_ROUNDS { Some(PoolPlace { passed: Some(passed), ..place }) } else { None }
        };

        let mut has_pass = false;
        let mut keeps_steady = false;
        let mut pooled = 0_usize;
        let mut failed = 0_usize;
        for (member, finding) in self.members.values().zip(&findings) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let passes = matches!(finding, Finding::Passed(_));
            let stays = passes || *finding == Finding::Unknown && data.place.and_then(without_pass).is_some();
            has_pass |= passes;
            keeps_steady = keeps_steady
                || stays && is_steady(Relapses::after(data.relapses, *finding, round)) && self.may_serve(member);
            if data.place.is_some() {
                pooled += 1;
                failed += usize::from(matches!(finding, Finding::Failed { .. }));
            }
        }

        let all_fail = !has_pass && 2 * failed > pooled;
        for (member, finding) in self.members.values_mut().zip(findings) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let relapses = if has_pass { Relapses::after(data.relapses, finding, round) } else { data.relapses };
            let is_struck = is_trusted && member.hot.presence == Presence::Down;
            let place = match finding {
                // An unsteady member is better than an empty pool.
                Finding::Passed(ip) if is_steady(relapses) || !keeps_steady => Some(PoolPlace::current(ip)),
                Finding::Failed { .. } if all_fail && !is_struck => data.place,
                Finding::Passed(_) | Finding::Failed { .. } => None,
                Finding::Inconclusive | Finding::Unknown if !has_pass => data.place,
                Finding::Inconclusive | Finding::Gone => None,
                Finding::Unknown => data.place.and_then(without_pass),
            };

            if (data.place, data.relapses) != (place, relapses) {
                member.profile.set_place(settled, place, relapses);
            }
        }

        if has_pass {
            self.checks.renew_pool(Renewal::new(round, record.now_ms));
        } else if let Some(renewal) = self.checks.renewal_mut() {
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
            let at = if member.hot.queue_state.is_queued() { positions.next() } else { None };
            match (member.profile.service.as_deref().filter(|_| member.keeps_place()), at) {
                (Some(data), Some(at)) => Finding::of(member, data, checks, at, is_trusted),
                (Some(_), None) => Finding::Unknown,
                (None, _) => Finding::Gone,
            }
        };
        self.members.values().map(finding).collect()
    }
}
