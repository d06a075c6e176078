//! Requests as web pages, browsers and proxies send them.

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt as _;
use net::listen::proxy::ForwardedRequest;
use rest::cors::allow_origins;
use serde_json::json;
use tower::ServiceExt as _;

use super::rig::{Answer, Rig, TOKEN, ask};

const PAGE: &str = "https://dash.example.org";

async fn ask_as(router: &Router, origin: &str, method: &str, path: &str, headers: &[(&str, &str)]) -> Answer {
    let request = Request::builder().method(method).uri(path).header("origin", origin);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    ask(router, request.body(Body::empty()).unwrap()).await
}

#[tokio::test]
async fn pages_of_allowed_origins_can_read_but_not_change() {
    let rig = Rig::new().await;
    let allowed = |answer: &Answer| answer.headers.get("access-control-allow-origin").cloned();
    assert_eq!(allowed(&ask_as(&rig.router, PAGE, "GET", "/v1/settings", &[]).await), None, "the default");

    let router = allow_origins(rig.router.clone(), &[PAGE.into()]);
    let read = ask_as(&router, PAGE, "GET", "/v1/settings", &[]).await;
    assert_eq!((read.status, allowed(&read).unwrap().to_str().unwrap()), (StatusCode::OK, PAGE));
    let exposed = read.headers["access-control-expose-headers"].to_str().unwrap();
    for name in ["etag", "pingward-read", "x-request-id"] {
        assert!(exposed.contains(name) && read.headers.contains_key(name), "{name}: {exposed}");
    }
    let pool = ask_as(&router, PAGE, "GET", "/v1/pool", &[]).await;
    assert!(exposed.contains("pingward-pool") && pool.headers.contains_key("pingward-pool"), "{exposed}");
    assert_eq!(allowed(&ask_as(&router, "https://evil.example", "GET", "/v1/settings", &[]).await), None);
    // The page can also read why a request failed.
    assert!(allowed(&ask_as(&router, PAGE, "GET", "/v1/nothing", &[]).await).is_some());
    let events = ask_as(&router, PAGE, "GET", "/v1/events?follow=false", &[]).await;
    assert_eq!((events.status, allowed(&events).is_some()), (StatusCode::OK, true));

    let asked = [("access-control-request-method", "PUT"), ("access-control-request-headers", "authorization")];
    let preflight = ask_as(&router, PAGE, "OPTIONS", "/v1/settings", &asked).await;
    assert_eq!(preflight.headers["access-control-allow-methods"], "GET,HEAD");
    assert!(!preflight.headers["access-control-allow-headers"].to_str().unwrap().contains("authorization"));
    assert_eq!(ask_as(&router, PAGE, "POST", "/v1/claims", &[]).await.code(), "cross_site");

    let open = allow_origins(rig.router.clone(), &["*".into()]);
    assert_eq!(allowed(&ask_as(&open, "null", "GET", "/v1/status", &[]).await).unwrap(), "*");
}

#[tokio::test]
async fn a_preflight_allows_a_post_only_for_records_and_allowed_origins() {
    let rig = Rig::new().await;
    let router = allow_origins(rig.router.clone(), &[PAGE.into()]);
    let asked = [("access-control-request-method", "POST"), ("access-control-request-headers", "content-type")];
    let preflight = ask_as(&router, PAGE, "OPTIONS", "/v1/records?wait=sealed", &asked).await;
    assert_eq!(preflight.status, StatusCode::OK);
    assert_eq!(preflight.headers["access-control-allow-origin"], PAGE);
    assert_eq!(preflight.headers["access-control-allow-methods"], "GET,HEAD,POST");
    assert!(preflight.headers["access-control-allow-headers"].to_str().unwrap().contains("content-type"));
    assert!(preflight.headers["access-control-allow-headers"].to_str().unwrap().contains("idempotency-key"));
    for (origin, path) in [(PAGE, "/v1/records/retry"), ("https://evil.example", "/v1/records")] {
        let preflight = ask_as(&router, origin, "OPTIONS", path, &asked).await;
        assert_eq!(preflight.headers["access-control-allow-methods"], "GET,HEAD", "{origin} {path}");
    }
}

