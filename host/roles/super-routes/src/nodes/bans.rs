//! The list of bans, and operators' bans and lifts.

use api::problem::{Code, Problem};
use api::request::{BanBody, LiftBody};
use api::view::{BanView, Banned, Bans, Changed};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::State as Cluster;
use kernel::{Digest, Feature, Move, MoveCause, NodeId, Operation, Rejection, RoundId, Standing};
use rest::input::{COMPENSATION_BYTES, QueryParams};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use rest::parameters::{DryRunQuery, PreviewBody};
use store::MoveKey;
use supernode::incident::read_ban_cause;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_members, require_text, settled_at_request};
use crate::response::{ChangeResponse, Freshness, ReadResponse};
use crate::short_ids::{Origin, find_nodes, find_policy};

/// Lists bans.
///
/// Without a position, this is the newest page; within a page, the oldest comes first.
#[utoipa::path(get, path = "/v1/bans", tag = "read", params(ListQuery), responses((status = 200, body = Bans)))]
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
            let cause = |ban: &Move| match ban.by {
                MoveCause::Policy(_) => {
                    read_ban_cause(store, &group.read(|state| state.latest_key(&ban.node)), ban.round)
                }
                MoveCause::Host | MoveCause::Operator(_) => Ok(None),
            };
            let causes = page.items.iter().map(cause).collect::<Result<Vec<_>, _>>()?;
            Ok((page, causes, store.moves_since()?))
        },
        move |(page, causes, since), state| Bans {
            bans: page.items.iter().zip(causes).map(|(moved, cause)| BanView::of(moved, cause, state)).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}

/// The nodes of the field `node` or `nodes`; `None` unless a request has exactly one of the two.
pub(super) async fn named_nodes(
    app: &App,
    node: Option<&str>,
    nodes: Option<&[String]>,
) -> Result<Option<Vec<NodeId>>, Problem> {
    match (node, nodes) {
        (Some(node), None) => find_nodes(app, Origin::Body("node"), &[node]).await.map(Some),
        (None, Some(nodes)) if !nodes.is_empty() => {
            let texts: Vec<&str> = nodes.iter().map(String::as_str).collect();
            find_nodes(app, Origin::Body("nodes[]"), &texts).await.map(Some)
        }
        _ => Ok(None),
    }
}

/// Bans one member or several for a number of rounds.
#[utoipa::path(post, path = "/v1/bans", tag = "operator", params(DryRunQuery), request_body = BanBody,
    responses((status = 201, body = Banned), (status = 200, description = "`dry_run`: nobody was banned", body = Banned)))]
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
    let reason = body.reason.clone();
    let is_single = body.node.is_some();
    let answer = move |count: u64, until: RoundId, state: &Cluster| Banned {
        node: first.filter(|_| is_single).map(|node| node.to_string()),
        changed: (!is_single).then_some(count),
        until_round: until.0,
        until_ms: state.round_end_ms(until),
        reason: reason.clone(),
    };

    if body.dry_run {
        if nodes.len() > 1 {
            app.require(Feature::GroupBans).await?;
        }

        let preview = move |state: &Cluster| -> Result<Banned, Rejection> {
            state.check_reason(&body.reason)?;
            let (members, until) = state.check_ban(&nodes, rounds)?;
            Ok(answer(members.len() as u64, until, state))
        };
        return Ok(ChangeResponse(StatusCode::OK, app.read(Freshness::LOCAL, preview).await?.body?));
    }

    // The ban of one member works at every feature level.
    let operation = match first.filter(|_| nodes.len() == 1) {
        Some(node) => Operation::Ban { node, rounds },
        None => Operation::BanNodes { nodes, rounds },
    };
    let ChangeResponse(_, Changed { changed, .. }) = apply_change(&app, by, body.reason, operation).await?;

    let banned = app.read_changed(move |state| {
        // After a repeated request, the members may have another standing already.
        let until = settled_at_request(state, key).map(|settled| settled.plus(rounds));
        let current = || first.and_then(|node| state.members.get(&node)).map_or(state.meta.settled, |it| it.hot.until);
        answer(changed, until.unwrap_or_else(current), state)
    });
    Ok(ChangeResponse(StatusCode::CREATED, banned.await?))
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

    fn count(&self, state: &Cluster) -> Result<usize, Rejection> {
        match self {
            Self::Nodes(nodes) => state.select_members(nodes).map(|members| members.len()),
            Self::Policy { policy, since } => Ok(state.affected_by_policy(*policy, *since).len()),
        }
    }

    fn into_operation(self) -> Operation {
        match self {
            Self::Nodes(nodes) => Operation::LiftNodes(nodes),
            Self::Policy { policy, since } => Operation::LiftPolicy { policy, since },
        }
    }
}

/// Lifts bans and suspensions.
///
/// The members become `good`, with 0 strikes and an empty memory of the ban policy. They return to the queue when they
/// next connect. With `policy`, a member whose ban or suspension was held, so that it never took
/// effect, keeps its standing and loses its strikes.
#[utoipa::path(post, path = "/v1/bans/lift", tag = "operator", params(DryRunQuery), request_body = LiftBody,
    responses((status = 200, body = Changed)))]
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
        let preview = move |state: &Cluster| state.check_reason(&body.reason).and_then(|()| lift.count(state));
        let count = app.read(Freshness::LOCAL, preview).await?.body?;
        return Ok(ChangeResponse(StatusCode::OK, Changed::new(count as u64)));
    }
    apply_change(&app, by, body.reason, lift.into_operation()).await
}
