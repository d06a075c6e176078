//! What happens to every REST request: it is admitted, authorised, answered and recorded.
//!
//! These steps are plain functions. As layers of the router, each would be cloned and boxed for every request.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::action::ActionKind;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use api::{hint, op};
use axum::Router;
use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderValue, Method, StatusCode, Version, header};
use axum::response::Response;
use axum::routing::any;
use kernel::base::limits::STAGE_S;
use local::tasks::catch_panic;

use crate::access::token_headers::leaves_authorization_to_proxy;
use crate::access::{guard, reject_cross_site};
use crate::body::prepare_body;
use crate::cors::SubmissionOfAllowedPage;
use crate::parameters::reject_undeclared;
use crate::refusal_log::RefusalLog;
use crate::repeats::RepeatMark;
use crate::route_table::RouteMethod;
use crate::tag::reject_unused_if_match;
use crate::{App, Routes, compression, deadline, end_mark, health, request_id, requester, short_names};

/// Timeout for the start of a response, from the last byte of its request: longer than any commit, shorter than the
/// timeouts of clients.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The route of an unknown path, in metrics and in the log.
const NO_ROUTE: &str = "none";

/// One path of the API.
struct Endpoint {
    app: App,
    refusals: Arc<RefusalLog>,
    /// The pattern of the path, such as `/v1/nodes/{node}`.
    route: String,
    /// One for each method; empty for unknown paths.
    route_methods: Vec<RouteMethod>,
}

/// A router that only finds the path of a request. [`serve`] does the rest.
pub fn router(routes: Routes, app: &App) -> Router {
    let mut by_route = BTreeMap::<_, Vec<RouteMethod>>::new();
    for route_method in routes.0 {
        let route_methods = by_route.entry(route_method.path.clone()).or_default();
        // The second one would be ignored, and so would its right.
        let is_new = route_methods.iter().all(|other| other.method != route_method.method);
        assert!(is_new, "{} {} is declared twice", route_method.method, route_method.path);
        route_methods.push(route_method);
    }

    let refusals = Arc::default();
    let handler = |route: &str, route_methods| {
        let refusals = Arc::clone(&refusals);
        let endpoint = Arc::new(Endpoint { app: app.clone(), refusals, route: route.to_owned(), route_methods });
        move |request: Request| serve(endpoint, request)
    };

    let mut router = Router::new().fallback(handler(NO_ROUTE, Vec::new()));
    for (route, route_methods) in by_route {
        let service = any(handler(&route, route_methods));
        if let Some(short_name) = short_names::of(&route) {
            router = router.route(short_name, service.clone());
        }
        router = router.route(&route, service);
    }
    // This builds the services once. Otherwise axum would build one for each request.
    router.with_state(())
}

/// Answers a request, gives it an id, and counts it. That includes every request that is refused.
async fn serve(endpoint: Arc<Endpoint>, mut request: Request) -> Response {
    let began = Instant::now();
    let id = request_id::generate();
    let method = method_name(request.method());
    let client = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|ConnectInfo(client)| client.ip());
    let may_have_password = leaves_authorization_to_proxy(request.headers());

    let repeat = RepeatMark::default();
    request.extensions_mut().insert(repeat.clone());
    short_names::expand(request.uri_mut());

    let answer = catch_panic(pin!(endpoint.admit(request))).await.unwrap_or_else(|panic| {
        tracing::error!(panic, "request panicked");
        Err(Problem::of(Code::Internal))
    });
    let mut response = answer.unwrap_or_else(|problem| endpoint.refuse(problem, &id, client, may_have_password));

    let headers = response.headers_mut();
    repeat.write(headers);
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    headers.insert(request_id::HEADER, id);

    let metrics = &endpoint.app.context.metrics;
    let route = endpoint.route.as_str();
    metrics.count_request(method, route, response.status().as_u16());
    if ![op::Events::PATH, op::WatchRecords::PATH].contains(&route) {
        metrics.request_seconds.observe(began.elapsed().as_secs_f64());
    }
    response
}

