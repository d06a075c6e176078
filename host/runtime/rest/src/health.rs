//! Health checks and the API's description.

use std::sync::{Arc, LazyLock};

use api::json::{to_json, to_json_text};
use api::problem::{self, Code, Problem, ProblemTable};
use api::status::{Check, Ready};
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};

use crate::App;
use crate::compression::CompressedOnce;

/// The description of the routes of all roles. A test compares this file with what the routes declare.
pub const DESCRIPTION: &str = include_str!("../assets/openapi.json");
/// Routes that need no share of the requests, because a flood must not make the node look dead to its own proxy.
pub const UNLIMITED_ROUTES: [&str; 4] = ["/startupz", "/livez", "/readyz", "/metrics"];

/// Returns the OpenAPI 3.1 description of this API.
#[utoipa::path(get, path = "/openapi.json", tag = "health",
    responses((status = 200, description = "This document", content_type = "application/json", body = Object)))]
pub async fn openapi_json() -> Response {
    static COMPRESSED: LazyLock<CompressedOnce> = LazyLock::new(CompressedOnce::default);
    fixed_json(DESCRIPTION, &COMPRESSED)
}

/// Lists all error codes with status, cause and hint.
#[utoipa::path(get, path = "/v1/problems", tag = "health", responses((status = 200, body = ProblemTable)))]
pub async fn problems() -> Response {
    static TABLE: LazyLock<(String, CompressedOnce)> =
        LazyLock::new(|| (to_json_text(&problem::table()), CompressedOnce::default()));
    fixed_json(&TABLE.0, &TABLE.1)
}

fn fixed_json(text: &'static str, compressed: &CompressedOnce) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], Extension(compressed.clone()), text).into_response()
}

/// Returns 200 once the node has opened its data, and 503 before. `/readyz` also waits for the active policies.
#[utoipa::path(get, path = "/startupz", tag = "health", responses((status = 200, description = "`ok`", content_type = "text/plain", body = String)))]
pub async fn startupz() -> &'static str {
    "ok\n"
}

/// Returns 200 while the process is alive.
#[utoipa::path(get, path = "/livez", tag = "health", responses((status = 200, description = "`ok`", content_type = "text/plain", body = String)))]
pub async fn livez() -> &'static str {
    "ok\n"
}

/// Returns whether this node can do its work.
///
/// If it cannot, the status is 503 and the error contains the failed checks.
#[utoipa::path(get, path = "/readyz", tag = "health", responses((status = 200, body = Ready)))]
pub async fn readyz(State(app): State<App>) -> Result<Json<Ready>, Problem> {
    let checks = Arc::clone(&app.context.part).checks(&app).await?;
    let failed = |check: &&Check| check.required && !check.ok;
    let why: Vec<String> = checks.iter().filter(failed).filter_map(|check| check.why.clone()).collect();
    if why.is_empty() {
        return Ok(Json(Ready { ready: true, checks }));
    }
    Err(Problem::new(Code::NotReady, why.join("; ")).with("ready", false).with("checks", to_json(&checks)))
}
