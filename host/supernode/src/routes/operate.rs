//! Changes by operators. Each change is a command in the log, and the change log records who made it, when and why.

use std::collections::BTreeMap;

use super::conditions::require_key_support;
use api::problem::{Code, Problem};
use api::view::non_empty;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::base::id::{Digest, NodeId, RoundId};
use kernel::base::limits::REASON_BYTES;
use kernel::base::units::Points;
use kernel::machine::command::{Command, Compensation, Operate, OperateIf, OperateOnce, Operation, SettingChange};
use kernel::machine::features::FeatureLevel;
use kernel::machine::outcome::{Rejection, Reply};
use kernel::machine::state::State as Cluster;
use kernel::operator::idempotency::request_digest;
use kernel::operator::preview::SettingEffect;
use kernel::points::compensate::CompensationPreview;
use kernel::policies::decide::Slot;
use rest::access::OperatorAuth;
use rest::input::{COMPENSATION_BYTES, JsonBody};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::nodes::unknown_node;
use super::response::{ChangeResponse, Freshness};
use super::short_ids::{find_node, find_policy};
use super::{App, unexpected_reply};
use crate::routes::conditions::ChangeAuthor;
use crate::routes::path::PathParam;

/// The reason for a change.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reason {
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
}

/// When a change takes effect.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = From)]
pub struct EffectiveFrom {
    /// The first round to which the change applies.
    pub round: u64,
    /// Number of members whose policy memory is not taken over from the active policy. It starts empty, or as this
    /// policy left it.
    pub memory_empty: u64,
    /// Number of members whose strikes are not taken over from the active policy. They start at 0, or as this policy
    /// left them.
    #[serde(skip_serializing_if = "is_zero")]
    pub strikes_reset: u64,
}

/// The result of a change.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Changed {
    /// Number of changed items.
    pub changed: u64,
}

async fn propose_operation(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<Reply, Problem> {
    let group = &app.part.group;
    let ChangeAuthor { operator: by, if_match, key } = by;
    let tag = if_match.tag_for(app, &operation).await?;
    let operate = Operate { by: by.0, reason, now_ms: group.now_ms(), operation };
    let command = match (key, tag) {
        (Some(key), tag) => {
            require_key_support(app).await?;
            let request = request_digest(&operate.operation, &operate.reason);
            Command::OperateOnce(Box::new(OperateOnce { key, request, tag, operate }))
        }
        (None, Some(tag)) => Command::OperateIf(OperateIf { tag, operate }),
        (None, None) => Command::Operate(operate),
    };
    Ok(group.propose(command).await??)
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

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The new trusted round.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Accepted {
    /// The trusted round. Later rounds are compared with the presence of its members.
    pub round: u64,
    /// Number of members that were up in the trusted round.
    pub up: u64,
}

/// Trusts the observations of the last settled round.
///
/// Use this if rounds stay suspect because many members are really down. Later rounds are compared with the members
/// that were up in the last settled round.
#[utoipa::path(post, path = "/v1/rounds/accept", tag = "operator", request_body = Reason,
    responses((status = 200, body = Accepted)), security(("token" = [])))]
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
    responses((status = 200, body = SlotAccepted)), security(("token" = [])))]
pub async fn accept_policy(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<SlotAccepted>, Problem> {
    let reply = propose_operation(&app, by, body.reason, Operation::AcceptMoves(slot)).await?;
    let Reply::Done = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, SlotAccepted { slot: slot.name() }))
}

