//! The texts of the network's first page.

use api::problem::Problem;
use api::settings::{PageBody, PageView};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::Operation;
use rest::input::{JsonBody, QueryParams, ReadQuery};

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::apply_change;
use crate::response::ChangeResponse;

pub async fn page(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<PageView>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.read(freshness, |state| (Some(state.page_tag()), views::page_view(state))).await.map(Tagged::uncached)
}

pub async fn set_page(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<PageBody>,
) -> Result<ChangeResponse<PageView>, Problem> {
    let (change, reason) = body.into_change();
    apply_change(&app, by, reason, Operation::SetPage(Box::new(change))).await?;
    Ok(ChangeResponse(StatusCode::OK, app.read_changed(views::page_view).await?))
}
