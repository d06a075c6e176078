//! The permits in join tokens. The client creates the secret, so the secret never passes through this API.

use api::problem::{Code, Problem};
use api::request::{IssuePermit, PermitRole, RevokePermit};
use api::view::{Changed, PermitView, Permits};
use axum::extract::State;
use kernel::machine::command::Operation;
use kernel::machine::features::FeatureLevel;
use kernel::supers::permits::TrustedRole;
use rest::access::OperatorAuth;
use rest::input::{JsonBody, QueryParams, ReadQuery, parse_id};

use super::App;
use super::operate::apply_change;
use super::response::{ChangeResponse, ReadResponse};
use crate::routes::conditions::ChangeAuthor;

/// Lists the permits of join tokens.
#[utoipa::path(get, path = "/v1/permits", tag = "cluster", params(ReadQuery),
    responses((status = 200, body = Permits)), security(("token" = [])))]
pub async fn list_permits(
    _: OperatorAuth,
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Permits>, Problem> {
    let now_ms = app.part.group.now_ms();
    let read = app.read(app.await_freshness(query.level()).await?, move |state| {
        let permits = state.permits(now_ms).map(|permit| PermitView {
            digest: permit.digest.to_string(),
            role: permit.role.name().into(),
            expires_ms: permit.expires_ms,
            used_by: permit.used_by.map(|node| node.to_string()),
        });
        Permits { permits: permits.collect() }
    });
    read.await
}

/// Lets one node that knows a secret become a super or a validator.
///
/// `pingward token create` calls this route, and puts the secret into a join token.
#[utoipa::path(post, path = "/v1/permits", tag = "cluster", request_body = IssuePermit,
    responses((status = 200, body = Changed)), security(("token" = [])))]
pub async fn issue_permit(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<IssuePermit>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let role = match body.role {
        PermitRole::Super => TrustedRole::Super,
        PermitRole::Validator => TrustedRole::Validator,
    };
    let operation = Operation::IssuePermit { digest: parse_id("digest", &body.digest)?, role, valid_ms: body.valid_ms };
    app.require_level(FeatureLevel::FOUR, Code::Unsupported).await?;
    apply_change(&app, by, body.reason, operation).await
}

/// Revokes a permit.
///
/// A node that has joined with it stays.
#[utoipa::path(post, path = "/v1/permits/revoke", tag = "cluster", request_body = RevokePermit,
    responses((status = 200, body = Changed), (status = 409, description = "no_permit")), security(("token" = [])))]
pub async fn revoke_permit(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<RevokePermit>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = Operation::RevokePermit(parse_id("digest", &body.digest)?);
    app.require_level(FeatureLevel::FOUR, Code::Unsupported).await?;
    apply_change(&app, by, body.reason, operation).await
}
