//! How far back a super's history reaches, as JSON and in words.

use kernel::base::format::{format_duration, rounds};
use kernel::replay::history_reach::{Need, Purpose, Reach, Shortfall};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::paging::SinceView;
use crate::status::Alert;
use crate::text::format_utc;
use crate::typed::Typed;
use crate::units::Unit;

/// How far back the history of this super reaches. Durations assume the present length of a round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryReach {
    /// The oldest stored round; null until a round has reached the disk.
    pub since: Option<SinceView>,
    /// Whether history has every round of the cluster.
    pub complete: bool,
    /// Number of stored rounds.
    pub rounds: u64,
    /// The duration of these rounds, ms.
    pub duration_ms: u64,
    /// The value of `history.max_bytes` on this super.
    pub max_bytes: u64,
    /// Number of rounds that this limit holds at the present rate; null while too few rounds are stored.
    pub capacity_rounds: Option<u64>,
    /// The duration of these rounds, ms.
    pub capacity_ms: Option<u64>,
    /// How much history the cluster needs, the largest need first.
    pub needs: Vec<HistoryNeed>,
    /// A value of `history.max_bytes` that meets all needs with a reserve; null while too few rounds are stored.
    pub sufficient_max_bytes: Option<u64>,
    /// Null if history meets all needs. The code `history_short` means that the limit is too low, which is also an
    /// alert. `history_refilling` means that the limit is high enough, but needed rounds were deleted earlier.
    pub warning: Option<Alert>,
}

/// The history that one purpose needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryNeed {
    /// `payout` to audit a whole payout period, `statement` to serve the latest statement, or `audit` to audit at all.
    #[schema(value_type = String)]
    pub purpose: Typed<Purpose>,
    /// Number of rounds.
    pub rounds: u64,
    /// The duration of these rounds, ms.
    pub duration_ms: u64,
}

impl HistoryReach {
    /// The code of the alert about a limit that is too low.
    pub const ALERT_CODE: &str = crate::status::AlertCode::HistoryShort.name();

    /// The stored rounds and the capacity in one line.
    pub fn text(&self) -> String {
        let count = rounds(self.rounds);
        let stored = match (self.complete, self.since) {
            (true, None) => format!("complete, {count}"),
            (true, Some(since)) => format!("complete, {count} since {}", format_utc(since.time_ms)),
            (false, None) => "no round is stored".into(),
            (false, Some(since)) => {
                format!("{}, {count} since {}", format_duration(self.duration_ms), format_utc(since.time_ms))
            }
        };

        let capacity = self.capacity_ms.map(|ms| format!("; the limit holds about {}", format_duration(ms)));
        stored + &capacity.unwrap_or_default()
    }
}

impl From<&Reach> for HistoryReach {
    fn from(reach: &Reach) -> Self {
        let need = |need: &Need| HistoryNeed {
            purpose: need.purpose.into(),
            rounds: need.rounds,
            duration_ms: reach.duration_ms(need.rounds),
        };
        Self {
            since: reach.since.map(|(round, time_ms)| SinceView { round: Some(round.0), time_ms }),
            complete: reach.is_complete,
            rounds: reach.rounds,
            duration_ms: reach.duration_ms(reach.rounds),
            max_bytes: reach.max_bytes,
            capacity_rounds: reach.capacity_rounds,
            capacity_ms: reach.capacity_rounds.map(|rounds| reach.duration_ms(rounds)),
            needs: reach.needs.iter().map(need).collect(),
            sufficient_max_bytes: reach.sufficient_max_bytes,
            warning: reach.shortfall.as_ref().map(|shortfall| warning(reach, shortfall)),
        }
    }
}

fn warning(reach: &Reach, shortfall: &Shortfall) -> Alert {
    let duration = |rounds| format_duration(reach.duration_ms(rounds));
    let stakes = |needs: &[Need]| {
        let stake = |need: &Need| match (need.purpose, duration(need.rounds)) {
            (Purpose::Payout, time) => {
                format!("a payout period needs {time}, or its first rounds cannot be audited or explained")
            }
            (Purpose::Statement, time) => format!("a statement needs {time}, or owners cannot get the latest one"),
            (Purpose::Audit, time) => format!("an audit needs {time}, or it may find no round to check"),
        };
        needs.iter().map(stake).collect::<Vec<_>>().join("; ")
    };

    match shortfall {
        Shortfall::LimitTooLow(needs) => {
            let capacity = match reach.capacity_rounds {
                Some(rounds @ 1..) => format!("only about {} of rounds", duration(rounds)),
                _ => "not even one round".into(),
            };
            let change = match reach.sufficient_max_bytes {
                Some(bytes) => format!("set history.max_bytes = {bytes} ({})", Unit::Bytes.readable(bytes, 0)),
                None => "raise history.max_bytes".into(),
            };

            Alert::new(
                HistoryReach::ALERT_CODE,
                format!("at the present rate, history.max_bytes holds {capacity}: {}", stakes(needs)),
                format!("{change} in this super's config, and restart it"),
            )
        }
        Shortfall::Refilling(needs) => {
            let missing = needs.first().map_or(0, |largest| largest.rounds.saturating_sub(reach.rounds));
            Alert::new(
                "history_refilling",
                format!("history reaches back only {}: {}", duration(reach.rounds), stakes(needs)),
                format!(
                    "history.max_bytes is high enough, so this ends in about {}; another super or a backup may have \
                     the earlier rounds",
                    duration(missing)
                ),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use kernel::RoundId;

    use super::*;

    const NEEDS: [Need; 2] =
        [Need { purpose: Purpose::Payout, rounds: 50_400 }, Need { purpose: Purpose::Statement, rounds: 616 }];

    fn reach(shortfall: Shortfall) -> Reach {
        Reach {
            since: Some((RoundId(9_001), 1_764_064_502_123)),
            rounds: 600,
            is_complete: false,
            interval_ms: 60_000,
            max_bytes: 1 << 30,
            capacity_rounds: Some(605),
            needs: NEEDS.into(),
            sufficient_max_bytes: Some(105 << 30),
            shortfall: Some(shortfall),
        }
    }

    #[test]
    fn a_warning_names_what_is_at_stake_and_a_sufficient_limit() {
        let view = HistoryReach::from(&reach(Shortfall::LimitTooLow(NEEDS.into())));
        assert_eq!(view.text(), "10 h, 600 rounds since 2025-11-25 09:55:02Z; the limit holds about 10 h 5 min");

        let expected = Alert::new(
            "history_short",
            "at the present rate, history.max_bytes holds only about 10 h 5 min of rounds: a payout period needs \
             35 d, or its first rounds cannot be audited or explained; a statement needs 10 h 16 min, or owners \
             cannot get the latest one",
            "set history.max_bytes = 112742891520 (105 GiB) in this super's config, and restart it",
        );
        assert_eq!(view.warning, Some(expected));
    }

    #[test]
    fn a_history_that_refills_says_how_long_that_takes() {
        let warning = HistoryReach::from(&reach(Shortfall::Refilling(NEEDS.into()))).warning.unwrap();
        assert!(warning.summary.starts_with("history reaches back only 10 h: a payout period"), "{warning:?}");
        assert!(warning.hint.contains("is high enough, so this ends in about 34 d 14 h;"), "{warning:?}");
    }
}
