//! What happened to a member in a round, and how that is shown to people. See `protocol.md#facts`.
//!
//! An [`Observation`] is what the supers saw. Whether the member is to [blame](crate::observe::rounds::blame) for it is another question,
//! and so is whether it gets [traffic](crate::rules::checks::pool). A [`Condition`] is the word that people read. The bars and
//! the uptime of a node and of the network are sums of conditions.
//!
//! The same observation can give different conditions:
//!
//! ```text
//! observation   circumstances                        condition
//! no_answer     none                                 down
//! no_answer     the super may have been cut off      doubtful
//! no_answer     maintenance was declared             maintenance
//! served        any                                  up
//! ```
//!
//! Invariant: no excuse changes an observation, and no excuse makes a member [`Condition::Up`].

use minicbor::{Decode, Encode};

use super::blame::{Excuse, ExcuseKind};
use super::{Presence, Report, bit, fact};
use crate::model::checks::{CheckOutcome, CheckReport};

crate::named_enum! {
    /// What the supers saw of a member in one round.
    #[derive(Default, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Observation {
        /// It answered a ping, and passed its check if checks are enforced. A listed member passed its check.
        #[n(0)]
        Served = "served",
        /// It answered a ping, or is listed. A super failed its check, and none passed it.
        #[n(1)]
        FailedCheck = "failed_check",
        /// It was connected, and answered no ping in time.
        #[n(2)]
        NoAnswer = "no_answer",
        /// It was connected to no super.
        #[n(3)]
        NotSeen = "not_seen",
        /// No super could look, or none could grade the reply of its service.
        #[default]
        #[n(4)]
        Unobserved = "unobserved",
    }
}

crate::named_enum! {
    /// A member's round in one word for people.
    #[derive(Default, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Condition {
        /// It served.
        #[n(0)]
        Up = "up",
        /// It did not serve, with or without a strike.
        #[n(1)]
        Down = "down",
        /// It did not serve as far as the supers saw, but they may be the cause.
        #[n(2)]
        Doubtful = "doubtful",
        /// It did not serve during declared maintenance.
        #[n(3)]
        Maintenance = "maintenance",
        /// Nobody could look.
        #[default]
        #[n(4)]
        Unobserved = "unobserved",
        /// It was banned, or had left.
        #[n(5)]
        Out = "out",
    }
}

impl Condition {
    /// The condition of a member in the queue.
    pub(crate) fn of(
        observation: Observation,
        excuse: Option<Excuse>,
        is_suspect: bool,
        has_maintenance: bool,
    ) -> Self {
        if observation == Observation::Served {
            return Self::Up;
        }
        if has_maintenance {
            return Self::Maintenance;
        }
        if observation == Observation::Unobserved {
            return Self::Unobserved;
        }

        // Other excuses spare the member a strike, but leave no doubt that it did not serve.
        let is_silence_doubted = excuse.is_some_and(|excuse| excuse.kind.doubts_silence());
        if is_suspect || is_silence_doubted {
            return Self::Doubtful;
        }
        Self::Down
    }
}

/// One member in one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct RoundFacts {
    #[n(0)]
    pub observation: Observation,
    #[n(1)]
    pub condition: Condition,
    /// Why it got no strike although it did not serve; `None` if it served, or is to blame.
    #[n(2)]
    pub excuse: Option<Excuse>,
}

impl RoundFacts {
    /// A member that served.
    pub const SERVED: Self = Self { observation: Observation::Served, condition: Condition::Up, excuse: None };

    /// The member at a position of a report. `has_maintenance` is the flag that the policies got.
    pub fn of(report: &Report, at: usize, has_maintenance: bool) -> Self {
        let observation = report.observation(at);
        let is_suspect = report.guard_result.is_suspect();
        Self {
            observation,
            condition: Condition::of(observation, report.stored_excuse(at), is_suspect, has_maintenance),
            excuse: report.excuse(at, has_maintenance),
        }
    }

    /// Whether this excuse applied.
    pub fn has_excuse(&self, kind: ExcuseKind) -> bool {
        self.excuse.is_some_and(|excuse| excuse.kind == kind)
    }
}