/// Reverts to the previous policy, or cancels a scheduled one.
#[utoipa::path(post, path = "/v1/policies/{slot}/rollback", tag = "operator", request_body = Reason,
    params(("slot" = String, Path, description = "`reward`, `ban` or `signing`"),
        ("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 202, body = EffectiveFrom)), security(("token" = [])))]
pub async fn rollback(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    schedule_change(&app, by, body.reason, Operation::Rollback(slot)).await
}

/// A ban by an operator.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BanBody {
    /// Public key of the member, 64 hex digits.
    pub node: String,
    /// Length of the ban in rounds, from the last settled one.
    #[schema(minimum = 1)]
    pub rounds: u64,
    /// Reason for the change log and the member, at most 200 bytes.
    pub reason: String,
}

/// A ban that was set.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Banned {
    /// Public key of the member.
    pub node: String,
    /// Last round of the ban.
    pub until_round: u64,
    /// Estimated end of that round, ms since 1970.
    pub until_ms: u64,
    /// Reason for the ban.
    pub reason: String,
}

/// Bans a member for a number of rounds.
#[utoipa::path(post, path = "/v1/bans", tag = "operator", request_body = BanBody,
    responses((status = 201, body = Banned)), security(("token" = [])))]
pub async fn ban(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<BanBody>,
) -> Result<ChangeResponse<Banned>, Problem> {
    let node = find_node(&app, ("node", Code::BadJson), &body.node).await?;
    require_text("reason", &body.reason)?;
    let (key, rounds) = (by.key, body.rounds);
    require_members(&app, key, vec![node]).await?;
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

/// The members whose bans and suspensions are lifted: `node`, `nodes`, or `policy` with `since`.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LiftBody {
    /// Public key of a member.
    pub node: Option<String>,
    /// Public keys of several members.
    pub nodes: Option<Vec<String>>,
    /// Digest of a policy: lifts the bans and suspensions that it decided.
    pub policy: Option<String>,
    /// With `policy`: the first round of its decisions to lift.
    pub since: Option<u64>,
    /// Reason for the change log, at most 200 bytes.
    pub reason: String,
}

impl LiftBody {
    async fn operation(&self, app: &App) -> Result<Operation, Problem> {
        let usage = "name either `node`, `nodes`, or `policy` and `since`";
        match (&self.node, &self.nodes, &self.policy, self.since) {
            (Some(node), None, None, None) => {
                Ok(Operation::LiftNodes(vec![find_node(app, ("node", Code::BadJson), node).await?]))
            }
            (None, Some(nodes), None, None) if !nodes.is_empty() => {
                let mut keys = Vec::with_capacity(nodes.len());
                for (at, node) in nodes.iter().enumerate() {
                    keys.push(find_node(app, (&format!("nodes[{at}]"), Code::BadJson), node).await?);
                }
                Ok(Operation::LiftNodes(keys))
            }
            (None, None, Some(policy), Some(since)) => {
                let policy = find_policy(app, ("policy", Code::BadJson), policy).await?;
                Ok(Operation::LiftPolicy { policy, since: RoundId(since) })
            }
            _ => Err(Problem::new(Code::BadJson, usage)),
        }
    }
}

/// Lifts bans and suspensions.
///
/// The members become `good`, with 0 strikes and an empty memory of the ban policy. They return to the queue when they
/// next connect. With `policy`, a member whose ban or suspension was held, so that it never took
/// effect, keeps its standing and loses its strikes.
#[utoipa::path(post, path = "/v1/bans/lift", tag = "operator", request_body = LiftBody,
    responses((status = 200, body = Changed)), security(("token" = [])))]
pub async fn lift(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<LiftBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = body.operation(&app).await?;
    require_text("reason", &body.reason)?;
    if let Operation::LiftNodes(nodes) = &operation {
        require_members(&app, by.key, nodes.clone()).await?;
    }
    apply_change(&app, by, body.reason, operation).await
}

/// Points to pay from the treasury.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateBody {
    /// The payments, at most 10,000.
    pub lines: Vec<CompensateLine>,
    /// Reason for the change log, at most 200 bytes.
    pub reason: String,
    /// Identifies the compensation, at most 200 bytes: a second request with the same key is rejected as `paid_before`.
    /// Without a key, each request pays. The key is ignored until the cluster has feature level 1, which it reaches
    /// when all supers run release 0.2.0 or later.
    #[serde(default)]
    pub key: Option<String>,
    /// Pay nothing: return what would be paid, and which lines would be refused.
    // This is no query parameter: older releases would ignore it and pay.
    #[serde(default)]
    pub dry_run: bool,
}

