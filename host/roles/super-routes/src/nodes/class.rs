//! The class of a member, which operators set.

use api::problem::Problem;
use api::request::ClassBody;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::{NodeId, Operation};
use rest::input::JsonBody;
use serde::Serialize;
use utoipa::ToSchema;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::ChangeResponse;

/// The new class of a member.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Class {
    /// Public key of the member.
    pub node: String,
    /// The class.
    pub class: u32,
}

/// Sets a member's class, a number that is an input of policies.
#[utoipa::path(put, path = "/v1/nodes/{node}/class", tag = "operator", request_body = ClassBody,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits")),
    responses((status = 200, body = Class)))]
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
