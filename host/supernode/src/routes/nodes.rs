//! The details of a node, and its changes of standing.

use api::problem::{Code, Problem};
use api::view::{HistoryLinks, MoveView, NodeDetail};
use axum::extract::State;
use kernel::base::id::NodeId;
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use serde::Serialize;
use store::MoveKey;
use utoipa::ToSchema;

use super::App;
use super::observations::Observations;
use super::response::ReadResponse;
use crate::routes::conditions::Tagged;
use crate::routes::path::PathParam;

/// Returns the details of a node.
///
/// The `ETag` covers only the node's class, which operators set.
#[utoipa::path(get, path = "/v1/nodes/{node}", tag = "read", params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), ReadQuery),
    responses((status = 200, body = NodeDetail)))]
pub async fn node(
    State(app): State<App>,
    caller: Caller,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<NodeDetail>, Problem> {
    let observations = Observations::read(&app, caller)?;
    let warnings = app.part.warnings.borrow().clone();
    let detail = app.read(app.await_freshness(query.level()).await?, move |state| {
        let observation = observations.with_service(&node, state);
        let other = || observations.others(state).remove(&node);
        match state.members.get(&node) {
            Some(member) => Ok((
                state.class_tag(&node),
                NodeDetail::of(&node, member, &observation, warnings.text(state, &node), state),
            )),
            None => other()
                .map(|other| (None, NodeDetail::of_other(&node, other, &observation, state)))
                .ok_or_else(|| unknown_node(&node)),
        }
    });
    Ok(Tagged::uncached(detail.await?.transpose()?))
}

/// The error for a key that the cluster does not know.
pub fn unknown_node(node: &NodeId) -> Problem {
    Problem::new(Code::UnknownNode, format!("{node} is neither a member nor a super"))
}

/// A page of changes of standing.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Moves {
    /// The changes, oldest first.
    pub moves: Vec<MoveView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// Lists the changes of a node's standing.
///
/// Without a position, this is the newest page; within a page, the oldest comes first.
#[utoipa::path(get, path = "/v1/nodes/{node}/moves", tag = "read", params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), ListQuery),
    responses((status = 200, body = Moves)))]
pub async fn moves(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Moves>, Problem> {
    let (limit, seek) = (query.limit(HISTORY_PAGE)?, query.seek::<MoveKey>()?);
    app.history(
        app.await_freshness(query.level()).await?,
        move |store| Ok((store.moves(Some(node), seek, limit)?, store.moves_since()?)),
        move |(page, since), state| Moves {
            moves: page.items.iter().map(|moved| MoveView::of(moved, state)).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}
