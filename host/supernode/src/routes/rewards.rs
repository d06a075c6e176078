//! The points of members.

use api::problem::Problem;
use api::view::{RewardView, Rewards};
use axum::extract::State;
use kernel::base::id::NodeId;
use rest::access::Caller;
use rest::input::QueryParams;
use rest::paging::{ListQuery, MAX_PAGE_ITEMS, page_links, page_of_map};

use super::App;
use super::response::ReadResponse;

/// Lists the points that members earned, claimed and lost.
#[utoipa::path(get, path = "/v1/rewards", tag = "read", params(ListQuery), responses((status = 200, body = Rewards)))]
pub async fn rewards(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Rewards>, Problem> {
    let (limit, seek) = (query.limit(MAX_PAGE_ITEMS)?, query.seek::<NodeId>()?);
    let shows_addresses = app.shows_addresses(caller);
    let freshness = app.await_freshness(query.level()).await?;
    app.read_limited(freshness, &app.capacity.lists, move |state| {
        let page = page_of_map(&state.members, seek, limit);
        Rewards {
            links: page_links(&page),
            rewards: page.items.iter().map(|(node, member)| RewardView::of(node, member, shows_addresses)).collect(),
            total_issued: state.meta.issued.0,
        }
    })
    .await
}
