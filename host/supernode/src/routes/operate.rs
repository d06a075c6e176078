//! Changes by operators. Each change is a command in the log, and the change log records who made it, when and why.

use super::conditions::require_key_support;
use api::problem::{Code, Problem};
use api::request::{BanBody, ClassBody, CompensateBody, LiftBody, Reason, SetBody};
use api::view::{
    Accepted, Banned, Changed, Compensated, CompensationDryRun, Difference, DryRunLine, EffectiveFrom, SettingsChanged,
    SettingsPreview, Warning, non_empty,
};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::base::id::{Digest, NodeId, RoundId};
use kernel::base::limits::REASON_BYTES;
use kernel::base::units::Points;
use kernel::machine::command::{Command, Compensation, OperateIf, OperateOnce, Operation, SettingChange};
use kernel::machine::features::FeatureLevel;
use kernel::machine::outcome::{Rejection, Reply};
use kernel::machine::state::State as Cluster;
use kernel::operator::idempotency::request_digest;
use kernel::operator::preview::SettingEffect;
use kernel::points::compensate::CompensationPreview;
use kernel::policies::decide::Slot;
use rest::input::{COMPENSATION_BYTES, JsonBody};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use super::approvals::ask_for_approval;
use super::nodes::unknown_node;
use super::policies::etag;
use super::response::{ChangeResponse, Freshness};
use super::short_ids::{find_node, find_nodes, find_policy};
use super::{App, unexpected_reply};
use crate::routes::conditions::ChangeAuthor;
use crate::routes::path::PathParam;

pub(super) async fn propose_operation(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<Reply, Problem> {
    let group = &app.part.group;
    let tag = by.if_match.tag_for(app, &operation).await?;
    let is_about_policies = matches!(
        operation,
        Operation::Activate { .. }
            | Operation::EmergencyActivate { .. }
            | Operation::SetShadow { .. }
            | Operation::Rollback(_)
            | Operation::AcceptMoves(_)
    );
    let operate = by.decide(operation, reason, group.now_ms());
    let command = match (by.key, tag) {
        (Some(key), tag) => {
            require_key_support(app).await?;
            let request = request_digest(&operate.operation, &operate.reason);
            Command::OperateOnce(Box::new(OperateOnce { key, request, tag, operate }))
        }
        (None, Some(tag)) => Command::OperateIf(OperateIf { tag, operate }),
        (None, None) => Command::Operate(operate),
    };
    match group.propose(command).await? {
        Err(Rejection::Changed { tag }) if is_about_policies => {
            Err(app.read(Freshness::LOCAL, move |state| etag(tag, state)).await?.body.changed_problem("the resource"))
        }
        reply => Ok(reply?),
    }
}

/// The last settled round when a request with this key was applied; `None` without a key.
fn settled_at_request(state: &Cluster, key: Option<Digest>) -> Option<RoundId> {
    key.and_then(|key| state.answered_request(&key)).map(|answered| answered.settled)
}

pub(super) async fn apply_change(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<ChangeResponse<Changed>, Problem> {
    let reply = propose_operation(app, by, reason, operation).await?;
    let Reply::Changed { count } = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, Changed { changed: count }))
}

pub(super) async fn schedule_change(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    let reply = propose_operation(app, by, reason, operation).await?;
    let Reply::From { round, memory_empty, strikes_reset } = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::ACCEPTED, EffectiveFrom { round: round.0, memory_empty, strikes_reset }))
}

/// Trusts the observations of the last settled round.
///
/// Use this if rounds stay suspect because many members are really down. Later rounds are compared with the members
/// that were up in the last settled round.
#[utoipa::path(post, path = "/v1/rounds/accept", tag = "operator", request_body = Reason,
    responses((status = 200, body = Accepted)))]
pub async fn accept_round(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Accepted>, Problem> {
    let key = by.key;
    let ChangeResponse(status, changed) = apply_change(&app, by, body.reason, Operation::AcceptRound).await?;
    let trusted = move |state: &Cluster| settled_at_request(state, key).unwrap_or(state.meta.trusted);
    let round = app.read(app.await_linearizable().await?, trusted).await?.body;
    Ok(ChangeResponse(status, Accepted { round: round.0, up: changed.changed }))
}

/// The slot whose paused moves were accepted.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SlotAccepted {
    /// Name of the slot. Its paused moves take effect with the next settlement.
    pub slot: &'static str,
}

