//! The report of a restore from a backup, and its confirmation.

use api::change::{Changed, Reason};
use api::problem::Problem;
use api::restore::RestoreStatus;
use axum::extract::State;
use kernel::Operation;
use rest::input::{JsonBody, QueryParams, ReadQuery};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::response::{ChangeResponse, ReadResponse};

pub mod backup;
pub mod backup_records;

/// Lists what the last restore from a backup has lost, and what it has applied again, and what else makes payouts wait.
#[utoipa::path(get, path = "/v1/cluster/restore", operation_id = "restore_status", tag = "cluster", params(ReadQuery),
    responses((status = 200, body = RestoreStatus)))]
pub async fn status(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<RestoreStatus>, Problem> {
    app.read(app.await_freshness(query.level()).await?, views::restore_status).await
}

/// Parameters of the confirmation.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ConfirmQuery {
    /// Give up the kept supers that have not rejoined, with all that only their files have.
    #[serde(default)]
    pub force: bool,
}

/// Accepts the losses of a restore.
///
/// This ends the alert `restore_unconfirmed`, and payouts can be closed again. `changed` is 0 if they do not wait.
/// A cluster that has lost history must be restored first.
#[utoipa::path(post, path = "/v1/cluster/restore/confirm", operation_id = "confirm_restore", tag = "cluster",
    params(ConfirmQuery), request_body = Reason, responses((status = 200, body = Changed), (status = 409, description = "supers_awaited, restore_unconfirmed")))]
pub async fn confirm(
    by: ChangeAuthor,
    State(app): State<App>,
    QueryParams(query): QueryParams<ConfirmQuery>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = if query.force { Operation::GiveUpSupersAndConfirm } else { Operation::ConfirmRestore };
    apply_change(&app, by, body.reason, operation).await
}
