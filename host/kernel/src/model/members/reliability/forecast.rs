//! The chance that a member goes down, from its own failure rate.
//!
//! A member fails in each hour with a chance of its own, which is estimated from its failures and its hours up. The
//! [`Prior`] is a beta distribution of that chance: it gives a member with a short past a sensible estimate. All
//! arithmetic is in integers, so that every replica gives the same answer.

use minicbor::{Decode, Encode};

use crate::Settings;
use crate::model::rounds::Presence;

/// The hours that forecasts look ahead.
pub const HORIZON_HOURS: [u32; 3] = [1, 6, 24];
/// Certainty, or 100 %, in millionths.
pub const MILLION: u32 = 1_000_000;
/// Each hour, the counts lose one part in this many. They halve in 177 hours.
const DECAY: u32 = 256;

/// The past that every member is assumed to start with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prior {
    /// Failures, in thousandths.
    pub failures_milli: u64,
    /// Hours up, in thousandths.
    pub hours_milli: u64,
}

impl Prior {
    /// The largest value of each field: 1,000 failures or hours.
    pub const MAX_MILLI: u64 = 1_000_000;

    /// The prior that the settings name.
    pub const fn of(settings: &Settings) -> Self {
        Self { failures_milli: settings.prior_failures_milli, hours_milli: settings.prior_hours_milli }
    }
}

/// A member's recent failures and hours up. Older hours count less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct FailureRate {
    /// Failures, in parts of [`FailureRate::ONE`].
    #[n(0)]
    pub failures: u32,
    /// Hours up, in parts of [`FailureRate::ONE`].
    #[n(1)]
    pub hours: u32,
    /// Whether the member was up in the last hour in which its presence was known.
    #[n(2)]
    pub is_up: bool,
}

impl FailureRate {
    /// One failure, or one hour.
    pub const ONE: u32 = 1 << 16;

    /// Adds the presence at the end of an hour. An unknown hour is left out.
    pub fn add_hour(&mut self, presence: Presence) {
        if presence == Presence::Unknown {
            return;
        }
        let is_up = presence == Presence::Up;
        let next = |count: u32, adds: bool| count - count / DECAY + u32::from(adds) * Self::ONE;
        *self = Self { failures: next(self.failures, self.is_up && !is_up), hours: next(self.hours, is_up), is_up };
    }

    /// The chances that a member that is up is down within each of [`HORIZON_HOURS`], in millionths.
    pub fn chances(self, prior: Prior) -> [u32; 3] {
        const CERTAIN: u64 = 1 << 32;
        let one = u64::from(Self::ONE);
        let parts = |milli: u64| (milli.clamp(1, Prior::MAX_MILLI) * one + 500) / 1_000;
        let failures = u64::from(self.failures) + parts(prior.failures_milli);
        let mut hours = u64::from(self.hours) + parts(prior.hours_milli);

        let mut stays_up = CERTAIN;
        let mut ahead = 0;
        HORIZON_HOURS.map(|horizon| {
            // Each hour without a failure makes a failure in the next one a little less likely.
            while ahead < horizon {
                stays_up = stays_up.saturating_mul(hours) / (hours + failures);
                (hours, ahead) = (hours + one, ahead + 1);
            }
            ((CERTAIN - stays_up) * u64::from(MILLION) / CERTAIN) as u32
        })
    }
}
