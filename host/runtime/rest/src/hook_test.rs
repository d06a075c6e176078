//! Lets `pingward notify test` run the hooks in the node, with its user, variables and sandbox.
//!
//! The route is not part of the public API. Hooks belong to the node's machine, so only the admin socket serves it.

use std::sync::Arc;

use axum::routing::post;
use axum::{Json, Router};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub const ROUTE: &str = "/local/notify/test";

/// Sends a test to each hook, within a time limit. The program that runs the node provides it.
pub type HookTest = Arc<dyn Fn() -> BoxFuture<'static, HookReport> + Send + Sync>;

/// The result of a test. It contains no secret of a hook.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HookReport {
    /// The hooks that accepted the test.
    pub delivered: Vec<String>,
    /// The other hooks, each with its error.
    pub errors: Vec<String>,
    /// Whether the config file has other hooks than the running node. Nothing is sent then.
    pub needs_restart: bool,
}

/// Adds the route to those of the admin socket.
pub fn add_route(socket: Router, test: Option<HookTest>) -> Router {
    let Some(test) = test else { return socket };
    socket.route(ROUTE, post(move || async move { Json(test().await) }))
}
