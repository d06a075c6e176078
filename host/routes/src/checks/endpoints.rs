//! An operator's approval of the endpoint at which supers check a member.

use api::action::ActionKind;
use api::change::Reason;
use api::checks::{ApprovedEndpoint, EndpointBody};
use api::hint;
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::checks::{Endpoint, ServiceError};
use kernel::observe::checks::exposure::{KEY_IN_URL, KEY_IN_URL_HINT, PublishedKeys};
use kernel::{NodeId, Operation, Reply};
use rest::input::JsonBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{propose_operation, unexpected_reply};
use crate::path::PathParam;
use crate::response::ChangeResponse;

pub async fn approve_endpoint(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<EndpointBody>,
) -> Result<ChangeResponse<ApprovedEndpoint>, Problem> {
    let endpoint = parse_endpoint(&app, &body.endpoint, body.server_name.as_deref(), body.declare_public)?;
    set_endpoint(&app, by, body.reason, node, Some(endpoint)).await
}

/// Reads the fields `endpoint`, `server_name` and `declare_public` of a request.
pub fn parse_endpoint(
    app: &App,
    endpoint: &str,
    server_name: Option<&str>,
    declare_public: bool,
) -> Result<Endpoint, Problem> {
    let parsed = Endpoint::parse(endpoint, server_name.unwrap_or_default()).map_err(|error| {
        let field = if error == ServiceError::Name { "server_name" } else { "endpoint" };
        Problem::new(Code::BadEndpoint, format!("{field}: {error}"))
    })?;

    if !declare_public && app.part.group.read(PublishedKeys::of).is_new_key(&parsed) {
        let hint = hint![KEY_IN_URL_HINT, hint!["; if the URL is no secret, add ", ActionKind::DeclarePublic]];
        return Err(Problem::new(Code::BadEndpoint, format!("endpoint: {KEY_IN_URL}")).hint(hint));
    }
    Ok(parsed)
}

pub async fn withdraw_endpoint(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<ApprovedEndpoint>, Problem> {
    set_endpoint(&app, by, body.reason, node, None).await
}

async fn set_endpoint(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    node: NodeId,
    endpoint: Option<Endpoint>,
) -> Result<ChangeResponse<ApprovedEndpoint>, Problem> {
    let by = by.about_members(vec![node]);
    let approved = ApprovedEndpoint {
        node: node.into(),
        endpoint: endpoint.as_ref().map(ToString::to_string),
        server_name: endpoint.as_ref().and_then(Endpoint::server_name).map(Into::into),
    };

    let reply = propose_operation(app, by, reason, Operation::ApproveEndpoint { node, endpoint }).await?;
    let Reply::Done = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, approved))
}
