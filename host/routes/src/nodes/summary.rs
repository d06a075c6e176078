//! Counts of members, for clients that would otherwise read the whole list.

use api::problem::Problem;
use api::view::{HeldMember, MemberSummary, MembersByActivity, NetworkHealth, OldPoolView, PoolHealth, non_empty};
use axum::extract::State;
use kernel::State as Cluster;
use kernel::checks::CheckMode;
use kernel::members::Member;
use kernel::policies::decide::Slot;
use kernel::{NodeId, RoundId};
use rest::input::{QueryParams, ReadQuery};

use crate::App;
use crate::nodes::list::STANDINGS;
use crate::nodes::pool::{leader_and_time, own_trouble};
use crate::response::ReadResponse;

/// Maximum number of held members in a summary.
const MAX_LISTED: usize = 100;

/// Counts the members by standing and by what they are doing, and names those whose moves wait for an operator.
///
/// `health` is the state of the network in one sentence.
#[utoipa::path(get, path = "/v1/followers/summary", tag = "read", params(ReadQuery), responses((status = 200, body = MemberSummary)))]
pub async fn member_summary(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<MemberSummary>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let empty = MemberSummary {
        standings: STANDINGS.map(|name| (name.into(), 0)).into(),
        shown_standings: STANDINGS.into_iter().chain(["retired", "expelled"]).map(|name| (name.into(), 0)).collect(),
        ..MemberSummary::default()
    };
    let ((has_leader, now_ms), pool) = (leader_and_time(&app.part), app.caches.pool.clone());
    let finish = move |Tally { summary, members, .. }: Tally, state: &Cluster| {
        let pool = state.running_check().map(|_| PoolHealth {
            size: pool.of(state).len() as u64,
            old: OldPoolView::of(state).map(|old| old.reason),
            is_enforced: state.check_mode() == CheckMode::Enforce,
        });
        let health = NetworkHealth::of(&members, pool, own_trouble(state, has_leader, now_ms), state.meta.suspect);
        MemberSummary { text: summary.counts.text(), health, ..summary }
    };
    let tally = Tally { summary: empty, members: MembersByActivity::default(), held_at: RoundId(0) };
    app.fold_members(freshness, tally, add_member, finish).await
}

/// The members that were counted so far.
#[derive(Clone, Debug)]
struct Tally {
    summary: MemberSummary,
    members: MembersByActivity,
    /// The round of the members in `held`.
    held_at: RoundId,
}

fn add_member(Tally { summary, members, held_at }: &mut Tally, node: &NodeId, member: &Member, state: &Cluster) {
    members.add(node, member, state);
    let hot = &member.hot;
    if let Some(count) = summary.shown_standings.get_mut(summary.counts.add(node, member, state)) {
        *count += 1;
    }
    if let Some(count) = summary.standings.get_mut(hot.standing.name()) {
        *count += 1;
    }
    if state.slot(Slot::Ban).row.has_held_moves && hot.held_by.is_some() && hot.held_at >= *held_at {
        if std::mem::replace(held_at, hot.held_at) < hot.held_at {
            summary.held.clear();
        }
        if summary.held.len() < MAX_LISTED {
            let name = non_empty(&member.profile.name);
            summary.held.push(HeldMember { node: node.to_string(), name, strikes: hot.strikes });
        }
    }
}
