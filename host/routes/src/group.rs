//! Membership of the group of supers. Any super accepts requests for changes, and the leader decides on them.

use api::action::ActionKind;
use api::group::{AddBody, Agreed, MemberChanged, MemberView, Members, RemoveBody};
use api::json::{non_empty, nonzero_round};
use api::problem::{Code, Problem};
use api::{hint, op};
use axum::extract::State;
use axum::http::StatusCode;
use config::PeerAddress;
use kernel::base::limits::REASON_BYTES;
use kernel::model::members::is_printable;
use kernel::{AuthMethod, Command, Digest, NodeId, OperateOnce, Operation, Rejection, Reply};
use raft::{ChangeError, GroupError, RefusalCode};
use rest::input::{JsonBody, QueryParams, ReadQuery, parse_id};
use rest::parameters::NoBody;
use rest::tag::Tag;
use rest::{Route, Served as _};
use views::name_of;
use wire::raft::{ChangeRequest, MembershipChange};

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::unexpected_reply;
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Supers::route(members).query::<ReadQuery>(),
        op::AddSuper::route(add),
        op::ClusterState::route(state).query::<ReadQuery>(),
        op::RemoveSuper::route(remove),
        op::PromoteSuper::route(promote),
    ]
}

pub async fn members(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<Members>, Problem> {
    let part = std::sync::Arc::clone(&app.part);
    let read = app.read(app.await_freshness(query.level()).await?, move |state| {
        let (index, members) = part.group.members_with_index()?;
        Ok::<_, Problem>((Some(index), Members { members: member_views(&members, &part, state) }))
    });
    Ok(Tagged::uncached(read.await?.transpose()?))
}

pub async fn add(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<AddBody>,
) -> Result<ChangeResponse<MemberChanged>, Problem> {
    let node: NodeId = parse_id("node", &body.node)?;
    let address = parse_super_address(&body.address, node)?;

    let method = by.operator.method();
    let freshness = app.await_linearizable().await?;
    app.read(freshness, move |state| check_may_add(node, method, state)).await?.body?;

    change_group(&app, by, StatusCode::CREATED, node, MembershipChange::Add { key: node, address }.into()).await
}

/// The address without a key, as the group stores it.
fn parse_super_address(text: &str, node: NodeId) -> Result<String, Problem> {
    let address = config::parse_address(text).map_err(|why| Problem::new(Code::BadJson, format!("address: {why}")))?;
    if address.key.is_some_and(|key| key != node) {
        return Err(Problem::new(Code::BadJson, "address: its key differs from `node`"));
    }
    Ok(PeerAddress { key: None, ..address }.to_string())
}

fn check_may_add(node: NodeId, method: AuthMethod, state: &kernel::State) -> Result<(), Rejection> {
    // A super that has a seat only moves to another address.
    let has_seat = state.group.seats.iter().any(|seat| seat.holder.node == node);
    if has_seat { Ok(()) } else { state.check_admits_supers(method) }
}

pub async fn promote(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    _: NoBody,
) -> Result<ChangeResponse<MemberChanged>, Problem> {
    change_group(&app, by, StatusCode::OK, node, MembershipChange::Promote(node).into()).await
}

pub async fn remove(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(RemoveBody { reason }): JsonBody<RemoveBody>,
) -> Result<ChangeResponse<MemberChanged>, Problem> {
    if !is_printable(&reason, REASON_BYTES) {
        let detail = format!("reason: at most {REASON_BYTES} printable ASCII characters");
        return Err(Problem::new(Code::BadJson, detail));
    }
    let change = ChangeRequest { reason, ..MembershipChange::Remove(node).into() };
    change_group(&app, by, StatusCode::OK, node, change).await
}

pub async fn state(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Agreed>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    app.read_limited(freshness, &app.capacity.counts, summarize_state).await
}

fn summarize_state(state: &kernel::State) -> Agreed {
    Agreed {
        applied: state.group.applied.0,
        round: nonzero_round(state.rounds.settled),
        digest: state.digest().to_string(),
    }
}

/// Changes the group, and reports how many failures it tolerates afterwards.
async fn change_group(
    app: &App,
    by: ChangeAuthor,
    status: StatusCode,
    node: NodeId,
    change: ChangeRequest,
) -> Result<ChangeResponse<MemberChanged>, Problem> {
    let removes_this_super = change.change == MembershipChange::Remove(app.part.node);
    let replica = match by.key {
        Some(key) => change_once(app, key, &by, change).await?,
        None => change_now(app, &by, change).await?,
    };

    // A super that does not lead may still have the voters from before the change.
    let is_current = !removes_this_super && app.await_linearizable().await.is_ok();
    let members = app.part.group.members().ok().filter(|_| is_current);
    let failure_tolerance = members.and_then(|members| failure_tolerance(&members));

    Ok(ChangeResponse(status, MemberChanged { node: node.into(), replica, failure_tolerance }))
}

/// How many of the voters that answer can fail while a majority remains; `None` if it is unknown which ones answer.
fn failure_tolerance(members: &[raft::Member]) -> Option<u64> {
    let voters = members.iter().filter(|member| member.voter);
    let answers: Vec<bool> = voters.map(|member| member.reachable).collect::<Option<_>>()?;
    let answering = answers.iter().filter(|answers| **answers).count();
    Some(answering.saturating_sub(answers.len() / 2 + 1) as u64)
}

/// Changes the group, unless a request with the same key has changed it already. Returns the replica number.
///
/// The group stores its members outside of the replicated state, so the change and its answer cannot be stored at once.
/// There are three steps:
/// 1. Store the target, which is the number of the replica that the change applies to.
/// 2. Change the group. By the target, the leader recognises a repetition whose first answer was lost.
/// 3. Store the answer.
async fn change_once(app: &App, key: Digest, by: &ChangeAuthor, change: ChangeRequest) -> Result<u64, Problem> {
    let request = Digest::of(describe_change(&change).as_bytes());
    let target_key = Digest::of(&[b"target".as_slice(), &key.0, &request.0].concat());

    let stored = app.read(app.await_linearizable().await?, move |state| {
        let answered = state.answered_request(&key).cloned();
        let earlier_target = state.answered_request(&target_key).map(|begun| begun.reply.clone());
        (answered, earlier_target)
    });
    let (answered, earlier_target) = stored.await?.body;
    if let Some(answered) = answered {
        if answered.request != request {
            return Err(Rejection::KeyUsed { now_ms: answered.now_ms }.into());
        }
        by.repeat.set();
        return replica_in(&answered.reply);
    }

    let target_id = RequestId { key: target_key, request };
    let target = stored_target(app, by, target_id, earlier_target, &change.change).await?;
    let replica = change_now(app, by, ChangeRequest { target, ..change }).await?;

    // The change was made. A super that has removed itself can no longer store the answer.
    if let Err(error) = store_replica(app, by, RequestId { key, request }, replica).await {
        tracing::debug!(%error, "the answer to a change of the group is not stored");
    }
    Ok(replica)
}

/// The target of a change: the one that an `earlier` attempt has stored, or else a new one, which this function stores.
///
/// There is none if this super knows no replica to which the change applies: no learner to promote, or no member to
/// remove. The change then goes to the leader without a target. An addition has none only before the group has started.
async fn stored_target(
    app: &App,
    by: &ChangeAuthor,
    id: RequestId,
    earlier: Option<Reply>,
    change: &MembershipChange,
) -> Result<Option<u64>, Problem> {
    if let Some(reply) = earlier {
        return replica_in(&reply).map(Some);
    }
    let Some(target) = app.part.group.change_target(change) else { return Ok(None) };

    // A concurrent attempt may have stored its target first, so the reply decides.
    let reply = store_replica(app, by, id, target).await??;
    replica_in(&reply).map(Some)
}

/// What identifies a request when it is repeated.
struct RequestId {
    /// Digest of the idempotency key.
    key: Digest,
    /// Digest of the request's content.
    request: Digest,
}

/// Stores a replica number in the replicated state, as the answer to a request.
async fn store_replica(
    app: &App,
    by: &ChangeAuthor,
    RequestId { key, request }: RequestId,
    replica: u64,
) -> Result<Result<Reply, Rejection>, GroupError> {
    let group = &app.part.group;
    let operation = Operation::StoreGroupChange { replica };
    let operate = by.decide(operation, String::new(), group.now_ms());
    group.propose(Command::OperateOnce(Box::new(OperateOnce { key, request, tag: None, operate }))).await
}

/// Reads the number that [`store_replica`] has stored.
fn replica_in(reply: &Reply) -> Result<u64, Problem> {
    let Reply::Changed { count: replica } = reply else { return Err(unexpected_reply(reply)) };
    Ok(*replica)
}

/// The content of a request, by which a repetition is recognised.
fn describe_change(request: &ChangeRequest) -> String {
    let change = match &request.change {
        MembershipChange::Add { key, address } => format!("add {key} {address}"),
        MembershipChange::Promote(key) => format!("promote {key}"),
        MembershipChange::Remove(key) => format!("remove {key}"),
    };
    format!("{change} {}", request.reason)
}

/// Sends the change to the leader, with the client's `If-Match` as its condition. Returns the replica number.
async fn change_now(app: &App, by: &ChangeAuthor, change: ChangeRequest) -> Result<u64, Problem> {
    let group = &app.part.group;
    let current_index = group.members_with_index().ok().map(|(index, _)| index);
    let expected_index = by.if_match.log_index(current_index).map(|index| index.0);

    match group.change(ChangeRequest { expected_index, operator: by.operator.author().operator, ..change }).await {
        Ok(replica) => Ok(replica),
        Err(ChangeError::Refused { code: RefusalCode::Changed, .. }) => {
            app.await_linearizable().await?;
            Err(Tag::from(group.members_with_index()?.0).changed_problem("the group"))
        }
        Err(error) => Err(change_problem(error)),
    }
}

/// Converts an error of the group. The detail is the group's own text, which has the exact numbers.
fn change_problem(error: ChangeError) -> Problem {
    match error {
        ChangeError::Group(GroupError::Unknown) => Problem::from(GroupError::Unknown).hint(hint![
            "look at ",
            ActionKind::ListSupers,
            " before you retry: the change may have been applied"
        ]),
        ChangeError::Group(error) => error.into(),
        ChangeError::Refused { code, detail } => {
            let code = match code {
                RefusalCode::AlreadyMember => Code::AlreadyMember,
                RefusalCode::UnknownMember => Code::UnknownMember,
                RefusalCode::Full => Code::GroupFull,
                RefusalCode::Busy => Code::GroupBusy,
                RefusalCode::Unreachable => Code::Unreachable,
                RefusalCode::NotCaughtUp => Code::NotCaughtUp,
                RefusalCode::Quorum => Code::Quorum,
                RefusalCode::OfferDeclined => Code::Invitation,
                RefusalCode::DuplicateReplica
                | RefusalCode::Changed
                | RefusalCode::Refused
                | RefusalCode::NotLeader
                | RefusalCode::OnlyVoter
                | RefusalCode::Other(_) => Code::ChangeRefused,
            };
            Problem::new(code, detail)
        }
    }
}

/// All members, ordered by replica number.
fn member_views(members: &[raft::Member], part: &supernode::SuperPart, state: &kernel::State) -> Vec<MemberView> {
    let is_leader_known = members.iter().any(|member| member.leader);
    members.iter().map(|member| member_view(member, is_leader_known, part, state)).collect()
}

fn member_view(
    member: &raft::Member,
    is_leader_known: bool,
    part: &supernode::SuperPart,
    state: &kernel::State,
) -> MemberView {
    MemberView {
        node: member.key.into(),
        name: name_of(state, &member.key).or_else(|| non_empty(&member.name)),
        address: member.address.clone(),
        replica: member.replica,
        seat: member.seat.map(|seat| seat.0),
        state: if member.voter { "voter".into() } else { "learner".into() },
        leader: is_leader_known.then_some(member.leader),
        lag: member.lag,
        reachable: member.reachable,
        silent_ms: member.since_answer.map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
        problem: member.problem.clone(),
        snapshot_failure: member.snapshot_failure.clone(),
        in_rounds: member.seat.map(|seat| !part.seats_outside_rounds(state).contains(&seat)),
    }
}
