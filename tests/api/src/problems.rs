use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::op;
use api::operation::{Operation as _, Right};
use axum::body::{Body, Bytes};
use axum::http::{Method, Request, StatusCode};
use kernel::base::envelope::CLAIM_TYPE;
use rest::{App, Routes};
use serde_json::json;

use super::rig::{Rig, TOKEN, ask, key};

#[tokio::test]
async fn every_invalid_request_gives_a_problem_with_a_code() {
    let rig = Rig::new().await.with_followers(1).await;
    let before = rig.fingerprint();
    let node = key(1).id();
    for (method, path, code, status) in [
        ("GET", "/v1/nothing".to_string(), "unknown_route", 404),
        ("GET", "/v2/status".into(), "unknown_route", 404),
        ("POST", "/v1/status".into(), "wrong_method", 405),
        ("DELETE", "/v1/bans".into(), "wrong_method", 405),
        ("GET", "/v1/claims".into(), "wrong_method", 405),
        ("GET", "/v1/nodes?limit=0".into(), "bad_query", 400),
        ("GET", "/v1/nodes?limit=1001".into(), "bad_query", 400),
        ("GET", "/v1/nodes?limit=-1".into(), "bad_query", 400),
        ("GET", "/v1/nodes?limit=many".into(), "bad_query", 400),
        ("GET", "/v1/nodes?after=x".into(), "bad_query", 400),
        ("GET", "/v1/nodes?lim=5".into(), "bad_query", 400),
        ("GET", "/v1/rounds?after=x".into(), "bad_query", 400),
        ("GET", "/v1/rounds?after=99999999999999999999999".into(), "bad_query", 400),
        ("GET", "/v1/bans?after=1".into(), "bad_query", 400),
        ("GET", "/v1/changes?after=1-x".into(), "bad_query", 400),
        ("GET", "/v1/followers/queue?after=1".into(), "bad_query", 400),
        ("GET", "/v1/nodes/abc".into(), "bad_path", 400),
        ("GET", "/v1/nodes/%ff".into(), "bad_path", 400),
        ("GET", format!("/v1/nodes/{}", "0".repeat(64)), "bad_path", 400),
        ("GET", format!("/v1/nodes/{}", key(90).id()), "unknown_node", 404),
        ("GET", format!("/v1/accounts/{}", key(90).id()), "unknown_account", 404),
        ("GET", format!("/v1/accounts/{}/entries", key(90).id()), "unknown_account", 404),
        ("GET", "/v1/accounts/the_bank".into(), "bad_path", 400),
        ("GET", "/v1/rounds/99".into(), "unknown_round", 404),
        ("GET", "/v1/rounds/0".into(), "unknown_round", 404),
        ("GET", "/v1/rounds/-1".into(), "bad_path", 400),
        ("GET", format!("/v1/nodes/{node}/nothing"), "unknown_route", 404),
    ] {
        let answer = rig.ask(Request::builder().method(method).uri(&path).body(Body::empty()).unwrap()).await;
        assert_eq!(
            (answer.code().as_str(), answer.status.as_u16()),
            (code, status),
            "{method} {path}: {}",
            answer.text
        );
        assert_eq!(answer.headers.contains_key("allow"), code == "wrong_method", "{method} {path}");
        let id = answer.headers["x-request-id"].to_str().unwrap();
        assert_eq!(answer.json()["instance"], format!("urn:uuid:{id}"));
    }
    assert_eq!(rig.fingerprint(), before);
}

/// A body that ends too early.
fn truncated() -> Body {
    let pieces =
        [Ok(Bytes::from_static(b"{\"reason\":")), Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof))];
    Body::from_stream(tokio_stream::iter(pieces))
}

