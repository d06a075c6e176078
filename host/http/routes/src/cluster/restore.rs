//! The report of a restore from a backup, and its confirmation.

use api::problem::Problem;
use api::request::Reason;
use api::view::{Changed, RestoreStatus};
use axum::extract::State;
use kernel::Operation;
use rest::input::{JsonBody, QueryParams, ReadQuery};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::response::{ChangeResponse, ReadResponse};

/// Lists what the last restore from a backup has lost, and what it has applied again.
#[utoipa::path(get, path = "/v1/cluster/restore", operation_id = "restore_status", tag = "cluster", params(ReadQuery),
    responses((status = 200, body = RestoreStatus)))]
pub async fn status(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<RestoreStatus>, Problem> {
    app.read(app.await_freshness(query.level()).await?, RestoreStatus::of).await
}

/// Accepts the losses of a restore from a backup.
///
/// This ends the alert `restore_unconfirmed`, and payouts can be closed again. `changed` is 0 if no restore is unconfirmed.
#[utoipa::path(post, path = "/v1/cluster/restore/confirm", operation_id = "confirm_restore", tag = "cluster",
    request_body = Reason, responses((status = 200, body = Changed)))]
pub async fn confirm(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(&app, by, body.reason, Operation::ConfirmRestore).await
}
