//! Rounds and days as series.

use kernel::RoundRecord;
use kernel::model::policies::Slot;
use kernel::model::rounds::ConditionCounts;
use serde::Serialize;
use utoipa::ToSchema;

use crate::members::{NodeCounts, Percent, ReportedView, UptimeShare};
use crate::paging::HistoryLinks;
use crate::status::Conditions;

/// The rounds of one day. For the network, each round counts once for each member that had served within a day.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DayView {
    /// The day in UTC, such as `2026-11-30`.
    pub date: String,
    /// Number of rounds that the cluster settled.
    pub rounds: u64,
    /// Rounds up.
    pub up: u64,
    /// Rounds without an answer, or with a failed enforced check, with or without a strike.
    pub down: u64,
    /// Rounds outside of the queue, as after a ban or a goodbye. The time after a retirement or an expulsion is left out.
    pub out: u64,
    /// Doubtful rounds: the supers saw no service, but may be the cause, as in a suspect round.
    pub suspect: u64,
    /// Rounds without service during declared maintenance.
    pub maintenance: u64,
    /// Rounds in which no super could look.
    pub unknown: u64,
    /// The weights of these rounds. A round weighs its length in ms; below feature level 15, it weighs 1.
    pub weights: Conditions,
    /// The weight of `up` in per cent of that of `up`, `down`, `suspect` and `out`; null if there are no such rounds.
    pub up_percent: Option<Percent>,
    /// The longest time in which the cluster settled no round, ms; null without rounds of feature level 7.
    pub longest_pause_ms: Option<u64>,
}

/// Presence in the last 90 days.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DailyPresence {
    /// All 90 days, oldest first. The last one is today by the cluster's time.
    pub days: Vec<DayView>,
    /// The sum of these days; null without data.
    pub total: Option<UptimeShare>,
}

/// The latest rounds, in buckets.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RoundSeries {
    /// The buckets, oldest first. A complete one ends with a round whose number is a multiple of `step`.
    pub buckets: Vec<RoundBucket>,
}

/// A page of the rounds of one member.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeRounds {
    /// The rounds, oldest first.
    pub rounds: Vec<NodeRound>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// One member in one round.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NodeRound {
    /// Round number.
    pub round: u64,
    /// Time of the settlement, ms since 1970.
    pub time_ms: u64,
    /// Whether the guard distrusted the observations.
    pub suspect: bool,
    /// Whether the member was in the queue.
    pub queued: bool,
    /// The round in one word for people, as in `/v1/nodes`.
    pub condition: &'static str,
    /// What the supers saw, as in `/v1/nodes`; null if the member was banned or had left.
    pub observation: Option<&'static str>,
    /// `up` or `down`; null if the member was not in the queue, or did not serve and had an excuse.
    pub presence: Option<&'static str>,
    /// Whether it answered, and was down because its service failed the check.
    pub failed_check: bool,
    /// Points that it gained or lost; null if there was no decision.
    pub points: Option<i64>,
    /// The lowest round-trip time of a ping at any super, µs; null if no ping was answered, and for a listed member.
    pub rtt_us: Option<u32>,
    /// The supers' merged result of its check, enforced or not: `passed`, `failed` or `unknown`; null if it was not checked.
    pub check_outcome: Option<&'static str>,
    /// Duration of that check, µs, also if it failed; null if none was measured.
    pub check_duration_us: Option<u32>,
    /// What it has reported.
    #[serde(flatten)]
    pub reported: ReportedView,
}

/// Sums over consecutive rounds. Divide them by `rounds` to get means.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct RoundBucket {
    /// The last round.
    pub round: u64,
    /// Time of its settlement, ms since 1970.
    pub time_ms: u64,
    /// Number of rounds. The first and the last bucket can have fewer than `step`.
    pub rounds: u64,
    /// Number of suspect rounds.
    pub suspect_rounds: u64,
    /// Members that were up.
    pub up: u64,
    /// Members that did not answer or failed an enforced check, without an excuse.
    pub down: u64,
    /// Members that did not serve, and had an excuse.
    pub unknown: u64,
    /// Banned members outside of the queue. A member that stays away moves from `down` to here, so plot both.
    pub banned: u64,
    /// Members that had left the queue without a ban, and were neither retired nor expelled.
    pub left: u64,
    /// The members that had served within a day, by their condition. Unlike the counts above, no excuse changes these.
    pub conditions: Conditions,
    #[serde(skip)]
    condition_sums: ConditionCounts,
    /// `conditions` with each round weighed by its length in ms, for an uptime. Below feature level 15, a round weighs 1.
    pub weights: Conditions,
    /// `None` until a round has a length.
    #[serde(skip)]
    weight_sums: Option<ConditionCounts>,
    /// The counts to plot for people. They have all members, and neither an excuse nor a ban lowers `down`.
    pub nodes: NodeCounts,
    /// Points issued.
    pub issued: i64,
    /// Fuel that the reward policy used.
    pub reward_fuel: u64,
    /// Fuel that the ban policy used.
    pub ban_fuel: u64,
}

impl RoundBucket {
    /// Adds the next round.
    pub fn add(&mut self, record: &RoundRecord) {
        let (up, down, unknown) = record.counts;

        self.round = record.round.0;
        self.time_ms = record.now_ms;
        self.rounds += 1;
        self.suspect_rounds += u64::from(record.guard_result.is_suspect());

        self.up += u64::from(up);
        self.down += u64::from(down);
        self.unknown += u64::from(unknown);
        self.banned += u64::from(record.banned.unwrap_or_default());
        self.left += u64::from(record.left.unwrap_or_default());

        let conditions = record.network_conditions();
        if let Some(length_ms) = record.length_ms() {
            let weights = self.weight_sums.get_or_insert_with(|| self.condition_sums.weighed(length_ms));
            weights.add_all(&conditions.weighed(length_ms));
        }
        self.condition_sums.add_all(&conditions);
        self.conditions = self.condition_sums.into();
        self.weights = self.weight_sums.unwrap_or(self.condition_sums).into();
        self.nodes.add_round(record);

        self.issued = self.issued.saturating_add(record.issued.0);
        self.reward_fuel = self.reward_fuel.saturating_add(fuel_of(record, Slot::Reward));
        self.ban_fuel = self.ban_fuel.saturating_add(fuel_of(record, Slot::Ban));
    }
}

fn fuel_of(record: &RoundRecord, slot: Slot) -> u64 {
    record.slots.iter().find(|part| part.slot == slot).map_or(0, |part| part.fuel)
}
