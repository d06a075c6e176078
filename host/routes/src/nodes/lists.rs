//! Lists of members without a follower: their sync, and the first owner of such a member.

use api::problem::{Code, Problem};
use api::view::{Changed, FirstOwnerBody, ListSynced, Lists, SyncListBody};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::State as Cluster;
use kernel::base::format::{exact_duration, pluralize};
use kernel::members::list::rows::{InputRow, prepare};
use kernel::members::list::sync::{RowEffect, SyncPlan};
use kernel::{FeatureLevel, NodeId, Operation};
use rest::input::{JsonBody, QueryParams, ReadQuery};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, propose_operation};
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};

/// Maximum bytes of a list: 100,000 rows with some labels.
const LIST_BYTES: usize = 32 << 20;
/// Shorter rounds are more than the owner of a server expects from a check, ms.
const POLITE_INTERVAL_MS: u64 = 60_000;

/// Returns the lists, each with the number of its members.
#[utoipa::path(get, path = "/v1/lists", tag = "read", params(ReadQuery), responses((status = 200, body = Lists)))]
pub async fn lists(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Lists>, Problem> {
    app.read(app.await_freshness(query.level()).await?, Lists::of).await
}

/// Makes the members of a list equal to these rows.
///
/// Every super checks a listed member in every round; it needs no follower. A member whose row is missing leaves the queue without
/// a strike, and gets its history back if the row returns. Repeating the request changes nothing, or completes an interrupted sync.
#[utoipa::path(put, path = "/v1/lists/{list}", tag = "operator", request_body = SyncListBody,
    params(("list" = String, Path, description = "The name of the list: 1 to 32 of a-z, 0-9 and -")),
    responses((status = 200, body = ListSynced), (status = 409, description = "list_shrinks"), (status = 412, description = "changed")))]
pub async fn sync_list(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(list): PathParam<String>,
    JsonBody(body): JsonBody<SyncListBody, LIST_BYTES>,
) -> Result<ChangeResponse<ListSynced>, Problem> {
    let SyncListBody { rows, dry_run, allow_shrink, preview_digest, reason } = body;
    app.require_level(FeatureLevel::SEVEN).await?;
    // The copy is cheap, and the plan then holds no lock.
    let state = app.read(app.await_linearizable().await?, Cluster::clone).await?.body;
    state.check_reason(&reason)?;
    let plan = move || {
        let rows: Vec<InputRow> = rows.into_iter().map(Into::into).collect();
        let plan = state.plan_sync(&list, prepare(&rows))?;
        if plan.shrinks() && !allow_shrink {
            let (dropped, before) = (plan.count(RowEffect::Dropped), pluralize(&plan.members_before, "node", "nodes"));
            return Err(Problem::new(
                Code::ListShrinks,
                format!("this would drop {dropped} of the {before} of the list {list}"),
            ));
        }
        Ok((ListSynced { dry_run, warnings: warnings(&state, &plan), ..ListSynced::of(&plan) }, plan.parts()))
    };
    let (answer, parts) = app.capacity.lists.run(app.capacity_timeout(), plan).await??;
    if preview_digest.is_some_and(|digest| digest != answer.preview_digest && !parts.is_empty()) {
        return Err(Problem::new(Code::Changed, "the list has changed since the preview; nothing was changed")
            .hint("repeat the sync, and check its new preview"));
    }
    for part in parts.into_iter().filter(|_| !dry_run) {
        // The parts are several commands, and a repetition has no second effect anyway.
        let by = ChangeAuthor { key: None, ..by.clone() };
        propose_operation(&app, by, reason.clone(), Operation::ChangeList(Box::new(part))).await?;
    }
    Ok(ChangeResponse(StatusCode::OK, answer))
}

fn warnings(state: &Cluster, plan: &SyncPlan) -> Vec<String> {
    let mut warnings = Vec::new();
    let (interval_ms, supers) = (state.latest_settings().interval_ms, state.meta.seats.len());
    let is_coming = |(effect, ..): &&(RowEffect, _, _)| *effect != RowEffect::Dropped;
    if plan.changes.iter().any(|change| is_coming(&change)) && interval_ms < POLITE_INTERVAL_MS {
        warnings.push(format!(
            "These are other people's servers, and each gets {} every {}. For longer rounds: `pingward cluster set \
             round.interval_ms 5m`.",
            pluralize(&supers, "request", "requests"),
            exact_duration(interval_ms.into()),
        ));
    }
    // A check that is scheduled for any later round counts too.
    match state.check_plan(kernel::RoundId(u64::MAX)) {
        None if plan.members_after > 0 => warnings.push(
            "No check is active, so these nodes will be neither up nor in the pool. Stage and activate a check, and run \
             `pingward cluster set checks.mode observe`."
                .into(),
        ),
        None => {}
        Some(check) => {
            let rows = plan.changes.iter().filter(is_coming);
            let others = rows.filter(|(.., row)| !row.endpoint.fits(check.transport)).count();
            if others > 0 {
                let urls = pluralize(&others, "URL has", "URLs have");
                warnings.push(format!("The check speaks {}, and {urls} another scheme. These will probably fail.", check.transport));
            }
        }
    }
    let drained = plan.changes.iter().filter(is_coming).filter(|(.., row)| row.labels.has_zero_weight()).count();
    if drained > 0 {
        let rows = pluralize(&drained, "row has", "rows have");
        warnings.push(format!("{rows} the weight 0. Such a node is checked, but gets no traffic."));
    }
    let is_claimed = |node: &NodeId| state.members.get(node).is_some_and(kernel::members::Member::is_claimed);
    let claimed =
        plan.changes.iter().filter(|(effect, node, _)| *effect == RowEffect::Dropped && is_claimed(node)).count();
    if claimed > 0 {
        let nodes = pluralize(&claimed, "dropped node has", "dropped nodes have");
        warnings.push(format!("{nodes} an owner, and will earn nothing more. The points that are earned stay."));
    }
    warnings
}

/// Gives a listed member its first owner. From then on it earns, and only the owner's key can pass it on.
///
/// The caller must have seen the key at `/.well-known/pingward-owner` on the member's server, as `pingward nodes verify` does.
/// Supers fetch nothing. If approvers must sign payouts, they must sign this too.
#[utoipa::path(put, path = "/v1/nodes/{node}/owner", tag = "operator", request_body = FirstOwnerBody,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits")),
    responses((status = 200, body = Changed)))]
pub async fn verify_owner(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<FirstOwnerBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let owner = NodeId::parse(&body.owner).map_err(|error| Problem::new(Code::BadJson, format!("owner: {error}")))?;
    apply_change(&app, by.about_members(vec![node]), body.reason, Operation::VerifyOwner { node, owner }).await
}
