//! Operators' corrections of the cluster's time.

use api::change::{Changed, Reason};
use api::op;
use api::problem::Problem;
use api::time::{RewindBody, Rewound};
use axum::extract::State;
use kernel::Operation;
use rest::input::JsonBody;
use rest::{Route, Served as _};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::response::ChangeResponse;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![op::RewindTime::route(rewind), op::ConfirmTime::route(confirm)]
}

pub async fn rewind(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<RewindBody>,
) -> Result<ChangeResponse<Rewound>, Problem> {
    let operation = Operation::RewindTime { true_ms: body.time_ms };
    let ChangeResponse(status, changed) = apply_change(&app, by, body.reason, operation).await?;
    Ok(ChangeResponse(status, Rewound { rewound_ms: changed.changed }))
}

pub async fn confirm(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(&app, by, body.reason, Operation::ConfirmTime).await
}
