//! Named operators. The client creates the token, so this API gets only its digest, and never returns that.

use api::access::{AddOperator, OperatorView, Operators};
use api::change::{Changed, Reason};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::access::NamedOperator;
use kernel::{Digest, Operation};
use rest::input::{JsonBody, QueryParams, ReadLevel, ReadQuery, parse_id};

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::ChangeResponse;

/// The operator whose token has this digest, and the cluster's time in ms. Fails if this super cannot read its state as
/// freshly as `level` asks.
pub async fn find(app: &App, digest: Digest, level: ReadLevel) -> Result<Option<(NamedOperator, u64)>, Problem> {
    app.await_freshness(level).await?;
    let found = app.peek(move |state| state.operators().find(|other| other.digest == digest).cloned());
    Ok(found.await?.map(|operator| (operator, app.part.group.now_ms())))
}

pub async fn operators(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<Operators>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let now_ms = app.part.group.now_ms();

    let read = app.read(freshness, move |state| {
        let operators = state.operators().map(|operator| OperatorView::of(operator, now_ms)).collect();
        (Some(state.operators_tag()), Operators { operators })
    });
    read.await.map(Tagged::uncached)
}

pub async fn add_operator(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<AddOperator>,
) -> Result<ChangeResponse<OperatorView>, Problem> {
    let AddOperator { name, role, digest, valid_ms, reason } = body;
    let digest = parse_id("digest", &digest)?;
    apply_change(&app, by, reason, Operation::AddOperator { name, role: role.into(), digest, valid_ms }).await?;

    let now_ms = app.part.group.now_ms();
    let added = app.read_changed(move |state| {
        state.operators().find(|operator| operator.digest == digest).map(|operator| OperatorView::of(operator, now_ms))
    });
    let Some(operator) = added.await? else {
        return Err(Problem::new(Code::UnknownOperator, "the operator was added, and has been revoked since"));
    };
    Ok(ChangeResponse(StatusCode::CREATED, operator))
}

pub async fn revoke_operator(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(name): PathParam<String>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(&app, by, body.reason, Operation::RevokeOperator(name)).await
}