/// The headers and bytes of a response to a client that accepts gzip.
async fn get_gzip(rig: &Rig, path: &str) -> (HeaderMap, Bytes) {
    let request = Request::get(path).header("accept-encoding", "gzip, deflate, br").body(Body::empty()).unwrap();
    let (parts, body) = rig.router.clone().oneshot(request).await.unwrap().into_parts();
    assert_eq!(parts.status, StatusCode::OK, "{path}");
    (parts.headers, body.collect().await.unwrap().to_bytes())
}

#[tokio::test]
async fn large_texts_are_compressed_and_streams_are_not() {
    /// Bytes of a gzip header without a file name.
    const GZIP_HEADER: usize = 10;
    let rig = Rig::new().await.with_followers(3).await;
    for path in ["/openapi.json", "/v1/settings", "/v1/problems"] {
        let plain = rig.get(path).await;
        assert!(!plain.headers.contains_key("content-encoding"), "{path}");
        let (headers, bytes) = get_gzip(&rig, path).await;
        assert_eq!(headers["content-encoding"], "gzip", "{path}");
        let text = miniz_oxide::inflate::decompress_to_vec(&bytes[GZIP_HEADER..]).unwrap();
        assert!(text == plain.text.as_bytes() && bytes.len() < text.len(), "{path}");
        assert_eq!(headers.get("etag"), plain.headers.get("etag"), "{path}");
    }
    for path in ["/v1/events?recent=1000&follow=false", "/livez"] {
        assert!(!get_gzip(&rig, path).await.0.contains_key("content-encoding"), "{path}");
    }
}

#[tokio::test]
async fn a_page_behind_a_proxy_can_change_and_has_working_links() {
    let rig = Rig::new().await.with_followers(1).await;
    let forwarded = ForwardedRequest { host: Some("ward.example.org".into()), prefix: "/node".into() };
    let request = |origin: &str| {
        let request = Request::post("/v1/rounds/accept").header("origin", origin).header("host", "10.0.0.5:8080");
        let request = request.header("authorization", format!("Bearer {TOKEN}"));
        request.extension(forwarded.clone()).body(Body::from(json!({ "reason": "test" }).to_string())).unwrap()
    };
    assert_eq!(rig.ask(request("https://ward.example.org")).await.status, StatusCode::OK);
    assert_eq!(rig.ask(request("http://10.0.0.5:8080")).await.code(), "cross_site");

    let page = rig.ask(Request::get("/").extension(forwarded).body(Body::empty()).unwrap()).await;
    assert!(page.text.contains("href=\"/node/v1/status\""), "{}", page.text);
    let page = rig.get("/").await;
    assert!(page.text.contains("href=\"./v1/status\""), "{}", page.text);
    let policy = page.headers["content-security-policy"].to_str().unwrap();
    assert!(policy.contains("connect-src 'self'"), "the page's console can read the API: {policy}");
}

#[tokio::test]
async fn a_slash_at_the_end_is_named_in_the_hint() {
    let rig = Rig::new().await;
    let hint = |path: &'static str| {
        let answer = rig.get(path);
        async move {
            let answer = answer.await;
            assert_eq!(answer.code(), "unknown_route");
            answer.json()["hint"].as_str().unwrap().to_string()
        }
    };
    assert!(hint("/v1/nodes/").await.ends_with("use /v1/nodes"));
    assert!(hint("/v1/nothing").await.contains("openapi.json"));
}

#[tokio::test]
async fn a_read_without_a_token_is_not_called_a_change() {
    let rig = Rig::new().await;
    let refused = rig.get("/v1/cluster/members").await;
    assert_eq!(refused.code(), "no_token");
    assert_eq!(refused.json()["detail"], "this request needs the role auditor, and has no token");
}
