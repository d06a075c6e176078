//! Serves the REST address as soon as it is bound, even while the node is starting.
//!
//! A start can take minutes, because the node compiles policies or looks for a bootstrap node. Meanwhile, `/livez`
//! reports that the process is alive, and `/readyz` and `/startupz` report what the start waits for. All other requests
//! wait until the node has started, for at most 30 s.

use std::sync::Arc;

use api::op;
use api::operation::Operation as _;
use api::problem::{Code, Problem};
use axum::Router;
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse as _, Response};
use net::listen::http::ConnectionRoutes;
use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tokio::time::timeout;
use tower::ServiceExt as _;

use super::Routers;
use super::body::omitted_body;
use super::serve::RESPONSE_TIMEOUT;

/// The routes of a node that may still be starting. Clones share their state.
#[derive(Clone, Default)]
pub struct StartupRouter {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    routes: SetOnce<Routers>,
    waiting_for: Mutex<&'static str>,
}

impl StartupRouter {
    /// Sets what the start waits for, as shown by `/readyz`.
    pub fn set_waiting_for(&self, condition: &'static str) {
        *self.inner.waiting_for.lock() = condition;
    }

    /// Opens all routes when the node has started. Further calls have no effect.
    pub fn set_routes(&self, routes: Routers) {
        let _already_set = self.inner.routes.set(routes);
    }

    /// The routes for a new connection. After the start, they are the node's own, so a request is routed only once.
    pub fn for_connection(&self) -> ConnectionRoutes {
        match self.inner.routes.get() {
            Some(routes) => ConnectionRoutes { rest: routes.tcp.clone(), grpc: routes.grpc.clone() },
            None => {
                ConnectionRoutes { rest: self.router(|routes| &routes.tcp), grpc: self.router(|routes| &routes.grpc) }
            }
        }
    }

    fn router(&self, select: fn(&Routers) -> &Router) -> Router {
        let startup_router = self.clone();
        Router::new().fallback(move |request: Request| async move { startup_router.respond(request, select).await })
    }

    async fn respond(&self, request: Request, select: fn(&Routers) -> &Router) -> Response {
        if self.inner.routes.get().is_none() {
            match request.uri().path() {
                op::Livez::PATH => return super::health::livez().await.into_response(),
                op::Readyz::PATH | op::Startupz::PATH => return self.starting(),
                _ => {}
            }
        }

        match timeout(RESPONSE_TIMEOUT, self.inner.routes.wait()).await {
            Ok(routes) => {
                let is_head = request.method() == Method::HEAD;
                let response = select(routes).clone().oneshot(request).await.into_response();
                // The inner router has already dropped the body, and the outer one must not measure the remainder.
                if is_head { response.map(|_| omitted_body()) } else { response }
            }
            Err(_) => self.starting(),
        }
    }

    fn starting(&self) -> Response {
        let condition = *self.inner.waiting_for.lock();
        let condition = if condition.is_empty() { "the node is starting" } else { condition };
        let problem = Problem::new(Code::NotReady, condition).with("ready", false);
        problem.hint("wait; the node's log shows what it is waiting for").response(None)
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::routing::get;
    use http::StatusCode;

    use super::*;

    async fn ask(router: &StartupRouter, path: &str) -> StatusCode {
        let request = Request::get(path).body(Body::empty()).unwrap();
        router.for_connection().rest.oneshot(request).await.into_response().status()
    }

    #[tokio::test]
    async fn a_response_to_head_has_the_true_length_or_none() {
        let router = StartupRouter::default();
        let early = router.for_connection().rest;
        let routes = Router::new()
            .route("/known", get(|| async { "abc" }))
            .route("/unknown", get(|| async { Body::from_stream(Body::from("abc").into_data_stream()) }));
        router.set_routes(Routers { tcp: routes.clone(), grpc: Router::new(), socket: routes });

        for (path, length) in [("/known", Some("3")), ("/unknown", None)] {
            let response = early.clone().oneshot(Request::head(path).body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!(response.headers().get("content-length").map(|value| value.to_str().unwrap()), length, "{path}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_starting_node_is_alive_but_not_ready_and_delays_other_requests() {
        let router = StartupRouter::default();
        assert_eq!(ask(&router, "/livez").await, StatusCode::OK);
        assert_eq!(ask(&router, "/startupz").await, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(ask(&router, "/readyz").await, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(
            ask(&router, "/v1/status").await,
            StatusCode::SERVICE_UNAVAILABLE,
            "times out while the node is starting"
        );

        let request = Request::get("/v1/status").body(Body::empty()).unwrap();
        let waiting = tokio::spawn(router.for_connection().rest.oneshot(request));
        let routes = Router::new().route("/v1/status", get(|| async { "started" }));
        router.set_routes(Routers { tcp: routes.clone(), grpc: Router::new(), socket: routes });
        assert_eq!(waiting.await.unwrap().unwrap().status(), StatusCode::OK);
        assert_eq!(ask(&router, "/readyz").await, StatusCode::NOT_FOUND, "the node's own routes answer");
    }
}
