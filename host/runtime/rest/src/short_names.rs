//! Short names for the three basic reads. They are replaced before a request is routed, so rights, limits and metrics
//! know only the routes under `/v1`.

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use tower::ServiceExt as _;

const NAMES: [(&str, &str); 3] =
    [("/get_follower_queue", "/v1/followers/queue"), ("/node_info", "/v1/nodes"), ("/get_rewards", "/v1/rewards")];

/// Lets the routes answer under their short names too.
pub(crate) fn add_short_names(routes: Router) -> Router {
    Router::new().fallback_service(routes.map_request(|mut request: Request| {
        if let Some(uri) = full_uri(request.uri()) {
            *request.uri_mut() = uri;
        }
        request
    }))
}

fn full_uri(uri: &Uri) -> Option<Uri> {
    let (_, route) = NAMES.into_iter().find(|(name, _)| *name == uri.path())?;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{route}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}
