//! Counts of members, for clients that would otherwise read the whole list.

use api::problem::Problem;
use api::view::{HeldMember, MemberSummary, non_empty};
use axum::extract::State;
use kernel::State as Cluster;
use kernel::members::Member;
use kernel::policies::decide::Slot;
use kernel::{NodeId, RoundId};
use rest::input::{QueryParams, ReadQuery};

use crate::App;
use crate::nodes::list::STANDINGS;
use crate::response::ReadResponse;

/// Maximum number of held members in a summary.
const MAX_LISTED: usize = 100;

/// Counts the members by standing and by what they are doing, and names those whose moves wait for an operator.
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
    let finish =
        |(summary, _): (MemberSummary, RoundId), _: &Cluster| MemberSummary { text: summary.counts.text(), ..summary };
    app.fold_members(freshness, (empty, RoundId(0)), add_member, finish).await
}

/// `held_at` is the round of the members in `held`.
fn add_member((summary, held_at): &mut (MemberSummary, RoundId), node: &NodeId, member: &Member, state: &Cluster) {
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
