//! Tests the limits for responses that clients have not read yet.

use std::net::SocketAddr;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{ConnectInfo, Path};
use axum::http::{Method, Request, StatusCode};
use axum::routing::any;
use rest::layers::add_middleware;
use rest::unsent::{CLIENT_BYTES, SMALL_BYTES, TOTAL_BYTES};
use tower::ServiceExt as _;

use super::rig::{Rig, ask};

const LARGE_BYTES: usize = SMALL_BYTES + 1;

/// Answers with as many bytes as the path says.
fn router(rig: &Rig) -> Router {
    let routes = Router::new().route("/{bytes}", any(async |Path(bytes): Path<usize>| vec![0_u8; bytes]));
    add_middleware(routes, &rig.app)
}

fn request(method: Method, client: usize, bytes: usize) -> Request<Body> {
    let address = SocketAddr::from(([192, 0, 2, client as u8], 1));
    let request = Request::builder().method(method).uri(format!("/{bytes}")).extension(ConnectInfo(address));
    request.body(Body::empty()).unwrap()
}

/// The bytes of a response, as a server holds them after it has dropped the body.
async fn hold(router: &Router, client: usize, bytes: usize) -> Bytes {
    let response = router.clone().oneshot(request(Method::GET, client, bytes)).await.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    let held = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    assert_eq!(held.len(), bytes);
    held
}

#[tokio::test]
async fn an_address_that_does_not_read_gets_no_more_large_responses() {
    let rig = Rig::new().await;
    let router = router(&rig);
    let first = hold(&router, 1, CLIENT_BYTES / 2).await;
    let _second = hold(&router, 1, CLIENT_BYTES / 2).await;
    let busy = ask(&router, request(Method::GET, 1, LARGE_BYTES)).await;
    assert_eq!(busy.code(), "busy");
    assert!(busy.text.contains("this address has not yet read 32 MiB") && busy.headers.contains_key("retry-after"));
    hold(&router, 1, SMALL_BYTES).await;
    hold(&router, 2, LARGE_BYTES).await;
    assert_eq!(ask(&router, request(Method::POST, 1, LARGE_BYTES)).await.status, StatusCode::OK);
    drop(first);
    hold(&router, 1, LARGE_BYTES).await;
}

#[tokio::test]
async fn all_addresses_share_one_limit() {
    let rig = Rig::new().await;
    let (router, mut held) = (router(&rig), Vec::new());
    for client in 0..TOTAL_BYTES / CLIENT_BYTES {
        held.push(hold(&router, client, CLIENT_BYTES).await);
    }
    let busy = ask(&router, request(Method::GET, 99, LARGE_BYTES)).await;
    assert!(busy.text.contains("clients have not yet read 128 MiB"), "{}", busy.text);
    held.pop();
    // No response is too large to be sent.
    hold(&router, 99, TOTAL_BYTES + 1).await;
}