impl Endpoint {
    /// Rejects changes from other sites, requests over their client's share, and requests that take too long. Only the
    /// start of the response is limited, because an event stream has no end.
    async fn admit(&self, request: Request) -> Result<Response, Problem> {
        if request.extensions().get::<SubmissionOfAllowedPage>().is_none() {
            reject_cross_site(&request)?;
        }

        // Over HTTP/1, the limit of connections is enough for health checks.
        let is_exempt = health::UNLIMITED_ROUTES.contains(&self.route.as_str()) && request.version() < Version::HTTP_2;
        let compiles = self.route == op::Stage::PATH && !request.method().is_safe();
        let timeout = self.app.response_timeout + Duration::from_secs(if compiles { STAGE_S } else { 0 });

        let within_share = |request| requester::serve(&self.app, request, is_exempt, |request| self.answer(request));
        deadline::limit(request, timeout, within_share).await
    }

    /// Checks the right and the parameters of a request, and calls its handler.
    async fn answer(&self, request: Request) -> Result<Response, Problem> {
        let app = &self.app;
        let route_method = self.route_method_of(&request)?;
        reject_unused_if_match(&self.route, &request)?;

        let (mut parts, body) = request.into_parts();
        let operator = guard::authorize(app, route_method.right, &mut parts).await?;
        reject_undeclared(route_method, &parts.uri)?;
        let request = Request::from_parts(parts, body);

        let is_read = request.method().is_safe();
        // The mark is part of the text, and the commands that ask for it accept no gzip.
        let wants_end_mark = end_mark::is_requested(&request);
        let wants_gzip = is_read && !wants_end_mark && compression::accepts_gzip(request.headers());

        let mut response = (route_method.handler)(request).await;
        if let Some(operator) = operator {
            response = guard::check_again(app, operator, is_read, response).await?;
        }
        if let Some(problem) = response.extensions_mut().remove::<Problem>() {
            return Err(problem);
        }

        // The response to a change is always sent, because the change has happened.
        if is_read {
            response = prepare_body(app, response, wants_gzip).await?;
        }
        Ok(if wants_end_mark { end_mark::append(response) } else { response })
    }

    fn route_method_of(&self, request: &Request) -> Result<&RouteMethod, Problem> {
        let method = if request.method() == Method::HEAD { &Method::GET } else { request.method() };
        if let Some(route_method) = self.route_methods.iter().find(|route_method| route_method.method == method) {
            return Ok(route_method);
        }

        let path = request.uri().path();
        if self.route_methods.is_empty() {
            return Err(unknown_route(path));
        }
        let problem = Problem::new(Code::WrongMethod, format!("{path} does not support {}", request.method()));
        let reads_slot = self.route == op::Stage::PATH && method.is_safe();
        Err(if reads_slot {
            problem.hint(hint![ActionKind::GetPolicies, " has the policies of all slots"])
        } else {
            problem
        })
    }

    /// Logs a problem, and builds its response.
    fn refuse(&self, problem: Problem, id: &HeaderValue, client: Option<IpAddr>, may_have_password: bool) -> Response {
        let id = id.to_str().ok();
        if let Some(left_out) = self.refusals.count(problem.code) {
            tracing::warn!(
                request = id,
                client = client.map(tracing::field::display),
                route = self.route,
                code = problem.code.row().code,
                detail = problem.detail,
                similar_before = (left_out > 0).then_some(left_out),
                "request failed"
            );
        }

        let is_wrong_method = problem.code == Code::WrongMethod;
        let mut response = match problem.status() {
            // After a 401, a browser would forget the password of the proxy.
            StatusCode::UNAUTHORIZED if may_have_password => problem.response_with(StatusCode::FORBIDDEN, id),
            _ => problem.response(id),
        };
        if is_wrong_method {
            response.headers_mut().insert(header::ALLOW, self.allowed_methods());
        }
        response
    }

    fn allowed_methods(&self) -> HeaderValue {
        let names = self.route_methods.iter().map(|route_method| match route_method.method {
            Method::GET => "GET,HEAD",
            _ => route_method.method.as_str(),
        });
        HeaderValue::try_from(names.collect::<Vec<_>>().join(",")).expect("a header may name methods")
    }
}

fn unknown_route(path: &str) -> Problem {
    let problem = Problem::new(Code::UnknownRoute, format!("there is no route {path}"));
    match path.trim_end_matches('/') {
        shorter if shorter == path || shorter.is_empty() => problem,
        shorter => problem.hint(format!("routes have no slash at the end: use {shorter}")),
    }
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
