//! The report of a restore from a backup, and its confirmation.

use api::change::{Changed, Reason};
use api::op;
use api::problem::Problem;
use api::restore::RestoreStatus;
use axum::extract::State;
use kernel::Operation;
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::{Route, Served as _};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::response::{ChangeResponse, ReadResponse};

pub mod backup;
pub mod backup_records;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Backup::route(backup::backup).query::<ReadQuery>(),
        op::BackupRecords::route(backup_records::backup_records).query::<backup_records::BackupRecordsQuery>(),
        op::ReportBackup::route(backup::report),
        op::RestoreStatus::route(status).query::<ReadQuery>(),
        op::ConfirmRestore::route(confirm).query::<ConfirmQuery>(),
    ]
}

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

pub async fn confirm(
    by: ChangeAuthor,
    State(app): State<App>,
    QueryParams(query): QueryParams<ConfirmQuery>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = if query.force { Operation::GiveUpSupersAndConfirm } else { Operation::ConfirmRestore };
    apply_change(&app, by, body.reason, operation).await
}
