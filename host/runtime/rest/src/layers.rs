//! Middleware for the REST routes. It assigns request ids, counts requests, handles panics, limits the number and the
//! duration of requests, rejects changes that come from other sites, and compresses responses.

use std::any::Any;
use std::convert::Infallible;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::{App, Context};
use api::problem::{Code, Problem};
use axum::Router;
use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{ConnectInfo, MatchedPath, Request, State};
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, Version, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use kernel::base::format::hex;
use kernel::base::limits::STAGE_S;
use local::tasks::panic_text;
use net::listen::bodies::hold;
use tower_http::catch_panic::CatchPanicLayer;

use super::access::reject_cross_site;
use super::access::token_headers::leaves_authorization_to_proxy;
use super::capacity::SMALL_BYTES;
use super::compression::{self, CompressedOnce};
use super::cors::SubmissionOfAllowedPage;
use super::deadline;
use super::end_mark;
use super::refusal_log::RefusalLog;
use super::repeats::RepeatMark;
use super::requester::{self, Requester};

/// Timeout for the start of a response, from the last byte of its request: longer than any commit, shorter than the
/// timeouts of clients.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The route that stages a policy. Its response waits for the compiler.
pub const STAGE_ROUTE: &str = "/v1/policies/{slot}";
/// Response header with the id of the request, which is also in the log.
pub const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Adds the middleware to the routes.
pub fn add_middleware(routes: Router, app: &App) -> Router {
    // From the outside in. Each call of `layer` and each function clones all inner ones for every request, so there
    // are few.
    let layers = (
        from_fn_with_state(Arc::new((Arc::clone(&app.context), RefusalLog::default())), track_request),
        CatchPanicLayer::custom(panic_response),
        from_fn_with_state(Arc::new(app.clone()), limit_request),
    );
    routes.fallback(unknown_route).method_not_allowed_fallback(wrong_method).layer(layers)
}

/// An empty body for a 304 or a response to HEAD. For a body of known size, a router would add `Content-Length: 0`,
/// which is not the length of the full response.
pub(crate) fn omitted_body() -> Body {
    Body::from_stream(futures_util::stream::empty::<Result<Bytes, Infallible>>())
}

async fn unknown_route(request: Request) -> Problem {
    let path = request.uri().path();
    let problem = Problem::new(Code::UnknownRoute, format!("there is no route {path}"));
    match path.trim_end_matches('/') {
        shorter if shorter == path || shorter.is_empty() => problem,
        shorter => problem.hint(format!("routes have no slash at the end: use {shorter}")),
    }
}

async fn wrong_method(request: Request) -> Problem {
    let problem =
        Problem::new(Code::WrongMethod, format!("{} does not support {}", request.uri().path(), request.method()));
    let is_slot = request.extensions().get::<MatchedPath>().is_some_and(|route| route.as_str() == STAGE_ROUTE);
    if is_slot && request.method().is_safe() {
        problem.hint("GET /v1/policies has the policies of all slots")
    } else {
        problem
    }
}

/// Assigns an id to the request, counts the request, and adds the id to an error response. All layers that can reject a
/// request are inside of this one, so it covers their errors too.
async fn track_request(
    State(state): State<Arc<(Arc<Context>, RefusalLog)>>,
    mut request: Request,
    next: Next,
) -> Response {
    let (context, refusals) = &*state;
    let began = Instant::now();
    let id = generate_request_id();
    let method = method_name(request.method());
    let matched = request.extensions().get::<MatchedPath>().cloned();
    let route = matched.as_ref().map_or("none", MatchedPath::as_str);
    let client = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|ConnectInfo(client)| client.ip());
    let may_have_password = leaves_authorization_to_proxy(request.headers());

    let repeat = RepeatMark::default();
    request.extensions_mut().insert(repeat.clone());
    let mut response = next.run(request).await;

    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        if let Some(left_out) = refusals.count(problem.code) {
            tracing::warn!(
                request = id,
                client = client.map(tracing::field::display),
                route,
                code = problem.code.row().code,
                detail = problem.detail,
                similar_before = (left_out > 0).then_some(left_out),
                "request failed"
            );
        }

        // The new response has none of the old headers. Only Allow is needed, which the router has set.
        let allow = response.headers_mut().remove(header::ALLOW);
        response = match problem.status() {
            // After a 401, a browser would forget the password of the proxy.
            StatusCode::UNAUTHORIZED if may_have_password => problem.response_with(StatusCode::FORBIDDEN, Some(&id)),
            _ => problem.response(Some(&id)),
        };
        if let Some(allow) = allow {
            response.headers_mut().insert(header::ALLOW, allow);
        }
    }

    let headers = response.headers_mut();
    repeat.write(headers);
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert(REQUEST_ID, id);
    }

    let metrics = &context.metrics;
    metrics.count_request(method, route, response.status().as_u16());
    if ![super::events::ROUTE, super::watch::ROUTE].contains(&route) {
        metrics.request_seconds.observe(began.elapsed().as_secs_f64());
    }

    response
}