impl Report {
    pub(crate) fn is_listed(&self, at: usize) -> bool {
        self.has_fact(at, fact::LISTED)
    }

    /// The checks, if they decide whether the member at a position served. A listed member has nothing else to show.
    pub(crate) fn deciding_checks(&self, at: usize) -> Option<&CheckReport> {
        if self.is_listed(at) { self.checks.as_deref() } else { self.enforced_checks() }
    }

    /// The supers that looked for the member at a position, and those that found it, one bit per seat. Every super that has a
    /// result for a listed member has done both.
    pub(crate) fn contacts(&self, at: usize) -> (u8, u8) {
        if self.is_listed(at)
            && let Some(checks) = self.checks.as_deref()
        {
            let seats = checks.by_seat(at).fold(0, |seats, (seat, _)| seats | bit(seat));
            return (seats, seats);
        }

        let pinged = self.pinged.get(at).copied().unwrap_or_default();
        let answered = self.answered.get(at).copied().unwrap_or_default();
        (pinged, answered)
    }

    /// What the supers saw of the member at a position.
    pub fn observation(&self, at: usize) -> Observation {
        // The reports of simulations have a presence without the pings behind it.
        let presence = self.presence(at);
        if presence == Presence::Up {
            return Observation::Served;
        }

        // One answer outweighs silence at the other supers, and a listed member needs none. Only a check can fail it.
        let has_answered = self.answered.get(at).is_some_and(|seats| *seats != 0);
        if has_answered || self.is_listed(at) {
            return match self.deciding_checks(at).map(|checks| checks.outcome(at)) {
                None if self.is_listed(at) => Observation::Unobserved,
                None | Some(CheckOutcome::Passed) => Observation::Served,
                Some(CheckOutcome::Failed) => Observation::FailedCheck,
                Some(CheckOutcome::Unknown) => Observation::Unobserved,
            };
        }

        // The member answered nobody. That is an observation only if a super had a fair chance to hear it.
        if self.has_fact(at, fact::MISSED) {
            return Observation::NoAnswer;
        }
        if self.has_fact(at, fact::ABSENT) || presence == Presence::Down {
            return Observation::NotSeen;
        }
        Observation::Unobserved
    }
}

/// Numbers of members or of rounds, or the weights of rounds, by their condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct ConditionCounts {
    #[n(0)]
    pub up: u64,
    #[n(1)]
    pub down: u64,
    #[n(2)]
    pub unobserved: u64,
    #[n(3)]
    pub out: u64,
    #[cbor(n(4), default)]
    pub doubtful: u64,
    #[cbor(n(5), default)]
    pub maintenance: u64,
}

impl ConditionCounts {
    pub const fn add(&mut self, condition: Condition, count: u64) {
        let sum = match condition {
            Condition::Up => &mut self.up,
            Condition::Down => &mut self.down,
            Condition::Doubtful => &mut self.doubtful,
            Condition::Maintenance => &mut self.maintenance,
            Condition::Unobserved => &mut self.unobserved,
            Condition::Out => &mut self.out,
        };
        *sum = sum.saturating_add(count);
    }

    pub const fn get(&self, condition: Condition) -> u64 {
        match condition {
            Condition::Up => self.up,
            Condition::Down => self.down,
            Condition::Doubtful => self.doubtful,
            Condition::Maintenance => self.maintenance,
            Condition::Unobserved => self.unobserved,
            Condition::Out => self.out,
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        for condition in Condition::ALL {
            self.add(condition, other.get(condition));
        }
    }

    /// The weights of rounds that all have this length.
    pub fn weighed(&self, length_ms: u32) -> Self {
        let mut weights = Self::default();
        for condition in Condition::ALL {
            weights.add(condition, self.get(condition).saturating_mul(length_ms.into()));
        }
        weights
    }

    pub const fn total(&self) -> u64 {
        self.counted().saturating_add(self.maintenance).saturating_add(self.unobserved)
    }

    /// The denominator of every uptime that people read, whose numerator is `up`. Doubt counts against the uptime,
    /// because a node that died in a large outage would otherwise keep its 100 %.
    pub const fn counted(&self) -> u64 {
        self.up.saturating_add(self.down).saturating_add(self.doubtful).saturating_add(self.out)
    }
}
