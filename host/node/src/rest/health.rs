//! Health checks and the API's description.

use std::sync::LazyLock;

use api::problem;
use api::problem::{Code, Problem, ProblemTable};
use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use kernel::policies::decide::Slot;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use super::App;
use super::capacity::blocking;
use super::openapi::openapi_text;
use super::response::Freshness;
use crate::context::{Part, RecordsPart};

/// Routes that are not limited by the capacity for requests.
pub const UNLIMITED_ROUTES: [&str; 4] = ["/startupz", "/livez", "/readyz", "/metrics"];

/// Returns the OpenAPI 3.1 description of this API.
#[utoipa::path(get, path = "/openapi.json", tag = "health",
    responses((status = 200, description = "This document", content_type = "application/json", body = Object)))]
pub async fn openapi_json() -> Result<Response, Problem> {
    // Most nodes are never asked for it, so it is not built at their start.
    static TEXT: LazyLock<String> = LazyLock::new(|| openapi_text(&super::openapi()));
    let text = blocking(|| TEXT.as_str()).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], text).into_response())
}

/// Lists all error codes with status, cause and hint.
#[utoipa::path(get, path = "/v1/problems", tag = "health", responses((status = 200, body = ProblemTable)))]
pub async fn problems() -> Json<ProblemTable> {
    Json(problem::table())
}

/// Returns 200 once the node has opened its data and prepared its policies, and 503 before.
#[utoipa::path(get, path = "/startupz", tag = "health", responses((status = 200, description = "`ok`", content_type = "text/plain", body = String)))]
pub async fn startupz() -> &'static str {
    "ok\n"
}

/// Returns 200 while the process is alive.
#[utoipa::path(get, path = "/livez", tag = "health", responses((status = 200, description = "`ok`", content_type = "text/plain", body = String)))]
pub async fn livez() -> &'static str {
    "ok\n"
}

/// A check of one condition that a node needs for its work.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Check {
    /// Name of the check.
    pub name: &'static str,
    /// Whether the check passed.
    pub ok: bool,
    /// What is wrong and how to fix it; null if the check passed.
    pub why: Option<String>,
    /// Whether the node must pass this check to be ready. If an optional check fails, the node is ready, but an
    /// operator should act.
    pub required: bool,
}

/// The readiness of a node.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Ready {
    /// Whether the node is ready.
    pub ready: bool,
    /// All checks of this node.
    pub checks: Vec<Check>,
}

fn check(name: &'static str, why: Option<String>) -> Check {
    Check { name, ok: why.is_none(), why, required: true }
}

/// A check that needs an operator's attention but does not make the node unready.
fn optional_check(name: &'static str, why: Option<String>) -> Check {
    Check { required: false, ..check(name, why) }
}

/// Returns whether this node can do its work.
///
/// If it cannot, the status is 503 and the error contains the failed checks.
#[utoipa::path(get, path = "/readyz", tag = "health", responses((status = 200, body = Ready)))]
pub async fn readyz(State(app): State<App>) -> Result<Json<Ready>, Problem> {
    let checks = match &app.context().part {
        Part::Super(_) => super_checks(&app).await?,
        Part::Follower(part) => {
            let view = part.view.borrow();
            let refused = view.refused.as_ref().map(super::status::refusal_problem);
            let why = match (refused, view.is_attached()) {
                (_, true) => None,
                (Some(problem), false) => Some(problem.detail),
                (None, false) => Some(view.failed.clone().unwrap_or_else(|| "not connected to a super yet".into())),
            };
            vec![check("attached", why), records_check(&part.records)]
        }
        Part::Validator(part) => {
            let view = part.view.borrow();
            let reason = || view.refused.clone().unwrap_or_else(|| "not connected to a super yet".into());
            vec![check("attached", view.supers.is_empty().then(reason)), records_check(&part.records)]
        }
        Part::Bootstrap(part) => {
            let is_missing = part.directory.borrow().is_none();
            vec![check("directory", is_missing.then(|| "no directory received from a super yet".into()))]
        }
    };
    let failed = |check: &&Check| check.required && !check.ok;
    let why: Vec<String> = checks.iter().filter(failed).filter_map(|check| check.why.clone()).collect();
    if why.is_empty() {
        return Ok(Json(Ready { ready: true, checks }));
    }
    Err(Problem::new(Code::NotReady, why.join("; "))
        .with("ready", false)
        .with("checks", serde_json::to_value(checks).unwrap_or(Value::Null)))
}

/// Checks whether records can be written to disk. A node that stores no records passes.
fn records_check(part: &RecordsPart) -> Check {
    let failure = part.store.borrow().as_ref().and_then(|store| store.failure());
    let why = failure.map(|why| format!("no records are stored: {why}; free disk space to continue"));
    check("keeps_records", why)
}

async fn super_checks(app: &App) -> Result<Vec<Check>, Problem> {
    let part = app.super_part()?;
    let leadership = *part.group.leadership().borrow();
    let is_leader = leadership.leader == Some(app.context().node);
    if let Some(why) = part.group.exclusion() {
        return Ok(vec![check("in_group", Some(why.to_string()))]);
    }
    if part.group.replica().is_none() {
        let why = "this super has not joined a group yet: its log says what it waits for, such as a \
                   `pingward cluster add` on a super of the group";
        return Ok(vec![check("in_group", Some(why.into()))]);
    }
    let alerts = part.alerts.clone();
    let health = blocking(move || alerts.health()).await?;
    let leader = match (health.leader, leadership.ready || !is_leader) {
        _ if let Some(lost) = health.lost_majority() => Some(format!("{lost}; start the others again")),
        (None, _) => Some("there is no leader; wait, or check the logs of the supers".to_string()),
        (Some(leader), false) => Some(format!("the new leader {leader} is still applying earlier log entries; wait")),
        (Some(_), true) => None,
    };
    let slots = app.read(Freshness::LOCAL, |state| {
        Slot::ALL.map(|slot| (slot, state.slot(slot).row.active, state.slot(slot).row.has_held_moves))
    });
    let slots = slots.await?.body;
    let unprepared = slots.iter().filter_map(|(slot, active, _)| {
        let digest = active.filter(|digest| part.policies.prepared(digest).is_none())?;
        Some(format!("the {slot} policy {digest} is not compiled here yet; wait, or check the log"))
    });
    let held = slots.iter().filter(|(_, _, held)| *held).map(|(slot, ..)| {
        format!("moves of the {slot} policy are paused; run `pingward policy accept {slot}` or `pingward policy rollback {slot}`")
    });
    let join = |all: Vec<String>| (!all.is_empty()).then(|| all.join("; "));
    let not_participating = (app.context().metrics.supernode.open.get() == 0).then(|| {
        let why = if is_leader {
            "this super is the leader, but settles no rounds: check its log for errors, and its disk"
        } else {
            "this super does not participate in rounds: check that it is a voter and can reach the leader, with \
             `pingward cluster members` on another super"
        };
        why.to_string()
    });
    Ok(vec![
        check("leader", leader),
        check("takes_part", not_participating),
        check("policies_prepared", join(unprepared.collect())),
        // All supers pause the same moves. As a required check, this would take all of them out of service at once.
        optional_check("nothing_held", join(held.collect())),
    ])
}