#[tokio::test]
async fn bodies_must_be_small_complete_and_json() {
    let rig = Rig::new().await.with_followers(1).await;
    let before = rig.fingerprint();
    let big = "x".repeat(96 * 1024 + 1);
    let endless = || {
        let pieces = std::iter::repeat_n(Ok::<_, Infallible>(Bytes::from_static(&[b' '; 4096])), 40);
        Body::from_stream(tokio_stream::iter(pieces))
    };
    for path in ["/v1/claims", "/v1/rounds/accept"] {
        let request =
            |body: Body| Request::post(path).header("authorization", format!("Bearer {TOKEN}")).body(body).unwrap();
        for (body, code, status) in [
            (Body::from(big.clone()), "body_too_large", 413),
            (endless(), "body_too_large", 413),
            (truncated(), "body_truncated", 400),
        ] {
            let answer = rig.ask(request(body)).await;
            assert_eq!((answer.code().as_str(), answer.status.as_u16()), (code, status), "{path}");
        }
        let mut wrong_length = request(Body::from("{}"));
        wrong_length.headers_mut().insert("content-length", "99999999999".parse().unwrap());
        assert_eq!(rig.ask(wrong_length).await.code(), "body_too_large");
    }
    for body in [
        "{",
        "[]",
        "\"x\"",
        "{\"reason\": 5}",
        "{\"why\": \"x\"}",
        "{\"reason\":\"a\",\"reason\":\"b\"}",
        "nul\0l",
        "{} {}",
    ] {
        let request = Request::post("/v1/rounds/accept").header("authorization", format!("Bearer {TOKEN}"));
        let answer = rig.ask(request.body(Body::from(body)).unwrap()).await;
        assert_eq!((answer.code().as_str(), answer.status), ("bad_json", StatusCode::BAD_REQUEST), "{body}");
    }
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_body_in_pieces_keeps_no_buffer_of_the_connection() {
    let buffer = Bytes::from(b"abc".to_vec());
    let pieces = (0..3).map(move |at| {
        assert!(buffer.is_unique(), "an earlier piece is still held");
        Ok::<_, Infallible>(buffer.slice(at..=at))
    });
    let request = Request::post("/").body(Body::from_stream(tokio_stream::iter(pieces))).unwrap();
    assert_eq!(rest::input::body(request, 3).await.unwrap(), "abc");
}

#[tokio::test]
async fn panics_and_timeouts_give_problems() {
    let rig = Rig::new().await;
    let app = rig.app.clone();
    let mut routes = Routes::default();
    routes.add(Method::GET, "/panic", Right::Public, async || -> &'static str { panic!("a secret detail") });
    routes.add(Method::GET, "/never", Right::Public, std::future::pending::<&'static str>);
    let router = rest::serve::router(routes, &app);
    let panic = ask(&router, Request::get("/panic").body(Body::empty()).unwrap()).await;
    assert_eq!((panic.code().as_str(), panic.status), ("internal", StatusCode::INTERNAL_SERVER_ERROR));
    assert!(!panic.text.contains("secret"));
    let never = ask(&router, Request::get("/never").body(Body::empty()).unwrap()).await;
    assert_eq!((never.code().as_str(), never.status), ("outcome_unknown", StatusCode::GATEWAY_TIMEOUT));
}

#[tokio::test]
async fn staging_outlasts_the_timeout_of_other_requests() {
    let rig = Rig::new().await;
    let compiled = Arc::new(tokio::sync::Notify::new());
    let compiler = Arc::clone(&compiled);
    let mut routes = Routes::default();
    routes.add(Method::POST, op::Stage::PATH, Right::Public, move || async move { compiler.notified().await });
    routes.add(Method::GET, "/never", Right::Public, std::future::pending::<&'static str>);
    let router = rest::serve::router(routes, &rig.app);
    let stage = ask(&router, Request::post("/v1/policies/ban").body(Body::empty()).unwrap());
    let (staged, ()) = tokio::join!(stage, async {
        for _ in 0..2 {
            let never = ask(&router, Request::get("/never").body(Body::empty()).unwrap()).await;
            assert_eq!(never.code(), "outcome_unknown");
        }
        compiled.notify_one();
    });
    assert_eq!(staged.status, StatusCode::OK);
}

/// The app of a rig with its own capacity and a timeout that suits slow machines.
fn app_with_timeout(rig: &Rig) -> App {
    steady_time::start();
    App { response_timeout: Duration::from_secs(2), capacity: Arc::default(), ..rig.app.clone() }
}

#[tokio::test]
async fn concurrent_reads_are_limited_and_rejected_as_busy_after_a_wait() {
    let rig = Rig::new().await.with_followers(1).await;
    let app = app_with_timeout(&rig);
    let router = app.router();
    let get = |path: &str| Request::get(path).body(Body::empty()).unwrap();
    let entries = format!("/v1/accounts/{}/entries", key(1).id());
    let history = app.capacity.history.take_all();
    assert!(!history.is_empty() && history.len() <= 64, "the limit is small: {}", history.len());
    for path in ["/v1/bans?after=0", "/v1/rounds", "/v1/rounds/1/members", entries.as_str()] {
        let busy = ask(&router, get(path)).await;
        assert_eq!((busy.code().as_str(), busy.status), ("busy", StatusCode::SERVICE_UNAVAILABLE), "{path}");
        assert!(busy.headers.contains_key("retry-after"));
    }
    assert_eq!(ask(&router, get("/v1/nodes")).await.status, StatusCode::OK, "lists have their own limit");
    drop(history);
    assert_eq!(ask(&router, get("/v1/bans?after=0")).await.status, StatusCode::OK);
    let _lists = (app.capacity.lists.take_all(), app.capacity.history.take_all());
    for path in ["/v1/nodes?name=zzz", "/v1/followers/queue", "/v1/rewards"] {
        assert_eq!(ask(&router, get(path)).await.code(), "busy", "{path}");
    }
    // Reads of one or two rows have a limit of their own. Claims need such reads.
    let cluster = rig.group.read(|state| state.group.cluster.to_string());
    let expires_ms = rig.group.now_ms() + 60_000;
    let payload = json!({ "cluster": cluster, "sequence": 1, "expires_ms": expires_ms, "amount": 1 }).to_string();
    let claim = serde_json::to_string(&key(1).envelope(CLAIM_TYPE, payload.as_bytes())).unwrap();
    let claim = Request::post("/v1/claims").body(Body::from(claim)).unwrap();
    assert_eq!(ask(&router, claim).await.code(), "overclaim");
    for path in ["/v1/status", "/v1/accounts/treasury", "/metrics"] {
        assert_eq!(ask(&router, get(path)).await.status, StatusCode::OK, "{path}");
    }
}

#[tokio::test]
async fn the_table_of_codes_is_served() {
    let rig = Rig::new().await;
    let table = rig.read("/v1/problems").await;
    let rows = table["problems"].as_array().unwrap();
    assert_eq!(rows.len(), api::problem::Code::ALL.len());
    assert!(rows.iter().all(|row| row["cause"].is_string() && row["hint"].is_string()));
}
