//! The pool: the checked endpoints that get traffic. See `reference/pool-rules.md#who-is-in-the-pool`.
//!
//! Operators give the pool to a load balancer, or publish it as a mirror list. Removing every service that fails would
//! be dangerous. If the origin of all mirrors stops, they all fall behind, and the pool would be empty. So a single
//! stale mirror leaves the pool, but mirrors that are stale together stay.
//!
//! Traffic goes to what serves best. [Blame](crate::observe::rounds::blame) decides only whether a silent member has failed.
//! 1. A member that passes is in the pool at the address where it passed, unless it has to [wait](crate::model::checks::damping).
//! 2. A member that fails leaves at once, unless the failure has a [common cause](crate::observe::checks::common_cause) and no other
//!    member serves better. Any member that passes serves better than one with other content in the same file.
//! 3. A member without a result stays for [`PASS_ROUNDS`], and for as long as no other member works.
//!
//! Between rounds, a [spot check](super::spot) comes before these rules.
//!
//! The pool is [old](State::old_pool) while it has a member without a current pass.
//!
//! A round writes only the members whose place changes.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::model::checks::damping::RecentFailures;
use crate::model::checks::failure::Symptom;
use crate::model::checks::finding::Finding;
use crate::model::checks::pool::PASS_ROUNDS;
use crate::model::checks::{CheckMode, CheckOutcome, Endpoint, Host, OldCause, PoolPlace, Renewal, SpotCheck};
use crate::model::members::Member;
use crate::{Feature, Ip, NodeId, RoundId, RoundRecord, State};

pub(crate) mod legacy;

/// A member in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry<'a> {
    pub node: &'a NodeId,
    pub member: &'a Member,
    pub endpoint: Endpoint,
    /// The address of the endpoint, or that at which its name passed; `None` until a super has reported that.
    pub address: Option<Ip>,
    /// Whether it is in the pool without a current pass.
    pub is_old: bool,
}

/// A pool that has members without a current pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldPool {
    /// The last round after which the pool was current.
    pub since: RoundId,
    /// When that round was settled, ms since 1970.
    pub since_ms: u64,
    pub cause: OldCause,
}

/// What the members achieved in a round, with which each one is compared.
#[derive(Default)]
struct Field {
    /// The members that passed and may serve: those that need not wait, and the others.
    steady: usize,
    waiting: usize,
    /// Whether one of those has no wrong content among its recent failures.
    has_sound_member: bool,
    has_pass: bool,
    /// Whether a member passed, or is only behind together with the others.
    has_content: bool,
    /// Whether a member passed, or replied as most others did.
    has_working: bool,
    /// Whether any service sent a reply that the component could grade.
    has_reply: bool,
}

impl Field {
    /// Whether a member that passes is spared its wait, because a few steady members must not get the traffic of many.
    /// A pass with one file does not show that the wrong content of another is gone.
    fn spares_wait(&self, failures: RecentFailures) -> bool {
        self.steady < self.waiting && !(failures.had_wrong_content() && self.has_sound_member)
    }

    /// Whether no member serves better than one that shares this failure.
    const fn is_best(&self, symptom: Symptom) -> bool {
        match symptom {
            // The others are at most a little fresher, and could not carry all the traffic.
            Symptom::Behind(_) => true,
            // The others only have not followed the origin yet. Wrong content beside a pass is no shared finding.
            Symptom::ChangedFile => true,
            Symptom::WrongReply(_) => !self.has_content,
            Symptom::NoReply => !self.has_reply,
        }
    }
}

