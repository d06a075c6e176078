//! The details of a node, and its changes of standing.

pub(crate) mod badge;
pub(crate) mod bans;
pub(crate) mod class;
pub(crate) mod endpoints;
pub mod list;
pub mod observations;
pub(crate) mod order;
pub mod pool;
pub(crate) mod queue;
pub(crate) mod queue_order;
pub(crate) mod removal;
pub(crate) mod summary;

use api::problem::{Code, Problem};
use api::text::format_utc;
use api::view::{HistoryLinks, MoveView, NodeDetail, successor};
use axum::extract::State;
use kernel::NodeId;
use kernel::State as Cluster;
use kernel::members::admission::{AdmissionError, KeyStatus};
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use serde::Serialize;
use store::MoveKey;
use utoipa::ToSchema;

use crate::App;
use crate::conditions::Tagged;
use crate::nodes::observations::Observations;
use crate::path::PathParam;
use crate::response::ReadResponse;

/// Returns the details of a node.
///
/// The `ETag` covers only the node's class, which operators set.
#[utoipa::path(get, path = "/v1/nodes/{node}", tag = "read", params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), ReadQuery),
    responses((status = 200, body = NodeDetail), (status = 410, description = "key_replaced: `successor` is the new key")))]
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
                NodeDetail::of(&node, member, &observation, warnings.of(state, &node), state),
            )),
            None => other()
                .map(|other| (None, NodeDetail::of_other(&node, other, &observation, state)))
                .ok_or_else(|| unknown_node(&node, state)),
        }
    });
    Ok(Tagged::uncached(detail.await?.transpose()?))
}

/// The error for a key that the cluster does not know.
pub fn unknown_node(node: &NodeId, state: &Cluster) -> Problem {
    explain_status(node, state)
        .unwrap_or_else(|| Problem::new(Code::UnknownNode, format!("{node} is neither a member nor a super")))
}

/// The error for a key that belongs to no follower.
pub fn no_member(node: &NodeId, state: &Cluster) -> Problem {
    explain_status(node, state).unwrap_or_else(|| {
        Problem::new(Code::UnknownNode, format!("{node} is not a follower of this cluster"))
            .hint("use the key of a follower that has joined; `pingward nodes` lists them")
    })
}

/// Why a key is no member; `None` unless it is admitted, expelled or replaced.
pub fn explain_status(key: &NodeId, state: &Cluster) -> Option<Problem> {
    Some(match state.key_status(key)? {
        KeyStatus::Admitted(_) => Problem::new(Code::UnknownNode, format!("{key} is admitted, but has not joined yet"))
            .hint("start a follower with this key"),
        KeyStatus::Expelled { time_ms, reason } => {
            let detail = format!("{key} is no member: an operator expelled it at {}: {reason}", format_utc(*time_ms));
            Problem::new(Code::UnknownNode, detail).hint("the key is refused permanently")
        }
        KeyStatus::Replaced { by, .. } => AdmissionError::Replaced(*by).into(),
    })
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

/// Lists the changes of a node's standing, also under its earlier keys.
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
        move |(page, since), state| match successor(&node, state) {
            Some(key) => Err(Problem::from(AdmissionError::Replaced(key))),
            None => Ok(Moves {
                moves: page.items.iter().map(|moved| MoveView::of(moved, state)).collect(),
                links: history_links(&page, seek.as_ref(), since, state),
            }),
        },
    )
    .await?
    .transpose()
}
