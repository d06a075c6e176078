//! Uptimes and forecasts as JSON, and in words.

use std::borrow::Cow;
use std::fmt;

use kernel::base::format::{pluralize, rounds};
use kernel::model::members::reliability::forecast::MILLION;
use kernel::model::rounds::ConditionCounts;
use kernel::rules::members::reliability::NoForecast;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;

use crate::status::Conditions;
use crate::typed::Typed;

/// A share in per cent, from 0 to 100.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(value_type = f64)]
pub struct Percent(pub u32);

/// Millionths in one per cent.
const PER_CENT: u32 = MILLION / 100;

impl Percent {
    /// A part of a whole, rounded down; `None` if the whole is 0.
    pub fn of_share(part: u64, whole: u64) -> Option<Self> {
        (u128::from(part.min(whole)) * u128::from(MILLION)).checked_div(whole.into()).map(|share| Self(share as u32))
    }

    /// The uptime of rounds with these weights; `None` if none of them counts.
    pub fn of_uptime(weights: &ConditionCounts) -> Option<Self> {
        Self::of_share(weights.up, weights.counted())
    }

    /// The share from 0 to 1,000,000.
    pub const fn millionths(self) -> u32 {
        self.0
    }

    /// The share from 0 to 1.
    pub fn ratio(self) -> f64 {
        f64::from(self.0) / f64::from(MILLION)
    }

    /// The text of a chance. It has few digits and is never certain, because it is an estimate.
    pub fn chance_text(self) -> String {
        match self.0 {
            0..1_000 => "under 0.1 %".into(),
            1_000..9_500 => format!("{:.1} %", self.ratio() * 100.0),
            9_500..=990_000 => format!("{:.0} %", self.ratio() * 100.0),
            _ => "over 99 %".into(),
        }
    }
}

/// At most two decimals, rounded down: only a node without any miss has 100 %.
impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} %", f64::from(self.0 / 100) / 100.0)
    }
}

impl Serialize for Percent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(f64::from(self.0) / f64::from(PER_CENT))
    }
}

impl<'de> Deserialize<'de> for Percent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        f64::deserialize(deserializer).map(|percent| Self((percent * f64::from(PER_CENT)).round() as u32))
    }
}

/// A node's failures and its forecast. The chances are null in a cluster's first week, and for a node that is new or
/// not up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
pub struct ForecastColumns {
    /// How often in the last 7 days it was down at the end of an hour, after being up at the end of the hour before.
    pub failures_7d: Option<u32>,
    /// Chance of such a failure within 1 hour.
    pub down_1h_percent: Option<Percent>,
    /// Chance of such a failure within 6 hours.
    pub down_6h_percent: Option<Percent>,
    /// Chance of such a failure within 24 hours.
    pub down_24h_percent: Option<Percent>,
}

/// Uptimes and forecast in the list of nodes; null for other roles than followers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize, ToSchema)]
pub struct ReliabilityColumns {
    /// The time up as a share of the time in which the node was up or to blame, in this hour and the one before. It is
    /// meant for programs and for sorting; the uptime for people is the `total` of `/v1/nodes/{node}/days`.
    pub uptime_hour_percent: Option<Percent>,
    /// The same in this hour and the 24 before.
    pub uptime_day_percent: Option<Percent>,
    /// The same on this day (UTC) and the 30 before.
    pub uptime_month_percent: Option<Percent>,
    /// Failures and forecast.
    #[serde(flatten)]
    pub forecast: ForecastColumns,
}

/// A node's share of the time up in one period, for programs. Bans, suspect rounds and excused rounds do not count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UptimeView {
    /// `hour`, `day` or `month`.
    pub period: Cow<'static, str>,
    /// Length of the period, ms. It begins with a full hour or day, and ends with the last settled round.
    pub length_ms: u64,
    /// The time in which the node answered, in rounds of the present length.
    pub rounds_up: u32,
    /// The time in which it could have answered and did not, in such rounds.
    pub rounds_down: u32,
    /// Share of this time in which it answered; null if there is none.
    pub percent: Option<Percent>,
    /// The median of the nodes in the queue.
    pub median_percent: Option<Percent>,
}

/// The uptime that people read: the sum of the last 90 days. Bans, goodbyes and doubtful rounds count as not up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ShareWithBans)]
pub struct UptimeShare {
    /// Number of days that have such rounds.
    pub days: u64,
    /// Rounds up.
    pub rounds_up: u64,
    /// Rounds up, down, doubtful, or outside of the queue.
    pub rounds: u64,
    /// `rounds_up` in per cent of `rounds`, where each round weighs its length.
    pub percent: Percent,
    /// Of `rounds`, the doubtful ones: the supers saw no service, but may be the cause.
    pub suspect: u64,
    /// Rounds without service during declared maintenance. They are not among `rounds`.
    pub maintenance: u64,
    /// Rounds in which no super could look. They are not among `rounds`.
    pub unknown: u64,
    /// The weights of all these rounds, from which `percent` follows. A round weighs its length in ms; below feature
    /// level 15, it weighs 1.
    #[serde(default)]
    #[schema(required = true)]
    pub weights: Conditions,
}

