//! The details of a node, its changes of standing, and the errors for keys that name no member. The submodules have
//! the other routes about members.

pub(crate) mod badge;
pub(crate) mod class;
pub mod explain;
pub mod forecast;
pub mod keys;
pub mod labels;
pub mod list;
pub mod lists;
pub(crate) mod maintenance;
pub mod objections;
pub mod observations;
pub(crate) mod order;
pub mod outages;
pub(crate) mod overview;
pub(crate) mod owners;
pub(crate) mod queue;
pub(crate) mod queue_order;
pub mod readings;
pub(crate) mod removal;
pub(crate) mod strips;
pub(crate) mod summary;
pub mod uptimes;

use api::action::ActionKind;
use api::checks::MemberChecks;
use api::members::{Cause, NodeDetail};
use api::problem::{Code, Problem};
use api::standing::Moves;
use api::text::format_utc;
use api::{hint, op};
use axum::extract::State;
use kernel::model::members::{AdmissionError, KeyStatus};
use kernel::model::standing::Grounds;
use kernel::{Digest, Move, NodeId, State as Cluster};
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use rest::parameters::DryRunQuery;
use rest::{Route, Served as _};
use store::{MoveKey, Store, StoreError};
use supernode::group::Group;
use supernode::incident::read_cause;
use views::{Diagnosis, Evidence, NodeObservation, successor};

use self::explain::last_failure::{read_last_failure, round_to_search};
use self::observations::Observations;
use crate::App;
use crate::conditions::Tagged;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};

/// Number of the newest changes on a page that get their cause. Each needs the record of its round.
const MOVES_WITH_CAUSE: usize = 20;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Queue::route(queue::queue).query::<ListQuery>(),
        op::Nodes::route(list::nodes).query::<list::NodesQuery>(),
        op::Node::route(node).query::<ReadQuery>(),
        op::RemoveNode::route(removal::remove).query::<removal::RemovalQuery>(),
        op::RemoveAbsent::route(removal::remove_absent).query::<DryRunQuery>().query::<removal::RemovalQuery>(),
        op::Moves::route(moves).query::<ListQuery>(),
        op::Explain::route(explain::route::explain).query::<explain::route::ExplainQuery>(),
        op::NodeForecast::route(forecast::node_forecast).query::<ReadQuery>(),
        op::NetworkForecast::route(forecast::network_forecast).query::<ReadQuery>(),
        op::ForecastFit::route(forecast::fit_forecast).query::<ReadQuery>(),
        op::MemberSummary::route(summary::member_summary).query::<ReadQuery>(),
        op::PageNodes::route(overview::page_nodes).query::<ReadQuery>(),
        op::PageRounds::route(strips::page_rounds).query::<ReadQuery>(),
        op::PageOutages::route(outages::page_outages).query::<ReadQuery>(),
        op::PageUptimes::route(uptimes::page_uptimes).query::<uptimes::UptimesQuery>(),
        op::Outages::route(outages::outages).query::<outages::OutagesQuery>(),
        op::SetClass::route(class::class),
        op::SetLabels::route(labels::set_labels),
        op::SetLabelTable::route(labels::set_label_table).query::<DryRunQuery>(),
        op::Lists::route(lists::lists).query::<ReadQuery>(),
        op::SyncList::route(lists::sync_list).query::<DryRunQuery>(),
        op::VerifyOwner::route(lists::verify_owner),
        op::NodeBadge::route(badge::node_badge),
        op::Maintenance::route(owners::maintenance::list).query::<owners::maintenance::MaintenanceQuery>(),
        op::DeclareMaintenance::route(owners::maintenance::declare),
        op::EndMaintenance::route(owners::maintenance::end),
        op::AddMaintenance::route(maintenance::add).query::<DryRunQuery>(),
        op::LiftMaintenance::route(maintenance::lift).query::<DryRunQuery>(),
        op::NodeMaintenance::route(owners::maintenance::of_node).query::<ReadQuery>(),
        op::Objections::route(objections::list).query::<objections::ObjectionsQuery>(),
        op::SubmitObjection::route(objections::object),
        op::AnswerObjection::route(objections::answer),
        op::Retire::route(owners::retire),
        op::SetOwner::route(owners::set_owner),
        op::ReplaceKey::route(owners::replace_key),
        op::SetPayoutAddress::route(owners::set_payout_address),
        op::Keys::route(keys::keys).query::<keys::KeysQuery>(),
        op::AdmitKey::route(keys::admit),
        op::ExpelKey::route(keys::expel),
    ]
}

pub async fn node(
    State(app): State<App>,
    caller: Caller,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<NodeDetail>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let observations = Observations::with_readings(&app, caller).await?;

    let earlier_checks = read_earlier_checks(&app, node).await?;
    let ban_grounds = read_ban_grounds(&app, node).await?;
    let read = app.read(freshness, move |state| describe(&node, &observations, earlier_checks, ban_grounds, state));
    Ok(Tagged::uncached(read.await?.transpose()?))
}

