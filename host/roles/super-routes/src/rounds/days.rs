//! Presence by day, for the bars of a status page: of the network, and of one member.

use std::ops::RangeInclusive;

use api::problem::Problem;
use api::text::format_utc;
use api::view::{Conditions, Percent, UptimeShare};
use axum::extract::State;
use kernel::model::members::Member;
use kernel::model::rounds::ConditionCounts;
use kernel::{NodeId, RoundId, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use serde::Serialize;
use store::{PRESENCE_DAYS, PresenceDay, Store};
use utoipa::ToSchema;

use crate::App;
use crate::nodes::no_member;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};

const DAY_MS: u64 = 86_400_000;

/// Presence in the last 90 days.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DailyPresence {
    /// All 90 days, oldest first. The last one is today by the cluster's time.
    pub days: Vec<DayView>,
    /// The sum of these days; null without data.
    pub total: Option<UptimeShare>,
}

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

impl DailyPresence {
    pub(crate) fn of(stored: &[PresenceDay], now_ms: u64) -> Self {
        let today = now_ms / DAY_MS;

        let mut days = Vec::new();
        let mut total = ConditionCounts::default();
        let mut total_weights = ConditionCounts::default();
        let mut counted_days = 0;
        for day in today.saturating_sub(PRESENCE_DAYS - 1)..=today {
            let stored = stored.iter().find(|stored| stored.day == day).cloned().unwrap_or_default();
            let sums = stored.sums;
            let weights = stored.weights();
            total.add_all(&sums);
            total_weights.add_all(&weights);
            counted_days += u64::from(sums.counted() > 0);

            days.push(DayView {
                date: format_utc(day * DAY_MS).chars().take(10).collect(),
                rounds: stored.rounds,
                up: sums.up,
                down: sums.down,
                out: sums.out,
                suspect: sums.doubtful,
                maintenance: sums.maintenance,
                unknown: sums.unobserved,
                weights: weights.into(),
                up_percent: Percent::of_uptime(&weights),
                longest_pause_ms: stored.longest_pause_ms(now_ms),
            });
        }

        Self { days, total: UptimeShare::of(&total, &total_weights, counted_days) }
    }

    /// Returns a function for `App::history` that turns the stored days into the view, with the time of this call.
    fn view_builder(app: &App) -> impl FnOnce(Vec<PresenceDay>, &Cluster) -> Self + Send + use<> {
        let now_ms = app.part.group.now_ms();
        move |stored: Vec<PresenceDay>, state: &Cluster| Self::of(&stored, now_ms.max(state.clock.stamp_ms))
    }

    pub(crate) async fn of_member(
        app: &App,
        freshness: Freshness,
        node: NodeId,
    ) -> Result<ReadResponse<Self>, Problem> {
        let member = app.read(freshness, move |state| {
            let member = state.members.get(&node).ok_or_else(|| no_member(&node, state))?;
            Ok::<_, Problem>((member.profile.number, expected_rounds(&node, member, state)))
        });
        let (number, expected) = member.await?.body?;

        let build_view = Self::view_builder(app);
        app.history(freshness, move |store| store.member_presence_days(number, &expected), build_view).await
    }
}

/// The rounds in which a member was expected in the queue.
pub(crate) fn expected_rounds(node: &NodeId, member: &Member, state: &Cluster) -> RangeInclusive<RoundId> {
    let last = if state.may_return(node, member) { state.rounds.settled } else { member.hot.left_at };
    // A member enters the queue at the end of the round in which it joins.
    member.profile.joined.plus(2)..=last
}

/// Returns the network's uptime on each of the last 90 days.
#[utoipa::path(get, path = "/v1/days", tag = "read", params(ReadQuery), responses((status = 200, body = DailyPresence)))]
pub async fn network_days(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<DailyPresence>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.history(freshness, Store::presence_days, DailyPresence::view_builder(&app)).await
}

/// Returns a member's uptime on each of the last 90 days.
#[utoipa::path(get, path = "/v1/nodes/{node}/days", tag = "read",
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), ReadQuery),
    responses((status = 200, body = DailyPresence)))]
pub async fn node_days(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<DailyPresence>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    DailyPresence::of_member(&app, freshness, node).await
}
