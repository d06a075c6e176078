//! How far back a super's history reaches, and whether that is enough.
//! See `reference/storage.md#how-far-history-reaches`.
//!
//! Balances, payouts and earnings do not need old rounds. Replays do: of the latest statement, and of the rounds that a
//! payout pays for. A replay begins at a stored state, so it also needs the rounds between two of those.
//!
//! The rule counts rounds, so an outage or a wrong clock does not change its verdict.

use crate::base::limits::PAYOUT_WAIT_DAYS;
use crate::model::points::Payout;
use crate::{RoundId, State};

/// The payout period of a cluster that has closed fewer than two payouts.
const ASSUMED_PERIOD_DAYS: u64 = 31;
/// The usual payout period is the longest of this many recent ones, so that an extra payout does not shorten it.
const RECENT_PERIODS: usize = 3;
/// A payout period is extended by itself divided by this. That leaves time to audit a payout, and the warning about a
/// late payout comes before the first round of its period is deleted.
const PERIOD_MARGIN_DIVISOR: u64 = 8;
/// Number of members that are checked for a payout address. Members are ordered by key, so the first are a fair sample.
const SAMPLED_MEMBERS: usize = 100;
/// A complete history gets no warning until it uses its space divided by this.
const YOUNG_DIVISOR: u64 = 10;
/// From this number of rounds on, single uploads of components no longer distort the average size of a round.
const AVERAGED_ROUNDS: u64 = 10_000;
/// A warning ends only when the capacity exceeds the need by the need divided by this, because sizes of rounds vary.
const HYSTERESIS_DIVISOR: u64 = 10;
/// The recommended limit exceeds the need by the need divided by this.
const RESERVE_DIVISOR: u64 = 4;

/// What the store measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryUsage {
    /// The oldest stored round, or the one after `newest` if none is stored.
    pub oldest: RoundId,
    /// The time of that round, ms since 1970; `None` if no round is stored.
    pub oldest_ms: Option<u64>,
    /// The last settled round in the file, which can be behind the state.
    pub newest: RoundId,
    /// The space of all stored rounds, with their commands and stored states.
    pub bytes: u64,
    /// The space that a typical recent round takes; `None` while too few rounds are stored.
    pub recent_round_bytes: Option<u64>,
    /// The part of `history.max_bytes` that rounds may use, in percent.
    pub share_percent: u64,
    /// Rounds between two stored states.
    pub keyframe_rounds: u64,
}

impl HistoryUsage {
    const fn is_complete(&self) -> bool {
        self.oldest.0 <= 1
    }

    /// The expected space of each further round. Recent rounds show growth at once, and the average includes rare
    /// commands and ledger lines.
    fn round_bytes(&self) -> Option<u64> {
        let rounds = self.newest.next().0.saturating_sub(self.oldest.0);
        let average = self.bytes.checked_div(rounds).filter(|_| rounds >= AVERAGED_ROUNDS || !self.is_complete());
        self.recent_round_bytes.max(average).filter(|bytes| *bytes > 0)
    }
}

/// What the state says about the use of history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryDemand {
    pub settled: RoundId,
    /// Length of a round.
    pub interval_ms: u64,
    /// Rounds between two statements; `None` if the cluster makes none.
    pub statement_rounds: Option<u64>,
    /// Rounds of a payout period; `None` if the cluster does not use payouts.
    pub payout_rounds: Option<u64>,
}

impl HistoryDemand {
    /// Takes a time that does not depend on the size of the state.
    pub fn of(state: &State) -> Self {
        Self {
            settled: state.rounds.settled,
            interval_ms: state.settings.active.interval_ms,
            statement_rounds: state.statement_rounds(),
            payout_rounds: payout_rounds(state),
        }
    }

    /// The largest need comes first.
    fn needs(&self, keyframe_rounds: u64) -> Vec<Need> {
        let payout = self.payout_rounds.map(|rounds| with_margin(rounds, PERIOD_MARGIN_DIVISOR));
        let periods =
            [(Purpose::Payout, payout), (Purpose::Statement, self.statement_rounds), (Purpose::Audit, Some(1))];

        let mut needs = Vec::new();
        for (purpose, rounds) in periods {
            if let Some(rounds) = rounds {
                needs.push(Need { purpose, rounds: rounds.saturating_add(keyframe_rounds) });
            }
        }
        needs.sort_by_key(|need| core::cmp::Reverse(need.rounds));
        needs
    }
}

/// The longer of the usual payout period and the open one.
fn payout_rounds(state: &State) -> Option<u64> {
    let settings = &state.settings.active;
    let assumed = settings.rounds_in_days(ASSUMED_PERIOD_DAYS);

    let newest_first = state.ledger.payouts.values().rev();
    let recent = newest_first.clone().zip(newest_first.skip(1)).take(RECENT_PERIODS);
    let usual = recent.map(|(later, earlier)| rounds_between(state, earlier, later)).max().unwrap_or(assumed);

    // No limit would be enough for a cluster that has stopped paying.
    let abandoned_after = settings.rounds_in_days(PAYOUT_WAIT_DAYS).max(usual.saturating_mul(2));
    let open =
        state.ledger.payouts.values().next_back().map(|last| state.rounds.settled.0.saturating_sub(last.round.0));
    match open.filter(|open| *open <= abandoned_after) {
        Some(open) => Some(usual.max(open)),
        None if most_members_expect_payouts(state) => Some(assumed),
        None => None,
    }
}

