//! Rounds as time series for plots: of the network, and of one member.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use api::action::ActionKind;
use api::hint;
use api::problem::{Code, Problem};
use api::view::{Conditions, HistoryLinks, NodeCounts, ReportedView};
use axum::extract::State;
use kernel::model::policies::Slot;
use kernel::model::rounds::{Condition, ConditionCounts, Presence};
use kernel::{MemberNumber, NodeId, RoundId, RoundRecord};
use rest::access::Caller;
use rest::input::{QueryParams, ReadLevel};
use rest::list_query;
use rest::paging::{self, HISTORY_PAGE, MAX_PAGE_ITEMS, history_links};
use serde::{Deserialize, Serialize};
use store::{Page, Seek, Since, Store, StoreError};
use supernode::group::Group;
use supernode::round_keys::PositionFinder;
use utoipa::{IntoParams, ToSchema};

use crate::App;
use crate::nodes::no_member;
use crate::path::PathParam;
use crate::response::ReadResponse;

/// Maximum number of rounds in a series. A day has 8,640 rounds of the default length.
const MAX_SERIES_ROUNDS: u64 = 10_000;
/// Largest `step` for the rounds of one member.
const MAX_NODE_STEP: u32 = 1_000_000;

/// Parameters of a series.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SeriesQuery {
    /// Number of rounds per bucket; the default is 1. `step` times `limit` must be at most 10,000.
    #[param(minimum = 1, maximum = 10000)]
    pub step: Option<u16>,
    /// Maximum number of buckets, 1 to 1000; the default is 100.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
    /// How fresh the data must be; the default is `linearizable`.
    pub read: Option<ReadLevel>,
}

impl SeriesQuery {
    pub(crate) fn window(&self) -> Result<Window, Problem> {
        let step = u64::from(self.step.unwrap_or(1));
        let limit = paging::limit(self.limit, HISTORY_PAGE)? as u64;
        if !(1..=MAX_SERIES_ROUNDS).contains(&(step * limit)) {
            let detail = format!("step: {step} times the limit {limit} is not from 1 to {MAX_SERIES_ROUNDS}");
            let hint = hint!["change `step` or `limit`; ", ActionKind::GetRounds, " has older rounds"];
            return Err(Problem::new(Code::BadQuery, detail).hint(hint));
        }

        Ok(Window { step, limit })
    }
}

/// The latest `limit` buckets of `step` rounds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    step: u64,
    limit: u64,
}

impl Window {
    /// The number of a round's bucket. The borders are fixed, so that a plot keeps its shape when rounds are added.
    pub(crate) const fn bucket_of(self, round: RoundId) -> u64 {
        round.0.div_ceil(self.step)
    }

    /// Calls `visit` with the bucket number and the record of each round in the window, oldest first. The records lack
    /// the columns with one value per member.
    pub(crate) fn read(self, store: &Store, mut visit: impl FnMut(u64, RoundRecord)) -> Result<(), StoreError> {
        let last = store.rounds(None, 1)?.items.last().map_or(RoundId(0), |record| record.round);
        let mut after = RoundId(self.bucket_of(last).saturating_sub(self.limit) * self.step);

        while after < last {
            let records = store.rounds(Some(Seek::After(after)), MAX_PAGE_ITEMS.into())?.items;
            after = records.last().map_or(last, |record| record.round);
            for record in records.into_iter().take_while(|record| record.round <= last) {
                visit(self.bucket_of(record.round), record);
            }
        }
        Ok(())
    }
}

/// The latest rounds, in buckets.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RoundSeries {
    /// The buckets, oldest first. A complete one ends with a round whose number is a multiple of `step`.
    pub buckets: Vec<RoundBucket>,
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
    fn add(&mut self, record: &RoundRecord) {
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

/// Returns presence, points and fuel of the latest rounds, summed in buckets.
#[utoipa::path(get, path = "/v1/rounds/series", tag = "read", params(SeriesQuery), responses((status = 200, body = RoundSeries)))]
pub async fn round_series(
    State(app): State<App>,
    QueryParams(query): QueryParams<SeriesQuery>,
) -> Result<ReadResponse<RoundSeries>, Problem> {
    let window = query.window()?;
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    app.history(freshness, move |store| read_buckets(store, window), |buckets, _| RoundSeries { buckets }).await
}

fn read_buckets(store: &Store, window: Window) -> Result<Vec<RoundBucket>, StoreError> {
    let mut buckets = BTreeMap::<u64, RoundBucket>::new();
    window.read(store, |bucket, record| buckets.entry(bucket).or_default().add(&record))?;
    Ok(buckets.into_values().collect())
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

list_query! {
    /// Parameters of the rounds of one member.
    pub struct NodeRoundsQuery {
        ..page,
        /// Only rounds whose number is a multiple of this one; the default is 1.
        #[param(minimum = 1, maximum = 1000000)]
        pub step: Option<u32>,
    }
}

impl NodeRoundsQuery {
    fn step(&self) -> Result<NonZeroU64, Problem> {
        let step = self.step.unwrap_or(1);
        let valid = NonZeroU64::new(step.into()).filter(|_| step <= MAX_NODE_STEP);
        valid.ok_or_else(|| Problem::new(Code::BadQuery, format!("step: {step} is not from 1 to {MAX_NODE_STEP}")))
    }
}

/// Lists a member's presence, points, response times and readings in each round.
///
/// Without a position, this is the newest page. A page has at most 100 rounds, also with a higher `limit`.
#[utoipa::path(get, path = "/v1/nodes/{node}/rounds", tag = "read",
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), NodeRoundsQuery),
    responses((status = 200, body = NodeRounds)))]