impl UptimeShare {
    /// The uptime of these rounds; `None` if none of them counts.
    pub fn of(sums: &ConditionCounts, weights: &ConditionCounts, days: u64) -> Option<Self> {
        Some(Self {
            days,
            rounds_up: sums.up,
            rounds: sums.counted(),
            percent: Percent::of_uptime(weights)?,
            suspect: sums.doubtful,
            maintenance: sums.maintenance,
            unknown: sums.unobserved,
            weights: (*weights).into(),
        })
    }
}

/// The share with its rounds, and the rounds that it doubts or leaves out.
impl fmt::Display for UptimeShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let days = pluralize(&self.days, "day", "days");
        let is_plain_share = Percent::of_share(self.rounds_up, self.rounds) == Some(self.percent);
        let lengths = if is_plain_share { "" } else { " of different lengths" };
        write!(f, "{} (up in {} of {}{lengths} on {days}", self.percent, self.rounds_up, rounds(self.rounds))?;
        if self.suspect > 0 {
            write!(f, ", doubtful in {}", self.suspect)?;
        }

        let left_out = [(self.maintenance, "in maintenance"), (self.unknown, "without a result")];
        let left_out = left_out.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("{count} {why}"));
        let left_out: Vec<String> = left_out.collect();
        if !left_out.is_empty() {
            write!(f, "; not counting {}", left_out.join(" and "))?;
        }

        f.write_str(")")
    }
}

/// How reliable a follower was, and how likely it is to go down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReliabilityView {
    /// Uptime over an hour, a day and a month; empty until the cluster has counted a round, and for a retired node.
    pub uptime: Vec<UptimeView>,
    /// The uptime for people, which is the `total` of `/v1/nodes/{node}/days`; null without data.
    pub with_bans: Option<UptimeShare>,
    /// Failures and forecast.
    #[serde(flatten)]
    pub forecast: ForecastColumns,
    /// Why there is no forecast: `first_week`, `not_up` or `new`; null if there is one.
    #[schema(value_type = Option<String>)]
    pub no_forecast: Option<Typed<NoForecast>>,
}

impl ReliabilityView {
    /// The figures in words, for the node's owner. They mention the forecast only if there is one.
    pub fn sentences(&self) -> Vec<String> {
        let mut sentences = Vec::from_iter(self.with_bans.map(|share| format!("Its uptime is {share}.")));

        let ForecastColumns { down_1h_percent, down_6h_percent, down_24h_percent, .. } = self.forecast;
        let chances = [down_1h_percent, down_6h_percent, down_24h_percent];
        if let [Some(hour), Some(six_hours), Some(day)] = chances.map(|chance| chance.map(Percent::chance_text)) {
            sentences.push(format!(
                "Its chance of going down is {hour} within an hour, {six_hours} within 6 hours and {day} within 24 \
                 hours."
            ));
            sentences.push("This estimate follows from the node's own past, and affects neither pay nor bans.".into());
        }

        sentences
    }
}

/// The median uptime of the nodes in the queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MedianUptime {
    /// `hour`, `day` or `month`.
    pub period: Cow<'static, str>,
    /// The median; null if no node has an uptime.
    pub median_percent: Option<Percent>,
}

/// The forecasts of all nodes for one horizon.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HorizonView {
    /// 1, 6 or 24.
    pub hours: u32,
    /// Number of nodes that are expected to go down within these hours: the sum of their chances.
    pub expected_failures: f64,
    /// Number of nodes with a chance of 50 % or more.
    pub at_risk: u32,
}

/// Uptime and forecast of the whole network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NetworkForecast {
    /// Hours that the cluster must still observe before it makes forecasts; 0 after its first week.
    pub hours_until_forecasts: u32,
    /// Number of nodes with a forecast.
    pub forecasts: u32,
    /// The sums for 1, 6 and 24 hours; empty in the first week.
    pub horizons: Vec<HorizonView>,
    /// The median uptime over an hour, a day and a month.
    pub uptime: Vec<MedianUptime>,
}

/// A follower's uptime and forecast.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeForecast {
    /// The figures.
    #[serde(flatten)]
    pub figures: ReliabilityView,
    /// The same in words, for the node's owner.
    pub sentences: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_uptime_names_the_rounds_that_it_doubts_or_leaves_out() {
        let sums = ConditionCounts { up: 2, down: 1, out: 1, doubtful: 4, maintenance: 5, unobserved: 6 };
        assert_eq!(
            UptimeShare::of(&sums, &sums.weighed(10_000), 2).unwrap().to_string(),
            "25 % (up in 2 of 8 rounds on 2 days, doubtful in 4; not counting 5 in maintenance and 6 without a result)"
        );
        let sums = ConditionCounts { maintenance: 5, ..ConditionCounts::default() };
        assert_eq!(UptimeShare::of(&sums, &sums, 1), None);
    }

    #[test]
    fn texts_never_round_to_certainty() {
        let uptimes = [0, 995_000, 999_999, MILLION].map(|share| Percent(share).to_string());
        assert_eq!(uptimes, ["0 %", "99.5 %", "99.99 %", "100 %"]);
        let chances = [0, 8_254, 53_738, 999_832].map(|chance| Percent(chance).chance_text());
        assert_eq!(chances, ["under 0.1 %", "0.8 %", "5 %", "over 99 %"]);
    }
}