/// Accepts the paused moves of a policy.
///
/// They take effect with the next settlement. Earlier moves then do not count towards the limit over time.
#[utoipa::path(post, path = "/v1/policies/{slot}/accept", tag = "operator", request_body = Reason,
    params(("slot" = String, Path, description = "`ban`: only this slot has moves"),
        ("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 200, body = SlotAccepted)))]
pub async fn accept_policy(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<SlotAccepted>, Problem> {
    app.require_slot(slot).await?;
    let reply = propose_operation(&app, by, body.reason, Operation::AcceptMoves(slot)).await?;
    let Reply::Done = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, SlotAccepted { slot: slot.name() }))
}

/// Reverts to the previous policy, or cancels a scheduled one.
///
/// A second rollback gets the answer of the first. Only an activation brings back a policy that was rolled back.
#[utoipa::path(post, path = "/v1/policies/{slot}/rollback", tag = "operator", request_body = Reason,
    params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"),
        ("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 202, body = EffectiveFrom), (status = 409, description = "nothing_to_roll_back, not_approved")))]
pub async fn rollback(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    app.require_slot(slot).await?;
    match schedule_change(&app, by, body.reason, Operation::Rollback(slot)).await {
        Err(problem) if problem.code == Code::NotApproved => {
            let previous = app.read(Freshness::LOCAL, move |state| state.slot(slot).row.previous).await?.body;
            Err(match previous {
                Some(policy) => ask_for_approval(problem, slot, policy),
                None => problem,
            })
        }
        done => done,
    }
}

/// Bans a member for a number of rounds.
#[utoipa::path(post, path = "/v1/bans", tag = "operator", request_body = BanBody,
    responses((status = 201, body = Banned), (status = 200, description = "`dry_run`: nobody was banned", body = Banned)))]
pub async fn ban(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<BanBody>,
) -> Result<ChangeResponse<Banned>, Problem> {
    let node = find_node(&app, ("node", Code::BadJson), &body.node).await?;
    require_text("reason", &body.reason)?;
    let (key, rounds) = (by.key, body.rounds);
    require_members(&app, key, vec![node]).await?;
    if body.dry_run {
        let preview = move |state: &Cluster| -> Result<Banned, Rejection> {
            state.check_reason(&body.reason)?;
            let until = state.check_ban(&node, rounds)?;
            let (until_round, until_ms) = (until.0, state.round_end_ms(until));
            Ok(Banned { node: node.to_string(), until_round, until_ms, reason: body.reason })
        };
        return Ok(ChangeResponse(StatusCode::OK, app.read(Freshness::LOCAL, preview).await?.body?));
    }
    apply_change(&app, by, body.reason.clone(), Operation::Ban { node, rounds }).await?;
    let until = app.read(app.await_linearizable().await?, move |state| {
        // After a repeated request, the member may have another standing already.
        let until = settled_at_request(state, key).map(|settled| settled.plus(rounds));
        let current = || state.members.get(&node).map_or(state.meta.settled, |member| member.hot.until);
        let until = until.unwrap_or_else(current);
        (until.0, state.round_end_ms(until))
    });
    let (until_round, until_ms) = until.await?.body;
    Ok(ChangeResponse(
        StatusCode::CREATED,
        Banned { node: node.to_string(), until_round, until_ms, reason: body.reason },
    ))
}