/// The time between two payouts, in rounds of the present length.
fn rounds_between(state: &State, earlier: &Payout, later: &Payout) -> u64 {
    let start_ms = state.clock.ordered_ms(earlier.index, earlier.time_ms);
    let end_ms = state.clock.ordered_ms(later.index, later.time_ms);

    // The time is too long after an outage or a jump of the clock; the count, if rounds have become longer since.
    let by_time = end_ms.saturating_sub(start_ms) / state.settings.active.interval_ms.max(1);
    let by_count = later.round.0.saturating_sub(earlier.round.0);
    by_time.min(by_count)
}

/// Any member can set a payout address, so a few of them do not show that the operator pays.
fn most_members_expect_payouts(state: &State) -> bool {
    let sample = state.members.values().take(SAMPLED_MEMBERS);
    2 * sample.filter(|member| member.payout_address().is_some()).count() > state.members.len().min(SAMPLED_MEMBERS)
}

crate::named_enum! {
    /// What history is needed for.
    pub enum Purpose {
        /// To audit and explain all rounds of a payout period.
        Payout = "payout",
        /// To rebuild the latest statement.
        Statement = "statement",
        /// To audit at least the latest round.
        Audit = "audit",
    }
}

/// The number of rounds that history must have for a purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Need {
    pub purpose: Purpose,
    pub rounds: u64,
}

/// Why history does not meet some needs. Each list has the largest need first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// The limit is too low at the present rate. The rounds may not be deleted yet.
    LimitTooLow(Vec<Need>),
    /// The limit is high enough, but needed rounds were deleted: under an earlier limit, or by the super whose snapshot
    /// or backup this history comes from. Only time helps.
    Refilling(Vec<Need>),
}

/// How far back history reaches, and how far it should.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// The oldest stored round and its time, ms since 1970; `None` if the file has no round.
    pub since: Option<(RoundId, u64)>,
    /// Number of rounds from the oldest stored one to the last settled one.
    pub rounds: u64,
    /// Whether no round was deleted.
    pub is_complete: bool,
    /// Length of a round.
    pub interval_ms: u64,
    /// The value of `history.max_bytes`.
    pub max_bytes: u64,
    /// Number of rounds that the limit holds at the present rate; `None` while the rate is unknown.
    pub capacity_rounds: Option<u64>,
    /// The largest need comes first.
    pub needs: Vec<Need>,
    /// A limit that meets all needs with a reserve, in whole MiB; `None` while the rate is unknown.
    pub sufficient_max_bytes: Option<u64>,
    pub shortfall: Option<Shortfall>,
}

impl Reach {
    /// Compares history with the needs. `was_too_low` is [`Reach::is_limit_too_low`] of the previous result, if any.
    pub fn of(usage: &HistoryUsage, demand: &HistoryDemand, max_bytes: u64, was_too_low: bool) -> Self {
        let needs = demand.needs(usage.keyframe_rounds);
        let rounds = demand.settled.max(usage.newest).next().0.saturating_sub(usage.oldest.0);
        let space = max_bytes.saturating_mul(usage.share_percent) / 100;

        let round_bytes = usage.round_bytes();
        let is_complete = usage.is_complete();
        let capacity_rounds = round_bytes.map(|bytes| space / bytes);
        let sufficient_max_bytes = round_bytes.zip(needs.first()).and_then(|(bytes, largest)| {
            let needed = with_margin(largest.rounds, RESERVE_DIVISOR).saturating_mul(bytes);
            needed.saturating_mul(100).checked_div(usage.share_percent)?.checked_next_multiple_of(1 << 20)
        });

        let is_young = is_complete && usage.bytes < space / YOUNG_DIVISOR;
        // Without a rate, deleted rounds mean that not even one round fits.
        let capacity = capacity_rounds.unwrap_or(if is_complete { u64::MAX } else { 0 });

        let mut over_limit = Vec::new();
        let mut refilling = Vec::new();
        for need in &needs {
            let threshold = if was_too_low { with_margin(need.rounds, HYSTERESIS_DIVISOR) } else { need.rounds };
            if !is_young && capacity < threshold {
                over_limit.push(*need);
            }
            if !is_complete && rounds < need.rounds {
                refilling.push(*need);
            }
        }

        let shortfall = if !over_limit.is_empty() {
            Some(Shortfall::LimitTooLow(over_limit))
        } else if !refilling.is_empty() {
            Some(Shortfall::Refilling(refilling))
        } else {
            None
        };

        Self {
            since: usage.oldest_ms.map(|time_ms| (usage.oldest, time_ms)),
            rounds,
            is_complete,
            interval_ms: demand.interval_ms,
            max_bytes,
            capacity_rounds,
            needs,
            sufficient_max_bytes,
            shortfall,
        }
    }

    /// Whether an operator should raise the limit.
    pub const fn is_limit_too_low(&self) -> bool {
        matches!(self.shortfall, Some(Shortfall::LimitTooLow(_)))
    }

    /// The time that a number of rounds take at their present length, ms.
    pub const fn duration_ms(&self, rounds: u64) -> u64 {
        rounds.saturating_mul(self.interval_ms)
    }
}

const fn with_margin(rounds: u64, divisor: u64) -> u64 {
    rounds.saturating_add(rounds / divisor)
}

#[cfg(test)]
mod tests;
