//! Presence by day, for the bars of a status page: of the network, and of one member.

use std::ops::RangeInclusive;

use api::members::{Percent, UptimeShare};
use api::problem::Problem;
use api::rounds::{DailyPresence, DayView};
use api::text::format_utc;
use axum::extract::State;
use kernel::model::members::Member;
use kernel::model::rounds::ConditionCounts;
use kernel::{NodeId, RoundId, State as Cluster};
use rest::input::{QueryParams, ReadQuery};
use store::{PRESENCE_DAYS, PresenceDay, Store};

use crate::App;
use crate::members::no_member;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};

const DAY_MS: u64 = 86_400_000;

pub(crate) fn daily_presence(stored: &[PresenceDay], now_ms: u64) -> DailyPresence {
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

    DailyPresence { days, total: UptimeShare::of(&total, &total_weights, counted_days) }
}

/// Returns a function for `App::history` that turns the stored days into the view, with the time of this call.
fn view_builder(app: &App) -> impl FnOnce(Vec<PresenceDay>, &Cluster) -> DailyPresence + Send + use<> {
    let now_ms = app.part.group.now_ms();
    move |stored: Vec<PresenceDay>, state: &Cluster| daily_presence(&stored, now_ms.max(state.clock.stamp_ms))
}

pub(crate) async fn member_days(
    app: &App,
    freshness: Freshness,
    node: NodeId,
) -> Result<ReadResponse<DailyPresence>, Problem> {
    let member = app.read(freshness, move |state| {
        let member = state.members.get(&node).ok_or_else(|| no_member(&node, state))?;
        Ok::<_, Problem>((member.profile.number, expected_rounds(&node, member, state)))
    });
    let (number, expected) = member.await?.body?;

    let build_view = view_builder(app);
    app.history(freshness, move |store| store.member_presence_days(number, &expected), build_view).await
}

/// The rounds in which a member was expected in the queue.
pub(crate) fn expected_rounds(node: &NodeId, member: &Member, state: &Cluster) -> RangeInclusive<RoundId> {
    let last = if state.may_return(node, member) { state.rounds.settled } else { member.hot.left_at };
    // A member enters the queue at the end of the round in which it joins.
    member.profile.joined.plus(2)..=last
}

pub async fn network_days(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<DailyPresence>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.history(freshness, Store::presence_days, view_builder(&app)).await
}

pub async fn node_days(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<DailyPresence>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    member_days(&app, freshness, node).await
}
