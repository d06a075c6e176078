//! The permits in join tokens. The client creates the secret, so the secret never passes through this API.

use api::access::{IssuePermit, PermitRole, PermitView, Permits, RevokePermit};
use api::change::Changed;
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::Operation;
use kernel::model::access::TrustedRole;
use kernel::model::members::Terms;
use rest::input::{JsonBody, QueryParams, ReadQuery, parse_id};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::members::keys::parse_terms;
use crate::operate::apply_change;
use crate::response::{ChangeResponse, ReadResponse};

pub async fn list_permits(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Permits>, Problem> {
    let now_ms = app.part.group.now_ms();
    let read = app.read(app.await_freshness(query.level()).await?, move |state| Permits {
        permits: state.permits(now_ms).map(PermitView::from).collect(),
    });
    read.await
}

pub async fn issue_permit(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<IssuePermit>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let IssuePermit { digest, role, valid_ms, uses, class, owner, endpoint, server_name, declare_public, reason } =
        body;
    let digest = parse_id("digest", &digest)?;
    let terms =
        parse_terms(&app, class, owner.as_deref(), endpoint.as_deref(), server_name.as_deref(), declare_public)?;

    let has_follower_fields = uses.is_some_and(|uses| uses != 1) || terms != Terms::default();
    let operation = match role {
        PermitRole::Follower => Operation::Invite { digest, valid_ms, uses: uses.unwrap_or(1), terms },
        PermitRole::Super | PermitRole::Validator if has_follower_fields => {
            let detail = "`uses`, `class`, `owner` and `endpoint` are only for the role `follower`";
            return Err(Problem::new(Code::BadJson, detail).hint("leave them out: this permit admits one node"));
        }
        PermitRole::Super => Operation::IssuePermit { digest, role: TrustedRole::Super, valid_ms },
        PermitRole::Validator => Operation::IssuePermit { digest, role: TrustedRole::Validator, valid_ms },
    };

    apply_change(&app, by, reason, operation).await
}

pub async fn revoke_permit(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<RevokePermit>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = Operation::RevokePermit(parse_id("digest", &body.digest)?);
    apply_change(&app, by, body.reason, operation).await
}
