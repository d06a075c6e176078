//! Lets web pages of other origins read the public routes and submit signed records, if the node's config names their
//! origins.
//!
//! Such a page can read what everyone can read. Browsers do not let it send a token, and
//! [`reject_cross_site`](super::access::reject_cross_site) rejects its other changes. A signed record is harmless,
//! because its authority is in the signature, and not in the browser's place in the network.

use std::sync::Arc;
use std::time::Duration;

use crate::input::{NOTE_HEADER, POOL_HEADER, READ_HEADER};
use api::payload::PayloadKind;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue, Method, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tower_http::cors::{AllowOrigin, CorsLayer};

use super::{idempotency, repeats, request_id};

/// How long a browser remembers which requests are allowed.
const MAX_AGE: Duration = Duration::from_secs(3_600);

/// Marks the submission of a record by a page of an allowed origin. [`serve`](crate::serve) lets it pass, so its handler must
/// reject an unsigned body from another site.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SubmissionOfAllowedPage;

/// Lets pages of these origins read responses and submit signed records. `*` stands for all origins.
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
            HeaderName::from_static(idempotency::HEADER),
        ])
        .expose_headers([
            header::CONTENT_DISPOSITION,
            header::ETAG,
            header::RETRY_AFTER,
            HeaderName::from_static(NOTE_HEADER),
            HeaderName::from_static(POOL_HEADER),
            HeaderName::from_static(READ_HEADER),
            request_id::HEADER,
            repeats::HEADER,
        ])
        .max_age(MAX_AGE);

    routes.layer((from_fn_with_state(Arc::<[String]>::from(origins), allow_submission), layer))
}

async fn allow_submission(State(origins): State<Arc<[String]>>, mut request: Request, next: Next) -> Response {
    let is_allowed = |origin: &HeaderValue| origins.iter().any(|allowed| allowed == "*" || origin == allowed);
    if request.uri().path() != PayloadKind::RECORD.path
        || !request.headers().get(header::ORIGIN).is_some_and(is_allowed)
    {
        return next.run(request).await;
    }

    if request.method() == Method::POST {
        request.extensions_mut().insert(SubmissionOfAllowedPage);
    }
    let mut response = next.run(request).await;

    // Only the answer to a preflight has this header.
    if let Some(methods) = response.headers_mut().get_mut(header::ACCESS_CONTROL_ALLOW_METHODS) {
        *methods = HeaderValue::from_static("GET,HEAD,POST");
    }
    response
}
