//! The permits in join tokens. The client creates the secret, so the secret never passes through this API.

use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::machine::command::Operation;
use kernel::machine::features::FeatureLevel;
use kernel::supers::permits::TrustedRole;
use rest::access::OperatorAuth;
use rest::input::{JsonBody, QueryParams, ReadQuery, parse_id};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::App;
use super::operate::{Changed, apply_change};
use super::response::{ChangeResponse, ReadResponse};
use crate::routes::conditions::ChangeAuthor;

/// A role that needs a permit.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PermitRole {
    /// A super.
    Super,
    /// A validator.
    Validator,
}

/// The permission for one node to join.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PermitView {
    /// SHA-256 of the secret in the join token.
    pub digest: String,
    /// `super` or `validator`.
    pub role: &'static str,
    /// The end of its validity, ms since 1970.
    pub expires_ms: u64,
    /// Public key of the node that has used it; null if it is unused.
    pub used_by: Option<String>,
}

/// All permits that have not expired, at most 100.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Permits {
    /// The permits, the oldest first.
    pub permits: Vec<PermitView>,
}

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
            role: permit.role.name(),
            expires_ms: permit.expires_ms,
            used_by: permit.used_by.map(|node| node.to_string()),
        });
        Permits { permits: permits.collect() }
    });
    read.await
}

/// A new permit.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IssuePermit {
    /// SHA-256 of a new random secret.
    pub digest: String,
    /// The role that the node gets.
    pub role: PermitRole,
    /// How long the permit is valid, ms; at most 30 days.
    pub valid_ms: u64,
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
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

/// A permit to revoke.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokePermit {
    /// SHA-256 of its secret, as in the list of permits.
    pub digest: String,
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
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