impl State {
    /// The members in the pool, in order of key. Left out are those that are suspended, leaving, or in maintenance now or in the
    /// next round, and those with the weight 0. Empty while checks are off.
    pub fn pool(&self) -> Vec<PoolEntry<'_>> {
        // When an endpoint passes to another member, both can have a passed check for a round.
        let mut addresses = BTreeSet::new();
        let entries = self.members.iter().filter_map(|(node, member)| self.entry_if_in_pool(node, member));
        entries.filter(|entry| addresses.insert(self.pool_address(entry))).collect()
    }

    /// A member's entry in [`Self::pool`], without reading the whole pool.
    pub fn pool_entry<'a>(&'a self, node: &'a NodeId) -> Option<PoolEntry<'a>> {
        let entry = self.entry_if_in_pool(node, self.members.get(node)?)?;
        let address = self.pool_address(&entry);

        let mut occupied = entry.endpoint.clone();
        occupied.service.path = address.2.as_ref().into();
        let earlier = self.rivals_for(&occupied).into_iter().take_while(|(other, _)| *other < node);
        let mut earlier = earlier.filter_map(|(other, member)| self.entry_if_in_pool(other, member));
        if earlier.any(|other| self.pool_address(&other) == address) { None } else { Some(entry) }
    }

    fn entry_if_in_pool<'a>(&self, node: &'a NodeId, member: &'a Member) -> Option<PoolEntry<'a>> {
        if !self.is_in_pool(member) {
            return None;
        }

        let endpoint = member.profile.endpoint()?;
        let address = match endpoint.host {
            Host::Ip(ip) => Some(ip),
            Host::Name(_) => member.profile.service.as_ref().and_then(|data| data.resolved),
        };
        Some(PoolEntry { node, member, endpoint, address, is_old: self.is_old_in_pool(member) })
    }

    /// The host, port and path that no two entries have in common. Only the path of an approved endpoint counts.
    fn pool_address<'a>(&self, entry: &PoolEntry<'a>) -> (Host, u16, Cow<'a, str>) {
        let path = entry.member.profile.approved_endpoint().map(|approved| approved.service.normal_path());
        let path = path.filter(|_| self.has(Feature::SharedAddresses)).unwrap_or_default();
        (entry.endpoint.host.clone(), entry.endpoint.service.port, path)
    }

    /// Whether a member gets traffic. If two such members have the same endpoint, [`Self::pool`] has only the first.
    pub fn is_in_pool(&self, member: &Member) -> bool {
        let has_place = match self.spot_check(member).map(SpotCheck::outcome) {
            Some(CheckOutcome::Passed) => true,
            Some(CheckOutcome::Failed) => false,
            _ if !self.has(Feature::PoolPlaces) => member.has_trusted_pass(),
            Some(CheckOutcome::Unknown) | None => member.keeps_place() && member.profile.place().is_some(),
        };
        has_place && self.check_mode() != CheckMode::Off && self.may_serve(member)
    }

    /// Below feature level 7, a missed renewal leaves the whole pool as it was.
    fn is_old_in_pool(&self, member: &Member) -> bool {
        if self.spot_pass_ms(member).is_some() {
            return false;
        }
        let are_all_old = self.checks.pool_renewal.is_some_and(|renewal| {
            renewal.is_interrupted || renewal.missed.is_some() && !self.has(Feature::OldPoolPlaces)
        });
        are_all_old || member.profile.place().is_some_and(|place| place.is_old)
    }

    pub(crate) fn may_serve(&self, member: &Member) -> bool {
        member.hot.standing.is_paid()
            && member.retirement().is_none()
            && !self.expects_maintenance(member, 1)
            && !member.is_drained()
    }

    /// Since when and why the pool is old; `None` if it is current or empty.
    pub fn old_pool(&self) -> Option<OldPool> {
        let renewal = self.checks.pool_renewal?;
        let cause = renewal.missed?;
        // A member that keeps its place during maintenance or a suspension gets no traffic, so its age does not matter.
        if !self.members.values().any(|member| self.is_in_pool(member) && self.is_old_in_pool(member)) {
            return None;
        }
        Some(OldPool { since: renewal.round, since_ms: renewal.settled_ms, cause })
    }

    /// The first round in which a member that passes again can return to the pool; `None` if it need not wait.
    pub fn pool_return_round(&self, member: &Member) -> Option<RoundId> {
        let failures = RecentFailures::of(member.profile.service.as_deref()?);
        if failures.is_failing() {
            return None;
        }
        failures.return_round(&self.settings.active).filter(|round| *round > self.rounds.settled)
    }

    /// Whether a member fails, or waits after repeated failures. A silence that the supers may have caused does not count.
    pub fn has_failing_service(&self, member: &Member) -> bool {
        let Some(data) = member.profile.service.as_deref() else { return false };
        if let Some(outcome @ (CheckOutcome::Passed | CheckOutcome::Failed)) =
            self.spot_check(member).map(SpotCheck::outcome)
        {
            return outcome == CheckOutcome::Failed;
        }

        // The pool remembers no failure that most others share.
        let shares_wrong_reply = data.failure.is_some_and(|failure| failure.has_replied);
        shares_wrong_reply || RecentFailures::of(data).is_failing() || self.pool_return_round(member).is_some()
    }

    /// The round before the recovery of a member that [waits](Self::pool_return_round) outside the pool.
    pub fn last_failed_round(&self, member: &Member) -> Option<RoundId> {
        let damping = self.pool_return_round(member).and(member.profile.service.as_deref()?.damping)?;
        Some(RoundId(damping.recovered.0.saturating_sub(1)))
    }

    /// Applies the findings of a round, of which there is one for each member, in the queue or not. `is_after_outage`:
    /// whether the supers had an outage during the round. Call this before the queue changes.
    pub(super) fn renew_pool(&mut self, findings: &[Finding], record: &RoundRecord, is_after_outage: bool) {
        let round = record.round;
        let field = self.field(findings, round);
        let is_interrupted = is_after_outage || self.checks.pool_renewal.is_some_and(|renewal| renewal.is_interrupted);

        let are_planned: Vec<bool> = self.members.values().map(|member| self.expects_failure(member)).collect();

        let mut keeps_failure = false;
        let mut keeps_unchecked = false;
        for ((member, finding), is_planned) in self.members.values_mut().zip(findings).zip(are_planned) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let remembered = if is_planned { finding.without_failure() } else { *finding };
            let failures =
                RecentFailures::of(data).after(remembered, round, self.settings.level, &self.settings.active);
            let is_steady = failures.may_return(&self.settings.active, round);

            let last_place = match finding {
                Finding::Passed { ip, .. } => Some(PoolPlace::current(*ip)),
                Finding::Shared(_)
                | Finding::CatchingUp { .. }
                | Finding::Failed { .. }
                | Finding::Gone
                | Finding::NoResult => data.last_place(),
            };

            let place = match finding {
                Finding::Passed { .. } if is_steady || field.spares_wait(failures) => last_place,
                // It may have left in the first round of the failure, when most others still passed.
                Finding::Shared(symptom) if field.is_best(*symptom) && (is_steady || data.place.is_some()) => {
                    last_place.map(|place| PoolPlace { is_old: true, ..PoolPlace::current(place.ip) })
                }
                Finding::NoResult if field.has_working => {
                    data.place.and_then(|place| without_result(place, round, is_interrupted))
                }
                Finding::NoResult => data.place,
                Finding::Passed { .. }
                | Finding::Shared(_)
                | Finding::CatchingUp { .. }
                | Finding::Failed { .. }
                | Finding::Gone => None,
            };
            let withdrawn = if place.is_some() { None } else { last_place.map(|place| PoolPlace::current(place.ip)) };

            if let Some(place) = place {
                keeps_failure |= matches!(finding, Finding::Shared(_));
                keeps_unchecked |= place.is_old && *finding == Finding::NoResult;
            }

            if (data.place, data.withdrawn, RecentFailures::of(data)) != (place, withdrawn, failures) {
                // With a spot check that agrees, the change has happened already.
                let had_place = data.spot.map_or(data.place.is_some(), |spot| spot.outcome() == CheckOutcome::Passed);
                if had_place != place.is_some() && member.hot.standing.is_paid() {
                    // Like an outage, the change counts from the start of its round.
                    let start_ms = record.now_ms.saturating_sub(self.settings.active.interval_ms);
                    member.note_restriction_change(self.settings.level, start_ms);
                }

                member.profile.move_place(self.rounds.settled, |data| {
                    data.place = place;
                    data.withdrawn = withdrawn;
                    failures.store(data);
                });
            }
        }

        if field.has_pass && !keeps_failure && !keeps_unchecked {
            self.checks.renew_pool(Renewal::new(round, record.now_ms));
        } else if let Some(renewal) = self.checks.renewal_mut() {
            renewal.is_interrupted = !field.has_working;
            let is_from_backup = renewal.missed == Some(OldCause::Restored) && (keeps_unchecked || !field.has_working);
            if !is_from_backup {
                renewal.missed = Some(if keeps_failure { OldCause::AllFailed } else { OldCause::Unchecked });
            }
        }
    }

    fn field(&self, findings: &[Finding], round: RoundId) -> Field {
        let mut field = Field::default();
        for (member, finding) in self.members.values().zip(findings) {
            let Some(data) = member.profile.service.as_deref() else { continue };
            let passes = matches!(finding, Finding::Passed { .. });
            field.has_pass |= passes;
            field.has_content |= passes || matches!(finding, Finding::Shared(Symptom::Behind(_)));
            field.has_working |= passes || matches!(finding, Finding::Shared(symptom) if *symptom != Symptom::NoReply);
            field.has_reply |= finding.has_reply();

            if !passes || !self.may_serve(member) {
                continue;
            }
            let failures = RecentFailures::of(data).after(*finding, round, self.settings.level, &self.settings.active);
            field.has_sound_member |= !failures.had_wrong_content();
            if failures.may_return(&self.settings.active, round) {
                field.steady += 1;
            } else {
                field.waiting += 1;
            }
        }
        field
    }

    /// Keeps the pool of a backup as an old one. Call this before the restore empties the queue.
    pub(crate) fn keep_restored_pool(&mut self) {
        self.forget_spot_checks();

        let marks_old_places = self.has(Feature::OldPoolPlaces);
        for member in self.members.values_mut() {
            if member.profile.place().is_none() || member.keeps_place() {
                continue;
            }
            if marks_old_places {
                member.profile.move_place(self.rounds.settled, |data| data.place = None);
            } else {
                member.profile.set_place(self.rounds.settled, None, None);
            }
        }

        if let Some(renewal) = self.checks.renewal_mut() {
            renewal.missed = Some(OldCause::Restored);
            renewal.is_interrupted = marks_old_places;
        }
    }
}

/// The place of a member of the pool that has no result in a round in which others work.
fn without_result(place: PoolPlace, round: RoundId, is_interrupted: bool) -> Option<PoolPlace> {
    // After an interruption, members reconnect over several rounds, and the first one must not get all the traffic.
    let passed = place.passed.unwrap_or(RoundId(round.0.saturating_sub(1)));
    if round.since(passed) >= PASS_ROUNDS {
        return None;
    }
    Some(PoolPlace { ip: place.ip, passed: Some(passed), is_old: place.is_old || is_interrupted })
}
