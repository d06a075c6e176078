//! The class of a member, which operators set.

use api::members::{Class, ClassBody};
use api::problem::Problem;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::{NodeId, Operation};
use rest::input::JsonBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::ChangeResponse;

pub async fn class(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<ClassBody>,
) -> Result<ChangeResponse<Class>, Problem> {
    let by = by.about_members(vec![node]);
    apply_change(&app, by, body.reason, Operation::SetClass { node, class: body.class }).await?;
    Ok(ChangeResponse(StatusCode::OK, Class { node: node.to_string(), class: body.class }))
}