pub async fn node_rounds(
    State(app): State<App>,
    caller: Caller,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<NodeRoundsQuery>,
) -> Result<ReadResponse<NodeRounds>, Problem> {
    // The cost of each round grows with the number of members, so pages are short.
    let limit = query.limit(HISTORY_PAGE)?.min(HISTORY_PAGE.into());
    let seek = query.seek::<RoundId>()?;
    let step = query.step()?;

    let freshness = app.await_freshness(query.level()).await?;
    let number = app.read(freshness, move |state| {
        state.members.get(&node).map(|member| member.profile.number).ok_or_else(|| no_member(&node, state))
    });
    let number = number.await?.body?;

    let group = app.part.group.clone();
    let public_inputs = app.part.public_inputs;
    app.history(
        freshness,
        move |store| MemberHistory::read(&group, store, number, store.sampled_rounds(seek, limit, step)?),
        move |MemberHistory { mut rounds, page, since }, state| {
            if !caller.sees_readings(&node, public_inputs, state) {
                for round in &mut rounds {
                    round.reported = ReportedView::default();
                }
            }
            NodeRounds { rounds, links: history_links(&page, seek.as_ref(), since, state) }
        },
    )
    .await
}

/// A page of a member's rounds, with what its links need.
struct MemberHistory {
    rounds: Vec<NodeRound>,
    page: Page<RoundRecord, RoundId>,
    since: Option<Since>,
}

impl MemberHistory {
    fn read(
        group: &Group,
        store: &Store,
        number: MemberNumber,
        page: Page<RoundRecord, RoundId>,
    ) -> Result<Self, StoreError> {
        let mut positions = PositionFinder::new(number);
        let mut rounds = Vec::new();
        for head in &page.items {
            // History may have deleted the round meanwhile.
            let Some(record) = store.round_of_members(head.round, &[number])? else { continue };
            rounds.push(read_node_round(group, store, &record, number, &mut positions)?);
        }

        let since = store.rounds_since()?;
        Ok(Self { rounds, page, since })
    }
}

fn read_node_round(
    group: &Group,
    store: &Store,
    record: &RoundRecord,
    number: MemberNumber,
    positions: &mut PositionFinder,
) -> Result<NodeRound, StoreError> {
    // The record's columns and the settlement's measurements list the members in different orders.
    let column_index = record.members.binary_search(&number).ok();
    let facts = record.facts_of(number);

    let settlement_position = if column_index.is_some() { positions.find(group, store, record)? } else { None };
    let measured = match settlement_position {
        Some(position) => store.measurements(record.index, position)?,
        None => None,
    };
    let measured = measured.as_ref();
    let check = measured.and_then(|measured| measured.check);

    Ok(NodeRound {
        round: record.round.0,
        time_ms: record.now_ms,
        suspect: record.guard_result.is_suspect(),
        queued: column_index.is_some(),
        condition: facts.map_or(Condition::Out, |facts| facts.condition).name(),
        observation: facts.map(|facts| facts.observation.name()),
        presence: column_index.and_then(|at| Presence::from_code(*record.presence.get(at)?).name()),
        failed_check: record.has_failed_check(number),
        points: column_index.and_then(|at| record.points.get(at).copied()),
        rtt_us: measured.and_then(|measured| measured.rtt_us),
        check_outcome: check.map(|check| check.verdict.outcome.name()),
        check_duration_us: check.map(|check| check.duration_us).filter(|us| *us > 0),
        reported: ReportedView::of(measured.and_then(|measured| measured.reported.as_ref())),
    })
}
