//! Spot checks: checks by one super outside of the rounds, so that people do not wait for one. See
//! `reference/pool-rules.md#spot-checks`.
//!
//! A spot check decides a member's place in the [pool](super::pool), and the state that people read, until a round that
//! opened after it has a result. An earlier round may have checked the member before or after it. If such a round
//! disagrees, the spot check is repeated.
//!
//! Invariant: spot checks are stored apart from the results of rounds. Neither blame nor policies read them, so they
//! change neither strikes nor pay.

use crate::model::checks::finding::Finding;
use crate::model::checks::spot::Status;
use crate::model::checks::{CheckOutcome, Host, SpotCheck, SpotChecks, SpotResult};
use crate::model::members::Member;
use crate::model::policies::Slot;
use crate::{Effects, Feature, NodeId, Rejection, Reply, RoundId, State};

/// Most results in one command.
pub const SPOT_BATCH: usize = 256;
/// A due check without any answer is repeated this often, because the super's link or resolver may have lost it.
const SILENCE_RETRIES: u8 = 2;

impl State {
    /// When a member passed its latest spot check, ms since 1970; `None` unless it did.
    pub fn spot_pass_ms(&self, member: &Member) -> Option<u64> {
        let spot = self.latest_spot_check(member).filter(|spot| spot.outcome() == CheckOutcome::Passed)?;
        Some(spot.time_ms.min(self.clock.stamp_ms))
    }

    /// The members that the leader checks without a request, in order of key.
    pub fn due_spot_checks(&self) -> impl Iterator<Item = NodeId> {
        let is_on = self.running_check().is_some();
        let members = self.members.iter().take_while(move |_| is_on);
        members.filter(|(_, member)| self.needs_spot_check(member)).map(|(node, _)| *node)
    }

    fn needs_spot_check(&self, member: &Member) -> bool {
        let Some(data) = member.profile.service.as_deref() else { return false };
        let lacks_result = match data.spot {
            Some(spot) => spot.status == Status::Disputed,
            None if !member.is_listed() || data.place.is_some() => false,
            None => {
                // The round after a change may have checked the previous URL.
                let has_new_url = self.rounds.settled <= data.since.next();
                has_new_url || data.last_result().is_none() || !member.hot.queue_state.is_queued()
            }
        };
        lacks_result && self.accepts_spot_check(member)
    }

    /// Stores the results that count, and returns their number.
    pub(crate) fn store_spot_checks(&mut self, checks: &SpotChecks, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.require(Feature::SpotChecks)?;
        let are_sorted = checks.results.is_sorted_by(|one, next| one.node < next.node);
        if checks.results.len() > SPOT_BATCH || !are_sorted {
            return Err(Rejection::malformed("the results of the spot checks"));
        }

        let seat = self.group.seats.iter().find(|row| Some(row.holder.node) == checks.via).map(|row| row.seat);
        let is_current = self.running_check().is_some() && self.slot(Slot::Check).row.active == Some(checks.policy);
        let Some(seat) = seat.filter(|_| is_current) else { return Ok(Reply::Changed { count: 0 }) };

        let time_ms = self.advance_time(checks.now_ms);
        let mut count = 0;
        for checked in &checks.results {
            let SpotResult { node, endpoint, result, .. } = checked;
            let Some(member) = self.members.get(node) else { continue };
            if !self.accepts_spot_check(member) || member.profile.endpoint().as_ref() != Some(endpoint) {
                continue;
            }

            let disputed = member.stored_spot_check().filter(|spot| spot.status == Status::Disputed);
            let repetitions = disputed.map_or(0, |spot| spot.repetitions.saturating_add(1));
            let is_retried =
                result.verdict.is_silence() && repetitions < SILENCE_RETRIES && self.needs_spot_check(member);
            let spot = SpotCheck {
                after: disputed.map_or(self.rounds.settled, |spot| spot.after),
                status: if is_retried { Status::Disputed } else { Status::Latest },
                repetitions,
                time_ms,
                seat,
                policy: checks.policy,
                result: *result,
            };

            if self.counts_spot_check(node, member, &spot) {
                self.note_spot_addresses(checked);
                self.set_spot_check(*node, Some(spot));
                self.note_spot_outage(*node, &spot, effects);
                count += 1;
            } else if disputed.is_some() {
                self.set_spot_check(*node, None);
            }
        }

        self.checks.note_spot_checks(Some(effects.index));
        Ok(Reply::Changed { count })
    }

    fn counts_spot_check(&self, node: &NodeId, member: &Member, spot: &SpotCheck) -> bool {
        match spot.outcome() {
            CheckOutcome::Passed => true,
            // Its reason is better than no result, but replaces none.
            CheckOutcome::Unknown => member.stored_spot_check().is_none() && self.needs_spot_check(member),
            CheckOutcome::Failed if !self.is_in_pool(member) => true,
            // One check can show neither a common cause nor a bad route, so these cases are left to the rounds.
            CheckOutcome::Failed => {
                let is_shared = member.profile.place().is_some_and(|place| place.is_old);
                let has_passed_here = member.hot.passed_by == 0 || spot.seat.is_in(member.hot.passed_by);
                let has_others = self.members.iter().any(|(key, other)| key != node && self.is_in_pool(other));
                !is_shared && has_passed_here && has_others && !spot.result.verdict.is_silence()
            }
        }
    }

    /// Load balancers get the addresses at which a name has passed.
    fn note_spot_addresses(&mut self, checked: &SpotResult) {
        if checked.result.verdict.outcome == CheckOutcome::Passed
            && matches!(checked.endpoint.host, Host::Name(_))
            && let Some(data) = self.members.get_mut(&checked.node).and_then(|member| member.profile.service.as_mut())
        {
            data.resolved = checked.address.or(data.resolved);
            data.resolved_ipv6 = checked.ipv6.or(data.resolved_ipv6);
        }
    }

    fn set_spot_check(&mut self, node: NodeId, spot: Option<SpotCheck>) {
        let Some(member) = self.members.get_mut(&node) else { return };
        if let Some(data) = &mut member.profile.service {
            data.spot = spot;
        }
    }

    /// Compares the spot checks with the findings of a round, of which there is one for each member. Call this after the
    /// renewal of the pool.
    pub(super) fn review_spot_checks(&mut self, findings: &[Finding], base: RoundId) {
        let mut changes = Vec::new();
        for ((node, member), finding) in self.members.iter().zip(findings) {
            let Some(before) = member.stored_spot_check() else { continue };
            let outcome = match finding {
                Finding::Passed { .. } => CheckOutcome::Passed,
                Finding::Shared(_) | Finding::CatchingUp { .. } | Finding::Failed { .. } => CheckOutcome::Failed,
                Finding::Gone | Finding::NoResult => CheckOutcome::Unknown,
            };
            let has_place = member.profile.place().is_some();
            let after = self.spot_check(member).and_then(|spot| spot.after_round(outcome, has_place, base));
            if after != Some(*before) {
                changes.push((*node, after));
            }
        }

        for (node, spot) in changes {
            self.set_spot_check(node, spot);
        }
    }

    /// Forgets the spot checks of a backup, which may be old.
    pub(super) fn forget_spot_checks(&mut self) {
        let checked = self.members.iter().filter(|(_, member)| member.stored_spot_check().is_some());
        for node in checked.map(|(node, _)| *node).collect::<Vec<_>>() {
            self.set_spot_check(node, None);
        }
        self.checks.note_spot_checks(None);
    }
}

#[cfg(test)]
mod tests;
