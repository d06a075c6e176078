//! The list of bans, and operators' bans and lifts.

use api::change::Changed;
use api::members::Cause;
use api::op;
use api::problem::{Code, Problem};
use api::standing::{BanBody, Banned, Bans, LiftBody};
use api::typed::Typed;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::{Digest, Move, MoveCause, NodeId, Operation, Rejection, RoundId, Standing, State as Cluster};
use rest::input::{COMPENSATION_BYTES, QueryParams};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use rest::parameters::{DryRunQuery, PreviewBody};
use rest::{Route, Served as _};
use store::{MoveKey, Store, StoreError};
use supernode::group::Group;
use supernode::incident::read_ban_cause;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_members, require_text, settled_at_request};
use crate::response::{ChangeResponse, Freshness, ReadResponse};
use crate::short_ids::{Origin, find_nodes, find_policy};

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Bans::route(bans).query::<ListQuery>(),
        op::Ban::route(ban).query::<DryRunQuery>(),
        op::LiftBans::route(lift).query::<DryRunQuery>(),
    ]
}

pub async fn bans(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Bans>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<MoveKey>()?;
    let group = app.part.group.clone();

    app.history(
        app.await_freshness(query.level()).await?,
        move |store| {
            let page = store.moves_to(Standing::Banned, seek, limit)?;
            let mut causes = Vec::new();
            for ban in &page.items {
                causes.push(read_cause(&group, store, ban)?);
            }
            Ok((page, causes, store.moves_since()?))
        },
        move |(page, causes, since), state| Bans {
            bans: page.items.iter().zip(causes).map(|(moved, cause)| views::ban_view(moved, cause, state)).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}

/// What failed before a ban; `None` unless a policy decided it. Blocks the thread.
fn read_cause(group: &Group, store: &Store, ban: &Move) -> Result<Option<Cause>, StoreError> {
    match ban.by {
        MoveCause::Policy(_) => {
            let node = group.read(|state| state.latest_key(&ban.node));
            read_ban_cause(store, &node, ban.round)
        }
        MoveCause::Host | MoveCause::Operator(_) => Ok(None),
    }
}

/// The nodes of the field `node` or `nodes`; `None` unless a request has exactly one of the two.
pub(super) async fn named_nodes(
    app: &App,
    node: Option<&str>,
    nodes: Option<&[Typed<NodeId>]>,
) -> Result<Option<Vec<NodeId>>, Problem> {
    match (node, nodes) {
        (Some(node), None) => find_nodes(app, Origin::Body("node"), &[node]).await.map(Some),
        (None, Some(nodes)) if !nodes.is_empty() => {
            let texts: Vec<&str> = nodes.iter().map(Typed::as_str).collect();
            find_nodes(app, Origin::Body("nodes[]"), &texts).await.map(Some)
        }
        _ => Ok(None),
    }
}

pub async fn ban(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<BanBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<Banned>, Problem> {
    let nodes = named_nodes(&app, body.node.as_deref(), body.nodes.as_deref()).await?;
    let nodes = nodes.ok_or_else(|| Problem::new(Code::BadJson, "name either `node` or `nodes`"))?;
    require_text("reason", &body.reason)?;
    let key = by.key;
    let rounds = body.rounds;
    require_members(&app, key, nodes.clone()).await?;

    let first = nodes.first().copied();
    let has_node_field = body.node.is_some();
    let request = BanRequest { first, has_node_field, rounds, reason: body.reason.clone() };

    if body.dry_run {
        let preview = app.read(Freshness::LOCAL, move |state| request.preview(&nodes, state)).await?.body?;
        return Ok(ChangeResponse(StatusCode::OK, preview));
    }

    let operation = match first.filter(|_| nodes.len() == 1) {
        Some(node) => Operation::Ban { node, rounds },
        None => Operation::BanNodes { nodes, rounds },
    };
    let ChangeResponse(_, Changed { changed, .. }) = apply_change(&app, by, body.reason, operation).await?;

    let banned = app.read_changed(move |state| request.answer(changed, request.last_round(key, state), state)).await?;
    Ok(ChangeResponse(StatusCode::CREATED, banned))
}

/// The parts of a request for a ban that its answer needs.
struct BanRequest {
    /// The first node that the request names.
    first: Option<NodeId>,
    /// Whether the request has the field `node`, and not `nodes`.
    has_node_field: bool,
    rounds: u64,
    reason: String,
}

impl BanRequest {
    fn preview(&self, nodes: &[NodeId], state: &Cluster) -> Result<Banned, Rejection> {
        state.check_reason(&self.reason)?;
        let (members, until) = state.check_ban(nodes, self.rounds)?;
        Ok(self.answer(members.len() as u64, until, state))
    }

    /// The last round of the applied ban. `key` is the digest of the request's idempotency key.
    fn last_round(&self, key: Option<Digest>, state: &Cluster) -> RoundId {
        // After a repeated request, the members may have another standing already.
        if let Some(settled) = settled_at_request(state, key) {
            return settled.plus(self.rounds);
        }

        let member = self.first.and_then(|node| state.members.get(&node));
        member.map_or(state.rounds.settled, |member| member.hot.until)
    }

    fn answer(&self, count: u64, until: RoundId, state: &Cluster) -> Banned {
        Banned {
            node: self.first.filter(|_| self.has_node_field).map(Into::into),
            changed: (!self.has_node_field).then_some(count),
            until_round: until.0,
            until_ms: state.round_end_ms(until),
            reason: self.reason.clone(),
        }
    }
}

/// The members that a request pardons.
enum Lift {
    Nodes(Vec<NodeId>),
    Policy { policy: Digest, since: RoundId },
}

impl Lift {
    async fn of(body: &LiftBody, app: &App) -> Result<Self, Problem> {
        let lift = match (&body.policy, body.since) {
            (None, None) => named_nodes(app, body.node.as_deref(), body.nodes.as_deref()).await?.map(Self::Nodes),
            (Some(policy), Some(since)) if body.node.is_none() && body.nodes.is_none() => {
                let policy = find_policy(app, Origin::Body("policy"), policy).await?;
                Some(Self::Policy { policy, since: RoundId(since) })
            }
            _ => None,
        };
        lift.ok_or_else(|| Problem::new(Code::BadJson, "name either `node`, `nodes`, or `policy` and `since`"))
    }

    /// Checks the request, and counts the members that it would pardon.
    fn preview(&self, reason: &str, state: &Cluster) -> Result<usize, Rejection> {
        state.check_reason(reason)?;
        match self {
            Self::Nodes(nodes) => state.select_members(nodes).map(|members| members.len()),
            Self::Policy { policy, since } => Ok(state.count_lifted(*policy, *since)),
        }
    }

    fn into_operation(self) -> Operation {
        match self {
            Self::Nodes(nodes) => Operation::LiftNodes(nodes),
            Self::Policy { policy, since } => Operation::LiftPolicy { policy, since },
        }
    }
}

pub async fn lift(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<LiftBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let lift = Lift::of(&body, &app).await?;
    require_text("reason", &body.reason)?;
    if let Lift::Nodes(nodes) = &lift {
        require_members(&app, by.key, nodes.clone()).await?;
    }

    if body.dry_run {
        let count = app.read(Freshness::LOCAL, move |state| lift.preview(&body.reason, state)).await?.body?;
        return Ok(ChangeResponse(StatusCode::OK, Changed::new(count as u64)));
    }
    apply_change(&app, by, body.reason, lift.into_operation()).await
}
