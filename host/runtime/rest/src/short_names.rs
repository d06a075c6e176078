//! Short names for the three basic reads. They share the right, the limits, the handler and the metrics of their route.
//!
//! axum's `MatchedPath` keeps the short name. So a route that `access` recognises by that path must not get one.

use api::op;
use api::operation::Operation as _;
use axum::http::Uri;

const NAMES: [(&str, &str); 3] =
    [("/get_follower_queue", op::Queue::PATH), ("/node_info", op::Nodes::PATH), ("/get_rewards", op::Rewards::PATH)];

/// The short name of a route, if it has one.
pub(crate) fn of(route: &str) -> Option<&'static str> {
    NAMES.into_iter().find(|(_, full)| *full == route).map(|(name, _)| name)
}

/// Replaces a short name with its route.
pub(crate) fn expand(uri: &mut Uri) {
    if let Some(full) = full_uri(uri) {
        *uri = full;
    }
}

fn full_uri(uri: &Uri) -> Option<Uri> {
    let (_, route) = NAMES.into_iter().find(|(name, _)| *name == uri.path())?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{route}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}
