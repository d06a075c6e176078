//! Carries the results of checks over when the feature level rises.

use crate::model::checks::damping::legacy::Backoff;
use crate::model::checks::failure::PATIENCE_ROUNDS;
use crate::model::checks::{Failure, PoolPlace, Renewal};
use crate::{Feature, FeatureLevel, State};

impl State {
    /// Call this when the feature level has risen from `from`.
    pub(crate) fn upgrade_checks(&mut self, from: FeatureLevel) {
        if !from.has(Feature::PoolPlaces) && self.has(Feature::PoolPlaces) {
            self.start_places();
        }
        if !from.has(Feature::OwnFailures) && self.has(Feature::OwnFailures) {
            self.upgrade_services();
        }
        if !from.has(Feature::GradualDamping) && self.has(Feature::GradualDamping) {
            self.upgrade_backoffs();
        }
    }

    fn start_places(&mut self) {
        let round = self.rounds.settled;
        for member in self.members.values_mut().filter(|member| member.has_trusted_pass()) {
            let ip = member.profile.approved_endpoint().is_none().then_some(member.profile.ip);
            member.profile.set_place(round, Some(PoolPlace::current(ip)), None);
            self.checks.renew_pool(Renewal::new(round, self.rounds.settled_ms));
        }
    }

    fn upgrade_services(&mut self) {
        let settled = self.rounds.settled;
        for member in self.members.values_mut().filter(|member| member.profile.service.is_some()) {
            let Some(data) = &mut member.profile.service else { continue };
            data.failure = data.legacy_failure.take().map(|failure| failure.upgraded(settled));
            if data.has_passed.take() == Some(false) && data.failure.is_none() && data.patience_used > 0 {
                data.failure = Some(Failure { is_own: data.patience_used >= PATIENCE_ROUNDS, ..Failure::new(settled) });
            }

            data.withdrawn = data.former_place.take().map(|(ip, _)| PoolPlace::current(Some(ip)));
            data.backoff = data.relapses.take().map(|relapses| Backoff {
                recoveries: relapses.count.saturating_add(relapses.passing_since.is_some().into()),
                recovered: relapses.passing_since.unwrap_or_default(),
                is_failing: relapses.passing_since.is_none(),
                was_silent: false,
            });
        }

        if let Some(renewal) = self.checks.renewal_mut() {
            renewal.is_interrupted = renewal.missed.is_some();
        }
    }

    fn upgrade_backoffs(&mut self) {
        let settled = self.rounds.settled;
        for member in self.members.values_mut().filter(|member| member.profile.service.is_some()) {
            let Some(data) = &mut member.profile.service else { continue };
            let Some(backoff) = data.backoff.take() else { continue };
            data.damping = Some(backoff.upgraded(settled));
        }
    }
}
