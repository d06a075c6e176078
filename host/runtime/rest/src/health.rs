//! Health checks and the API's description.

use std::sync::{Arc, LazyLock};

use api::json::{to_json, to_json_text};
use api::op;
use api::operation::Operation as _;
use api::problem::{self, Code, Problem};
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
pub const UNLIMITED_ROUTES: [&str; 4] = [op::Startupz::PATH, op::Livez::PATH, op::Readyz::PATH, op::Metrics::PATH];

pub async fn openapi_json() -> Response {
    static COMPRESSED: LazyLock<CompressedOnce> = LazyLock::new(CompressedOnce::default);
    fixed_json(DESCRIPTION, &COMPRESSED)
}

pub async fn problems() -> Response {
    static TABLE: LazyLock<(String, CompressedOnce)> =
        LazyLock::new(|| (to_json_text(&problem::table()), CompressedOnce::default()));
    fixed_json(&TABLE.0, &TABLE.1)
}

fn fixed_json(text: &'static str, compressed: &CompressedOnce) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], Extension(compressed.clone()), text).into_response()
}

pub async fn startupz() -> &'static str {
    "ok\n"
}

pub async fn livez() -> &'static str {
    "ok\n"
}

pub async fn readyz(State(app): State<App>) -> Result<Json<Ready>, Problem> {
    let checks = Arc::clone(&app.context.part).checks(&app).await?;
    let failed = |check: &&Check| check.required && !check.ok;
    let why: Vec<String> = checks.iter().filter(failed).filter_map(|check| check.why.clone()).collect();
    if why.is_empty() {
        return Ok(Json(Ready { ready: true, checks }));
    }
    Err(Problem::new(Code::NotReady, why.join("; ")).with("ready", false).with("checks", to_json(&checks)))
}
