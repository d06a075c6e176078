//! Lets web pages of other origins read the public routes, if the node's config names their origins.
//!
//! Such a page can read what everyone can read. Browsers do not let it send a token, and
//! [`reject_cross_site`](super::access::reject_cross_site) rejects its changes.

use std::time::Duration;

use crate::input::{NOTE_HEADER, POOL_HEADER, READ_HEADER};
use axum::Router;
use axum::http::{HeaderName, Method, header};
use tower_http::cors::{AllowOrigin, CorsLayer};

use super::layers::REQUEST_ID;

/// How long a browser remembers which requests are allowed.
const MAX_AGE: Duration = Duration::from_secs(3_600);

/// Adds the headers that let pages of these origins read responses. `*` stands for all origins.
pub fn allow_origins(routes: Router, origins: &[String]) -> Router {
    if origins.is_empty() {
        return routes;
    }
    let allowed = if origins.iter().any(|origin| origin == "*") {
        AllowOrigin::any()
    } else {
        AllowOrigin::list(origins.iter().filter_map(|origin| origin.parse().ok()))
    };
    let layer = CorsLayer::new()
        .allow_origin(allowed)
        .allow_methods([Method::GET, Method::HEAD])
        // Libraries add some of these headers to every request. The headers with a token are not among them.
        .allow_headers([
            header::CACHE_CONTROL,
            header::CONTENT_TYPE,
            header::IF_NONE_MATCH,
            HeaderName::from_static("last-event-id"),
        ])
        .expose_headers([
            header::CONTENT_DISPOSITION,
            header::ETAG,
            header::RETRY_AFTER,
            HeaderName::from_static(NOTE_HEADER),
            HeaderName::from_static(POOL_HEADER),
            HeaderName::from_static(READ_HEADER),
            REQUEST_ID,
        ])
        .max_age(MAX_AGE);
    routes.layer(layer)
}
