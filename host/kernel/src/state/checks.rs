//! What the checks of all services have shown together. Each member's own results are in its row.

use super::Part;
use crate::LogIndex;
use crate::model::checks::{Renewal, UsualTimes};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Checks {
    /// `None` until a service passes its check, as always before `Feature::PoolPlaces`.
    pub pool_renewal: Option<Renewal>,
    /// `None` until a service passes its check, as always before `Feature::OwnFailures`.
    pub usual_times: Option<Vec<UsualTimes>>,
    /// Log index of the last [spot checks](crate::rules::checks::spot), for caches that otherwise change only with a round.
    pub spot_checked: Option<LogIndex>,
}

impl Part<Checks> {
    pub(crate) const fn renew_pool(&mut self, renewal: Renewal) {
        self.0.pool_renewal = Some(renewal);
    }

    /// `None` while the pool has never been renewed.
    pub(crate) const fn renewal_mut(&mut self) -> Option<&mut Renewal> {
        self.0.pool_renewal.as_mut()
    }

    pub(crate) const fn forget_renewal(&mut self) {
        self.0.pool_renewal = None;
    }

    pub(crate) fn note_usual_times(&mut self, times: Vec<UsualTimes>) {
        self.0.usual_times = Some(times).filter(|times| !times.is_empty());
    }

    /// Forgets the times that these supers have measured; `seats` has one bit for each.
    pub(crate) fn forget_usual_times(&mut self, seats: u8) {
        super::remove_from(&mut self.0.usual_times, |usual| usual.seat.is_in(seats));
    }

    /// `None` = the spot checks are forgotten.
    pub(crate) const fn note_spot_checks(&mut self, index: Option<LogIndex>) {
        self.0.spot_checked = index;
    }
}
