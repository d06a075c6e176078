//! The list of bans, and operators' bans and lifts.

use api::problem::{Code, Problem};
use api::request::{BanBody, LiftBody};
use api::view::{BanView, Banned, Bans, Changed};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::State as Cluster;
use kernel::{Move, MoveCause, Operation, Rejection, RoundId, Standing};
use rest::input::{COMPENSATION_BYTES, JsonBody, QueryParams};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use rest::parameters::{DryRunQuery, PreviewBody};
use store::MoveKey;
use supernode::incident::read_ban_cause;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_members, require_text, settled_at_request};
use crate::response::{ChangeResponse, Freshness, ReadResponse};
use crate::short_ids::{Origin, find_node, find_nodes, find_policy};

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

/// Bans a member for a number of rounds.
#[utoipa::path(post, path = "/v1/bans", tag = "operator", params(DryRunQuery), request_body = BanBody,
    responses((status = 201, body = Banned), (status = 200, description = "`dry_run`: nobody was banned", body = Banned)))]
pub async fn ban(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<BanBody>,
) -> Result<ChangeResponse<Banned>, Problem> {
    let node = find_node(&app, Origin::Body("node"), &body.node).await?;
    require_text("reason", &body.reason)?;
    let key = by.key;
    let rounds = body.rounds;
    require_members(&app, key, vec![node]).await?;

    if body.dry_run {
        let preview = move |state: &Cluster| -> Result<Banned, Rejection> {
            state.check_reason(&body.reason)?;
            let until = state.check_ban(&node, rounds)?;
            let until_round = until.0;
            let until_ms = state.round_end_ms(until);
            Ok(Banned { node: node.to_string(), until_round, until_ms, reason: body.reason })
        };
        return Ok(ChangeResponse(StatusCode::OK, app.read(Freshness::LOCAL, preview).await?.body?));
    }

    apply_change(&app, by, body.reason.clone(), Operation::Ban { node, rounds }).await?;
    let until = app.read_changed(move |state| {
        // After a repeated request, the member may have another standing already.
        let until = settled_at_request(state, key).map(|settled| settled.plus(rounds));
        let current = || state.members.get(&node).map_or(state.meta.settled, |member| member.hot.until);
        let until = until.unwrap_or_else(current);
        (until.0, state.round_end_ms(until))
    });
    let (until_round, until_ms) = until.await?;

    Ok(ChangeResponse(
        StatusCode::CREATED,
        Banned { node: node.to_string(), until_round, until_ms, reason: body.reason },
    ))
}

async fn lift_operation(body: &LiftBody, app: &App) -> Result<Operation, Problem> {
    let usage = "name either `node`, `nodes`, or `policy` and `since`";
    match (&body.node, &body.nodes, &body.policy, body.since) {
        (Some(node), None, None, None) => {
            Ok(Operation::LiftNodes(vec![find_node(app, Origin::Body("node"), node).await?]))
        }
        (None, Some(nodes), None, None) if !nodes.is_empty() => {
            let texts: Vec<&str> = nodes.iter().map(String::as_str).collect();
            Ok(Operation::LiftNodes(find_nodes(app, Origin::Body("nodes[]"), &texts).await?))
        }
        (None, None, Some(policy), Some(since)) => {
            let policy = find_policy(app, Origin::Body("policy"), policy).await?;
            Ok(Operation::LiftPolicy { policy, since: RoundId(since) })
        }
        _ => Err(Problem::new(Code::BadJson, usage)),
    }
}

/// Lifts bans and suspensions.
///
/// The members become `good`, with 0 strikes and an empty memory of the ban policy. They return to the queue when they
/// next connect. With `policy`, a member whose ban or suspension was held, so that it never took
/// effect, keeps its standing and loses its strikes.
#[utoipa::path(post, path = "/v1/bans/lift", tag = "operator", request_body = LiftBody,
    responses((status = 200, body = Changed)))]
pub async fn lift(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<LiftBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = lift_operation(&body, &app).await?;
    require_text("reason", &body.reason)?;
    if let Operation::LiftNodes(nodes) = &operation {
        require_members(&app, by.key, nodes.clone()).await?;
    }
    apply_change(&app, by, body.reason, operation).await
}