/// Rejects changes from other sites, requests over their client's share, and requests that take too long. Only the start
/// of the response is limited, because an event stream has no end.
async fn limit_request(State(app): State<Arc<App>>, request: Request, next: Next) -> Result<Response, Problem> {
    if request.extensions().get::<SubmissionOfAllowedPage>().is_none() {
        reject_cross_site(&request)?;
    }

    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    // Over HTTP/1, the limit of connections is enough for these requests.
    let is_health_check = route.is_some_and(|route| super::health::UNLIMITED_ROUTES.contains(&route));
    let is_exempt = is_health_check && request.version() < Version::HTTP_2;
    let is_read = request.method().is_safe();
    let compile_time = Duration::from_secs(if route == Some(STAGE_ROUTE) && !is_read { STAGE_S } else { 0 });

    // The mark is part of the text, and the commands that ask for it accept no gzip.
    let wants_end_mark = end_mark::is_requested(&request);
    let wants_gzip = !wants_end_mark && compression::accepts_gzip(request.headers());

    let app = &*app;
    let respond = move |request| async move {
        let response = next.run(request).await;
        // The response to a change is always sent, because the change has happened.
        let response = if is_read { prepare_body(app, response, wants_gzip).await? } else { response };
        Ok(if wants_end_mark { end_mark::append(response) } else { response })
    };
    let serve = |request| requester::serve(app, request, is_exempt, respond);
    deadline::limit(request, app.response_timeout + compile_time, serve).await
}

/// Counts the memory of a large response until it is sent, and compresses a text. Streams have limits of their own.
async fn prepare_body(app: &App, response: Response, wants_gzip: bool) -> Result<Response, Problem> {
    if response.body().size_hint().exact().is_none_or(|bytes| bytes < compression::MIN_BYTES as u64) {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let mut bytes = axum::body::to_bytes(body, usize::MAX).await.map_err(|_| Problem::of(Code::Internal))?;

    let unread = || {
        Problem::new(Code::Busy, "clients have not yet read earlier responses")
            .hint("read those responses or close their connections")
    };
    let is_large = bytes.len() > SMALL_BYTES;
    let share = is_large.then(|| Requester::current().take(&app.capacity.unsent, bytes.len()).ok_or_else(unread));
    let share = share.transpose()?;

    if compression::is_text(&head.headers) {
        if !head.headers.get_all(header::VARY).iter().any(|name| name == header::ACCEPT_ENCODING.as_str()) {
            head.headers.append(header::VARY, header::ACCEPT_ENCODING.into());
        }
        let stored = head.extensions.remove::<CompressedOnce>().unwrap_or_default();
        if wants_gzip && let Some(compressed) = stored.get(app, bytes.clone()).await? {
            bytes = compressed;
            head.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            head.headers.remove(header::CONTENT_LENGTH);
        }
    }

    if let Some(share) = share {
        bytes = hold(bytes, share);
    }
    Ok(Response::from_parts(head, bytes.into()))
}

#[allow(clippy::needless_pass_by_value, reason = "`CatchPanicLayer` passes the panic by value")]
fn panic_response(panic: Box<dyn Any + Send>) -> Response {
    tracing::error!(panic = panic_text(&*panic), "request panicked");
    Problem::of(Code::Internal).into_response()
}

/// The method's name for metrics. Unusual methods share one name, because clients could otherwise create any number of
/// metrics.
fn method_name(method: &Method) -> &'static str {
    match *method {
        Method::GET => "GET",
        Method::HEAD => "HEAD",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::DELETE => "DELETE",
        Method::OPTIONS => "OPTIONS",
        _ => "other",
    }
}

/// Generates a UUID of version 4, which has 122 random bits.
fn generate_request_id() -> String {
    let mut bytes = [0_u8; 16];
    // Without randomness, ids repeat. That only makes logs harder to read.
    let _ = getrandom::fill(&mut bytes);

    let [_, _, _, _, _, _, version, _, variant, ..] = &mut bytes;
    *version = (*version & 0x0f) | 0x40;
    *variant = (*variant & 0x3f) | 0x80;

    let mut id = String::with_capacity(36);
    write!(id, "{}", hex(&bytes)).expect("a string accepts all text");
    for at in [8, 13, 18, 23] {
        id.insert(at, '-');
    }
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_ids_are_uuids_of_version_4() {
        let id = generate_request_id();
        assert_eq!((id.len(), &id[14..15]), (36, "4"), "{id}");
        assert!(matches!(&id[19..20], "8" | "9" | "a" | "b"), "{id}");
        assert_ne!(id, generate_request_id());
    }
}