/// A banned follower is neither pinged nor checked, so the record of its ban says best what failed.
async fn read_ban_grounds(app: &App, node: NodeId) -> Result<Option<Grounds>, Problem> {
    let round = app.peek(move |state| {
        let member = state.members.get(&node)?;
        member.ban(state.rounds.settled).map(|_| member.hot.excluded_at)
    });
    let Some(round) = round.await? else { return Ok(None) };

    let stored = app.history(
        Freshness::LOCAL,
        move |store| store.ban_in(&node, round),
        |ban, _| ban.and_then(|ban| ban.grounds),
    );
    match stored.await {
        Ok(read) => Ok(read.body),
        // The state has the cause too, with fewer details.
        Err(problem) => {
            tracing::warn!(%node, ?problem, "cannot read the record of a ban");
            Ok(None)
        }
    }
}

/// The failed checks for which a member waits outside the pool.
async fn read_earlier_checks(app: &App, node: NodeId) -> Result<Option<MemberChecks>, Problem> {
    let Some(round) = app.peek(move |state| round_to_search(&node, state)).await? else { return Ok(None) };

    let group = app.part.group.clone();
    let stored =
        app.history(Freshness::LOCAL, move |store| read_last_failure(&group, store, &node, round), |checks, _| checks);

    // The detail is needed most when a super is in trouble, so a failed read only leaves these checks out.
    match stored.await {
        Ok(read) => Ok(read.body),
        Err(problem) => {
            tracing::warn!(%node, ?problem, "cannot read the last failed check");
            Ok(None)
        }
    }
}

/// A node's details, and its tag if it is a member.
fn describe(
    node: &NodeId,
    observations: &Observations,
    earlier_checks: Option<MemberChecks>,
    ban_grounds: Option<Grounds>,
    state: &Cluster,
) -> Result<(Option<Digest>, NodeDetail), Problem> {
    let observation = NodeObservation { earlier_checks, ..observations.with_service(node, state) };

    let Some(member) = state.members.get(node) else {
        let other = observations.others(state).remove(node).ok_or_else(|| unknown_node(node, state))?;
        return Ok((None, views::other_detail(node, other, &observation, state)));
    };

    let mut detail = views::node_detail(node, member, &observation, state);
    // The ban may have ended since its record was read.
    if ban_grounds.is_some() && member.ban(state.rounds.settled).is_some() {
        let evidence = Evidence { grounds: ban_grounds.as_ref(), ..Evidence::from(&observation) };
        detail.cause = Diagnosis::of(node, member, evidence, state).cause;
    }
    Ok((state.member_tag(node), detail))
}

/// The error for a key that the cluster does not know.
pub fn unknown_node(node: &NodeId, state: &Cluster) -> Problem {
    explain_status(node, state)
        .unwrap_or_else(|| Problem::new(Code::UnknownNode, format!("no node has the key {node}")))
}

/// The error for a key that belongs to no follower.
pub fn no_member(node: &NodeId, state: &Cluster) -> Problem {
    explain_status(node, state).unwrap_or_else(|| {
        Problem::new(Code::UnknownNode, format!("{node} is not a follower of this cluster")).hint(hint![
            "use the key of a follower that has joined; ",
            ActionKind::ListNodes,
            " lists them"
        ])
    })
}

/// Why a key is no member; `None` unless it is admitted, expelled or replaced.
pub fn explain_status(key: &NodeId, state: &Cluster) -> Option<Problem> {
    Some(match state.key_status(key)? {
        KeyStatus::Admitted(_) => Problem::new(Code::UnknownNode, format!("{key} is admitted, but has not joined yet"))
            .hint("start a follower with this key"),
        KeyStatus::Expelled { time_ms, reason } => {
            let detail = format!("an operator expelled {key} at {}: {reason}", format_utc(*time_ms));
            Problem::new(Code::UnknownNode, detail).hint("the key is refused permanently")
        }
        KeyStatus::Replaced { by, .. } => AdmissionError::Replaced(*by).into(),
    })
}

pub async fn moves(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Moves>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<MoveKey>()?;
    let group = app.part.group.clone();

    app.history(
        app.await_freshness(query.level()).await?,
        move |store| {
            let page = store.moves(Some(node), seek, limit)?;
            let causes = read_causes(&group, store, node, &page.items)?;
            Ok((page, causes, store.moves_since()?))
        },
        move |(page, causes, since), state| {
            if let Some(key) = successor(&node, state) {
                return Err(Problem::from(AdmissionError::Replaced(key)));
            }

            let with_causes = page.items.iter().zip(causes);
            Ok(Moves {
                moves: with_causes.map(|(moved, cause)| views::move_view(moved, state).caused_by(cause)).collect(),
                links: history_links(&page, seek.as_ref(), since, state),
            })
        },
    )
    .await?
    .transpose()
}

/// One item for each of a node's changes. Only the newest changes get their cause. Blocks the thread.
fn read_causes(group: &Group, store: &Store, node: NodeId, moves: &[Move]) -> Result<Vec<Option<Cause>>, StoreError> {
    let mut causes = vec![None; moves.len()];
    let number = group.read(|state| state.members.get(&node).map(|member| member.profile.number));
    let Some(number) = number else { return Ok(causes) };

    for (cause, moved) in causes.iter_mut().zip(moves).rev().take(MOVES_WITH_CAUSE) {
        *cause = read_cause(store, (node, number), moved)?;
    }
    Ok(causes)
}
