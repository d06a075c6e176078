//! Tests how clients share the limits of the API.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use api::operation::Right;
use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{ConnectInfo, Path};
use axum::http::{Method, Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use futures_util::{FutureExt as _, StreamExt as _};
use kernel::model::access::OperatorRole;
use net::listen::http::ConnectionCloser;
use parking_lot::Mutex;
use rest::capacity::{Capacity, SMALL_BYTES, UNSENT_BYTES};
use rest::compression::compress_ahead;
use rest::serve::{self, RESPONSE_TIMEOUT};
use rest::{App, Routes};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::rig::{Rig, TOKEN, ask};

const LARGE_BYTES: usize = SMALL_BYTES + 1;

fn from(client: u8, path: &str) -> http::request::Builder {
    Request::get(path).extension(ConnectInfo(SocketAddr::from(([192, 0, 2, client], 1))))
}

fn empty(request: http::request::Builder) -> Request<Body> {
    request.body(Body::empty()).unwrap()
}

async fn send(router: &Router, request: http::request::Builder) -> Response {
    router.clone().oneshot(empty(request)).await.unwrap()
}

/// Sends requests until one is refused, and returns the open responses.
async fn open_all(router: &Router, client: u8, path: &str) -> Vec<Response> {
    let mut open = Vec::new();
    loop {
        let response = send(router, from(client, path)).await;
        if response.status() != StatusCode::OK {
            assert!(response.status() == 503 && response.headers().contains_key("retry-after"), "{path}");
            return open;
        }
        open.push(response);
    }
}

/// An app with room for seven requests.
fn small_app(rig: &Rig) -> App {
    App { response_timeout: RESPONSE_TIMEOUT, capacity: Arc::new(Capacity::new(8)), ..rig.app.clone() }
}

#[tokio::test]
async fn an_address_with_all_streams_loses_its_newest_to_another_and_none_to_an_operator() {
    let rig = Rig::new().await;
    let auditor = rig.add_operator("ada", OperatorRole::Auditor, None).await;
    for (path, limit) in [("/v1/events", 256), ("/v1/records/watch", 64)] {
        let mut streams = open_all(&rig.router, 1, path).await;
        assert_eq!(streams.len(), limit, "{path}");

        for (token, status) in [(TOKEN, 200), (auditor.as_str(), 200), ("wrong", 503)] {
            let request = from(1, path).header("authorization", format!("Bearer {token}"));
            assert_eq!(send(&rig.router, request).await.status(), status, "{path} with {token}");
        }
        let mut newest = streams.pop().unwrap().into_body().into_data_stream();
        assert!(newest.next().await.unwrap().is_ok(), "{path}");

        let other = send(&rig.router, from(2, path)).await;
        assert_eq!(other.status(), StatusCode::OK, "{path}");
        assert!(newest.next().await.unwrap().is_err(), "{path}");
    }
}

#[tokio::test]
async fn a_request_counts_from_its_head_until_its_response_is_read() {
    let rig = Rig::new().await;
    let router = small_app(&rig).router();

    let connection = CancellationToken::new();
    let endless = Body::from_stream(tokio_stream::pending::<Result<Bytes, Infallible>>());
    let unread = open_all(&router, 1, "/v1/whoami").await;
    assert_eq!(unread.len(), 7);
    let busy = ask(&router, empty(from(1, "/v1/whoami"))).await;
    assert!(busy.code() == "busy" && busy.text.contains("rest.trusted_proxies"), "{}", busy.text);

    // A server keeps the bytes, and drops the body.
    let mut bytes = Vec::new();
    for response in unread {
        bytes.push(response.into_body().into_data_stream().next().await.unwrap().unwrap());
    }
    assert!(open_all(&router, 1, "/v1/whoami").await.is_empty());

    bytes.pop();
    let slow = from(1, "/v1/claims").method(Method::POST).extension(ConnectionCloser(connection.clone()));
    let mut slow = Box::pin(ask(&router, slow.body(endless).unwrap()));
    assert!(slow.as_mut().now_or_never().is_none());
    assert!(open_all(&router, 1, "/v1/whoami").await.is_empty());

    assert_eq!(send(&router, from(2, "/v1/whoami")).await.status(), StatusCode::OK);
    assert!(connection.is_cancelled());
    assert_eq!(slow.await.code(), "outcome_unknown");
}

#[tokio::test]
async fn health_routes_answer_an_address_that_has_used_its_share() {
    let rig = Rig::new().await.with_followers(1).await;
    let router = small_app(&rig).router();
    let _unread = open_all(&router, 1, "/v1/whoami").await;

    assert_eq!(ask(&router, empty(from(1, "/livez"))).await.text, "ok\n");
    assert_eq!(ask(&router, empty(from(1, "/readyz"))).await.code(), "not_ready", "the failed checks, and not busy");
    assert_eq!(send(&router, from(1, "/metrics")).await.status(), StatusCode::OK);
}

/// The later parts of a download are read while its body is sent.
#[tokio::test]
async fn the_reads_of_requests_and_downloads_wait_in_the_queue_of_their_address() {
    let rig = Rig::new().await;
    let app = App { response_timeout: RESPONSE_TIMEOUT, ..rig.app.clone() };
    let order = Arc::new(Mutex::new(Vec::new()));
    let read = {
        let (app, order) = (app.clone(), Arc::clone(&order));
        move |Path(client): Path<u8>| async move {
            let work = move || order.lock().push(client);
            app.capacity.explanations.run(RESPONSE_TIMEOUT, work).await.map(|()| "read")
        }
    };
    let download = {
        let read = read.clone();
        move |client| async move { Body::from_stream(read(client).map(|read| read.map_err(|_| "busy")).into_stream()) }
    };
    let mut routes = Routes::default();
    routes.add(Method::GET, "/read/{client}", Right::Public, read);
    routes.add(Method::GET, "/download/{client}", Right::Public, download);
    let router = serve::router(routes, &app);

    for route in ["read", "download"] {
        let running = app.capacity.explanations.take_all();
        let mut requests = [1, 1, 1, 2].map(|client| {
            let request = empty(from(client, &format!("/{route}/{client}")));
            Box::pin(async { to_bytes(router.clone().oneshot(request).await.unwrap().into_body(), 10).await.unwrap() })
        });
        assert!(requests.iter_mut().all(|request| request.now_or_never().is_none()));

        drop(running);
        futures_util::future::join_all(requests).await;
        assert_eq!(std::mem::take(&mut *order.lock()), [1, 2, 1, 1], "{route}");
    }
}

#[tokio::test]
async fn an_address_that_does_not_read_gives_way_with_its_large_responses() {
    let rig = Rig::new().await;
    let mut routes = Routes::default();
    for method in [Method::GET, Method::POST] {
        routes.add(method, "/{bytes}", Right::Public, async |Path(bytes): Path<usize>| vec![0_u8; bytes]);
    }
    let router = serve::router(routes, &App { response_timeout: RESPONSE_TIMEOUT, ..rig.app.clone() });
    let of = |client, bytes: usize| from(client, &format!("/{bytes}"));

    // No response is too large to be sent.
    let connection = CancellationToken::new();
    let unread = send(&router, of(1, UNSENT_BYTES + 1).extension(ConnectionCloser(connection.clone()))).await;
    assert_eq!(unread.status(), StatusCode::OK);

    assert_eq!(ask(&router, empty(of(1, LARGE_BYTES))).await.code(), "busy");
    assert_eq!(send(&router, of(1, SMALL_BYTES)).await.status(), StatusCode::OK);
    assert_eq!(send(&router, of(1, LARGE_BYTES).method(Method::POST)).await.status(), StatusCode::OK);
    assert!(!connection.is_cancelled());

    assert_eq!(send(&router, of(2, LARGE_BYTES)).await.status(), StatusCode::OK);
    assert!(connection.is_cancelled());
}

#[tokio::test]
async fn fixed_and_cached_answers_are_compressed_once() {
    let mut rig = Rig::new().await.with_followers(15).await;
    rig.settle(&[]).await;
    let app = App { response_timeout: RESPONSE_TIMEOUT, ..rig.app.clone() };
    let router = app.router();
    let with_gzip = |path| send(&router, from(1, path).header("accept-encoding", "gzip"));

    let stored = ["/openapi.json", "/v1/problems", "/console/lib/api.js", "/v1/page/rounds"];
    for path in stored {
        assert_eq!(with_gzip(path).await.headers()["content-encoding"], "gzip", "{path}");
    }

    let _compression = app.capacity.compression.take_all();
    for path in stored {
        assert_eq!(with_gzip(path).await.headers()["content-encoding"], "gzip", "{path}");
    }
}

#[tokio::test]
async fn a_page_that_is_compressed_in_its_turn_waits_for_no_compression_afterwards() {
    let rig = Rig::new().await;
    let app = App { response_timeout: RESPONSE_TIMEOUT, ..rig.app.clone() };
    let page = compress_ahead(&app, "a".repeat(LARGE_BYTES).into_response()).await.unwrap();

    let page = Arc::new(Mutex::new(Some(page)));
    let mut routes = Routes::default();
    routes.add(Method::GET, "/page", Right::Public, async move || page.lock().take().unwrap());

    let _compression = app.capacity.compression.take_all();
    let response = send(&serve::router(routes, &app), from(1, "/page").header("accept-encoding", "gzip")).await;
    assert_eq!(response.headers()["content-encoding"], "gzip");
}

/// Callers share a read of the leader's log. It must not run on the threads of the request that came first.
#[tokio::test]
async fn a_stalled_request_does_not_hold_up_the_reads_of_rounds() {
    let rig = Rig::new().await;
    let requests = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut stalled = Box::pin(rig.group.linearizable());
    {
        let _entered = requests.enter();
        assert!(stalled.as_mut().now_or_never().is_none());
    }

    let read = tokio::time::timeout(10 * RESPONSE_TIMEOUT, rig.group.linearizable()).await;
    requests.shutdown_background();
    assert!(read.unwrap().is_ok());
}
