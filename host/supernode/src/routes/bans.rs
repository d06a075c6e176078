//! The list of bans.

use api::problem::Problem;
use api::view::{BanView, Bans};
use axum::extract::State;
use kernel::base::standing::Standing;
use rest::input::QueryParams;
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use store::MoveKey;

use super::App;
use super::response::ReadResponse;

/// Lists bans.
///
/// Without a position, this is the newest page; within a page, the oldest comes first.
#[utoipa::path(get, path = "/v1/bans", tag = "read", params(ListQuery), responses((status = 200, body = Bans)))]
pub async fn bans(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Bans>, Problem> {
    let (limit, seek) = (query.limit(HISTORY_PAGE)?, query.seek::<MoveKey>()?);
    app.history(
        app.await_freshness(query.level()).await?,
        move |store| Ok((store.moves_to(Standing::Banned, seek, limit)?, store.moves_since()?)),
        move |(page, since), state| Bans {
            bans: page.items.iter().map(|moved| BanView::of(moved, state)).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}
