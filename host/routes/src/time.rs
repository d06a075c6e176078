//! Operators' corrections of the cluster's time.

use api::change::{Changed, Reason};
use api::problem::Problem;
use api::time::{RewindBody, Rewound};
use axum::extract::State;
use kernel::Operation;
use rest::input::JsonBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::response::ChangeResponse;

/// Sets the cluster's time back to that of the supers' clocks.
///
/// Use this if the alert `clock_off` reports that the cluster's time is wrong. Signed requests that expired by the
/// wrong time may become valid again.
#[utoipa::path(post, path = "/v1/cluster/time/rewind", operation_id = "rewind_time", tag = "cluster",
    request_body = RewindBody, responses((status = 200, body = Rewound)))]
pub async fn rewind(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<RewindBody>,
) -> Result<ChangeResponse<Rewound>, Problem> {
    let operation = Operation::RewindTime { true_ms: body.time_ms };
    let ChangeResponse(status, changed) = apply_change(&app, by, body.reason, operation).await?;
    Ok(ChangeResponse(status, Rewound { rewound_ms: changed.changed }))
}

/// Confirms that the cluster's time is right after a jump.
///
/// This ends the alert `time_jumped`. The time then does not follow the supers' clocks back. `changed` is the number of
/// confirmed jumps.
#[utoipa::path(post, path = "/v1/cluster/time/confirm", operation_id = "confirm_time", tag = "cluster",
    request_body = Reason, responses((status = 200, body = Changed)))]
pub async fn confirm(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(&app, by, body.reason, Operation::ConfirmTime).await
}