async fn lift_operation(body: &LiftBody, app: &App) -> Result<Operation, Problem> {
    let usage = "name either `node`, `nodes`, or `policy` and `since`";
    match (&body.node, &body.nodes, &body.policy, body.since) {
        (Some(node), None, None, None) => {
            Ok(Operation::LiftNodes(vec![find_node(app, ("node", Code::BadJson), node).await?]))
        }
        (None, Some(nodes), None, None) if !nodes.is_empty() => {
            let texts: Vec<&str> = nodes.iter().map(String::as_str).collect();
            Ok(Operation::LiftNodes(find_nodes(app, ("nodes[]", Code::BadJson), &texts).await?))
        }
        (None, None, Some(policy), Some(since)) => {
            let policy = find_policy(app, ("policy", Code::BadJson), policy).await?;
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

/// The answer to a compensation.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum CompensateAnswer {
    /// It was paid.
    Paid(Compensated),
    /// With `dry_run`: nothing was paid.
    DryRun(CompensationDryRun),
}

fn compensation_dry_run(state: &Cluster, lines: &[Compensation], key: Option<Digest>) -> CompensationDryRun {
    let CompensationPreview { total, lines: refusals, refused } = state.preview_compensation(lines, key);
    let detail = |rejection: Rejection| Problem::from(rejection).detail;
    let describe = |(line, refused): (&Compensation, Option<Rejection>)| DryRunLine {
        node: line.node.to_string(),
        name: state.members.get(&line.node).and_then(|member| non_empty(&member.profile.name)),
        points: line.points.0,
        round: line.round.0,
        refused: refused.map(detail),
    };
    CompensationDryRun {
        accepted: refused.is_none() && refusals.iter().all(Option::is_none),
        points: total.0,
        refused: refused.map(detail),
        lines: lines.iter().zip(refusals).map(describe).collect(),
    }
}

/// Pays members from the treasury, either all lines or none.
#[utoipa::path(post, path = "/v1/compensations", tag = "operator", request_body = CompensateBody,
    responses((status = 200, body = CompensateAnswer, description = "Paid; with `dry_run`, what would be paid")))]
pub async fn compensate(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<CompensateBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<CompensateAnswer>, Problem> {
    require_text("reason", &body.reason)?;
    let texts: Vec<&str> = body.lines.iter().map(|line| line.node.as_str()).collect();
    let nodes = find_nodes(&app, ("lines[].node", Code::BadJson), &texts).await?;
    let mut lines = Vec::with_capacity(body.lines.len());
    for (line, node) in body.lines.iter().zip(nodes) {
        lines.push(Compensation {
            node,
            points: Points(line.points),
            round: RoundId(line.round),
            reason: line.reason.clone().unwrap_or_else(|| body.reason.clone()),
        });
    }
    if body.key.as_ref().is_some_and(|key| key.is_empty() || key.len() > REASON_BYTES) {
        return Err(Problem::new(Code::BadJson, format!("key: 1 to {REASON_BYTES} bytes")));
    }
    // Supers of the previous release do not support keys. Until all supers support them, the key is ignored.
    let supports_keys =
        app.read(app.await_linearizable().await?, |state| state.has_level(FeatureLevel::ONE)).await?.body;
    let content_key = body.key.filter(|_| supports_keys).map(|key| Digest::of(key.as_bytes()));
    if body.dry_run {
        let preview = move |state: &Cluster| compensation_dry_run(state, &lines, content_key);
        let preview = app.read_limited(Freshness::LOCAL, &app.capacity.lists, preview).await?.body;
        return Ok(ChangeResponse(StatusCode::OK, CompensateAnswer::DryRun(preview)));
    }
    require_members(&app, by.key, lines.iter().map(|line| line.node).collect()).await?;
    let points = lines.iter().fold(Points::ZERO, |sum, line| sum.plus(line.points));
    let operation = match content_key {
        Some(key) => Operation::CompensateOnce { key, lines },
        None => Operation::Compensate(lines),
    };
    let ChangeResponse(status, done) = apply_change(&app, by, body.reason, operation).await?;
    let paid = Compensated { lines: done.changed, points: points.0 };
    Ok(ChangeResponse(status, CompensateAnswer::Paid(paid)))
}

/// The new class of a member.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Class {
    /// Public key of the member.
    pub node: String,
    /// The class.
    pub class: u32,
}