/// A payment to one member.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompensateLine {
    /// Public key of the member, 64 hex digits.
    pub node: String,
    /// Amount in points, at least 1.
    #[schema(minimum = 1)]
    pub points: i64,
    /// The settled round that the payment compensates for.
    pub round: u64,
    /// Reason for this payment, at most 200 bytes; the default is the reason of the compensation.
    pub reason: Option<String>,
}

/// A compensation that was paid completely.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Compensated {
    /// Number of payments.
    pub lines: u64,
    /// Total of all payments in points.
    pub points: i64,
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

/// What a compensation would do.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct CompensationDryRun {
    /// Whether the compensation would be paid. It is not if a line would be refused, because all lines are paid or none.
    pub accepted: bool,
    /// Total of all lines in points.
    pub points: i64,
    /// Why the whole compensation would be refused, even if each line is valid; null if it would not.
    pub refused: Option<String>,
    /// The lines, in the order of the request.
    pub lines: Vec<DryRunLine>,
}

/// A line of a compensation that was not paid.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DryRunLine {
    /// Public key of the member.
    pub node: String,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// Amount in points.
    pub points: i64,
    /// The round that the payment would compensate for.
    pub round: u64,
    /// Why the line would be refused; null if it is valid.
    pub refused: Option<String>,
}

impl CompensationDryRun {
    fn of(state: &Cluster, lines: &[Compensation], key: Option<Digest>) -> Self {
        let CompensationPreview { total, lines: refusals, refused } = state.preview_compensation(lines, key);
        let detail = |rejection: Rejection| Problem::from(rejection).detail;
        let describe = |(line, refused): (&Compensation, Option<Rejection>)| DryRunLine {
            node: line.node.to_string(),
            name: state.members.get(&line.node).and_then(|member| non_empty(&member.profile.name)),
            points: line.points.0,
            round: line.round.0,
            refused: refused.map(detail),
        };
        Self {
            accepted: refused.is_none() && refusals.iter().all(Option::is_none),
            points: total.0,
            refused: refused.map(detail),
            lines: lines.iter().zip(refusals).map(describe).collect(),
        }
    }
}

/// Pays members from the treasury, either all lines or none.
#[utoipa::path(post, path = "/v1/compensations", tag = "operator", request_body = CompensateBody,
    responses((status = 200, body = CompensateAnswer, description = "Paid; with `dry_run`, what would be paid")),
    security(("token" = [])))]
pub async fn compensate(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<CompensateBody, COMPENSATION_BYTES>,
) -> Result<ChangeResponse<CompensateAnswer>, Problem> {
    require_text("reason", &body.reason)?;
    let mut lines = Vec::with_capacity(body.lines.len());
    for (at, line) in body.lines.iter().enumerate() {
        lines.push(Compensation {
            node: find_node(&app, (&format!("lines[{at}].node"), Code::BadJson), &line.node).await?,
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
        let preview = move |state: &Cluster| CompensationDryRun::of(state, &lines, content_key);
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

/// The class of a member.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClassBody {
    /// The class, a number that is an input of policies.
    pub class: u32,
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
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
    responses((status = 200, body = Class)), security(("token" = [])))]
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

/// Settings to change, either all or none.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBody {
    /// Values by key, such as `round.interval_ms`: a whole number, `true` or `false`, or text.
    #[schema(value_type = Object)]
    pub settings: BTreeMap<String, Value>,
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
}

impl SetBody {
    fn changes(&self) -> Result<Vec<SettingChange>, Problem> {
        let change = |(key, value): (&String, &Value)| match value {
            Value::String(text) => Ok(SettingChange { key: key.clone(), value: text.clone() }),
            Value::Bool(_) | Value::Number(_) => Ok(SettingChange { key: key.clone(), value: value.to_string() }),
            Value::Null | Value::Array(_) | Value::Object(_) => {
                let detail = format!("settings.{key}: expected a whole number, true or false, or text");
                Err(Problem::new(Code::BadJson, detail))
            }
        };
        self.settings.iter().map(change).collect()
    }
}

/// An effect of a changed setting on members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Warning {
    /// Key of the setting.
    pub setting: &'static str,
    /// Number of affected members.
    pub members: u64,
    /// Description of the effect.
    pub text: String,
}