/// Sets a member's class, a number that is an input of policies.
#[utoipa::path(put, path = "/v1/nodes/{node}/class", tag = "operator", request_body = ClassBody,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits"),
        ("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 200, body = Class)))]
pub async fn class(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<ClassBody>,
) -> Result<ChangeResponse<Class>, Problem> {
    require_members(&app, by.key, vec![node]).await?;
    apply_change(&app, by, body.reason, Operation::SetClass { node, class: body.class }).await?;
    Ok(ChangeResponse(StatusCode::OK, Class { node: node.to_string(), class: body.class }))
}

fn setting_changes(body: &SetBody) -> Result<Vec<SettingChange>, Problem> {
    let change = |(key, value): (&String, &Value)| match value {
        Value::String(text) => Ok(SettingChange { key: key.clone(), value: text.clone() }),
        Value::Bool(_) | Value::Number(_) => Ok(SettingChange { key: key.clone(), value: value.to_string() }),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            let detail = format!("settings.{key}: expected a whole number, true or false, or text");
            Err(Problem::new(Code::BadJson, detail))
        }
    };
    body.settings.iter().map(change).collect()
}

fn setting_warnings(state: &Cluster, changes: &[SettingChange]) -> Result<Vec<Warning>, Rejection> {
    let warning = |SettingEffect { setting, members, text }| Warning { setting: setting.into(), members, text };
    Ok(state.preview_settings(changes)?.into_iter().map(warning).collect())
}

/// Changes settings, either all or none.
///
/// They apply two rounds after the last settled one. A narrower range of accepted versions waits for
/// `guardrails.notice_rounds`; a wider one applies immediately. A shorter interval ends the current round early.
#[utoipa::path(put, path = "/v1/settings", tag = "operator", request_body = SetBody,
    params(("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 202, body = SettingsChanged)))]
pub async fn set(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsChanged>, Problem> {
    let changes = setting_changes(&body)?;
    let previewed = changes.clone();
    // A rejected change has no effects; the group returns the reason.
    let warnings =
        app.read(Freshness::LOCAL, move |state| setting_warnings(state, &previewed).unwrap_or_default()).await?.body;
    let ChangeResponse(status, EffectiveFrom { round, memory_empty, .. }) =
        schedule_change(&app, by, body.reason, Operation::ChangeSettings(changes)).await?;
    let (now_ms, freshness) = (app.part.group.now_ms(), app.await_linearizable().await.unwrap_or(Freshness::LOCAL));
    let applies_in_ms = app.read(freshness, move |state| state.applies_in_ms(RoundId(round), now_ms)).await?.body;
    Ok(ChangeResponse(status, SettingsChanged { round, memory_empty, applies_in_ms: Some(applies_in_ms), warnings }))
}

/// Returns the old and new values of a change of settings, and its effects on members, without changing anything.
#[utoipa::path(post, path = "/v1/settings/preview", tag = "operator", request_body = SetBody,
    responses((status = 200, body = SettingsPreview)))]
pub async fn preview(
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsPreview>, Problem> {
    let changes = setting_changes(&body)?;
    let preview = move |state: &Cluster| -> Result<SettingsPreview, Rejection> {
        let diff = Difference::of_settings(&state.latest_settings(), &state.settings_with(&changes)?);
        Ok(SettingsPreview { diff, warnings: setting_warnings(state, &changes)? })
    };
    Ok(ChangeResponse(StatusCode::OK, app.read(app.await_linearizable().await?, preview).await?.body?))
}

pub(super) fn require_text(field: &str, text: &str) -> Result<(), Problem> {
    if text.trim().is_empty() {
        return Err(Problem::new(Code::BadJson, format!("{field}: a reason is required for the change log")));
    }
    Ok(())
}

/// Returns an error that names the first node that is not a member. The kernel would reject the change without naming
/// the node. A repeated request gets its first answer, even if the member was forgotten since.
pub(super) async fn require_members(app: &App, key: Option<Digest>, nodes: Vec<NodeId>) -> Result<(), Problem> {
    let missing = app.read(app.await_linearizable().await?, move |state| {
        if key.is_some_and(|key| state.answered_request(&key).is_some()) {
            return None;
        }
        let node = nodes.into_iter().find(|node| !state.members.contains_key(node))?;
        let is_super = state.meta.seats.iter().any(|row| row.holder.node == node);
        Some(if is_super { Rejection::WrongRole.into() } else { unknown_node(&node, state) })
    });
    missing.await?.body.map_or(Ok(()), Err)
}