impl Warning {
    fn all(state: &Cluster, changes: &[SettingChange]) -> Result<Vec<Self>, Rejection> {
        let warning = |SettingEffect { setting, members, text }| Self { setting, members, text };
        Ok(state.preview_settings(changes)?.into_iter().map(warning).collect())
    }
}

/// An accepted change of settings.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingsChanged {
    /// The first round to which the whole change applies.
    pub round: u64,
    /// Always 0: policies keep their memory.
    pub memory_empty: u64,
    /// Estimated time until that round begins, ms.
    pub applies_in_ms: u64,
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
}

/// The effects that a change of settings would have.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingsPreview {
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
}

/// Changes settings, either all or none.
///
/// They apply two rounds after the last settled one. A narrower range of accepted versions waits for
/// `guardrails.notice_rounds`; a wider one applies immediately. A shorter interval ends the current round early.
#[utoipa::path(put, path = "/v1/settings", tag = "operator", request_body = SetBody,
    params(("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 202, body = SettingsChanged)), security(("token" = [])))]
pub async fn set(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsChanged>, Problem> {
    let changes = body.changes()?;
    let previewed = changes.clone();
    // A rejected change has no effects; the group returns the reason.
    let warnings =
        app.read(Freshness::LOCAL, move |state| Warning::all(state, &previewed).unwrap_or_default()).await?.body;
    let ChangeResponse(status, EffectiveFrom { round, memory_empty, .. }) =
        schedule_change(&app, by, body.reason, Operation::ChangeSettings(changes)).await?;
    let (now_ms, freshness) = (app.part.group.now_ms(), app.await_linearizable().await.unwrap_or(Freshness::LOCAL));
    let applies_in_ms = app.read(freshness, move |state| state.applies_in_ms(RoundId(round), now_ms)).await?.body;
    Ok(ChangeResponse(status, SettingsChanged { round, memory_empty, applies_in_ms, warnings }))
}

/// Returns the effects that a change of settings would have on members, without changing anything.
#[utoipa::path(post, path = "/v1/settings/preview", tag = "operator", request_body = SetBody,
    responses((status = 200, body = SettingsPreview)), security(("token" = [])))]
pub async fn preview(
    _: OperatorAuth,
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsPreview>, Problem> {
    let changes = body.changes()?;
    let warnings = app.read(app.await_linearizable().await?, move |state| Warning::all(state, &changes)).await?.body?;
    Ok(ChangeResponse(StatusCode::OK, SettingsPreview { warnings }))
}

fn require_text(field: &str, text: &str) -> Result<(), Problem> {
    if text.trim().is_empty() {
        return Err(Problem::new(Code::BadJson, format!("{field}: a reason is required for the change log")));
    }
    Ok(())
}

/// Returns an error that names the first node that is not a member. The kernel would reject the change without naming
/// the node. A repeated request gets its first answer, even if the member was forgotten since.
async fn require_members(app: &App, key: Option<Digest>, nodes: Vec<NodeId>) -> Result<(), Problem> {
    let missing = app.read(app.await_linearizable().await?, move |state| {
        if key.is_some_and(|key| state.answered_request(&key).is_some()) {
            return None;
        }
        let node = nodes.into_iter().find(|node| !state.members.contains_key(node))?;
        let is_super = state.meta.seats.iter().any(|row| row.holder.node == node);
        Some(if is_super { Rejection::WrongRole.into() } else { unknown_node(&node) })
    });
    missing.await?.body.map_or(Ok(()), Err)
}
