//! Who may call what. The cases come from `openapi.json`, so a new route is tested without a change here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::response::Response;
use config::Role;
use futures_util::StreamExt as _;
use kernel::model::access::OperatorRole;
use kernel::{Digest, Operation};
use rest::access::{AdminAuth, OperatorAuth};
use rest::{App, Context, Routers};
use serde_json::{Value, json};
use supernode::group::Disks;
use tokio::time::timeout;
use tower::ServiceExt as _;
use wire::pb;
use wire::pb::records_client::RecordsClient;

use super::rig::{Rig, RigOptions, TOKEN, ask, key, super_context};

const METHODS: [&str; 5] = ["GET", "PUT", "POST", "DELETE", "PATCH"];
const PATIENCE: Duration = Duration::from_secs(60);

/// The right of each path and method.
type Rights = BTreeMap<(String, String), String>;

fn rights_in(description: &Value) -> Rights {
    let mut rights = Rights::new();
    for (path, operations) in description["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let right = operation["x-right"].as_str().unwrap_or_else(|| panic!("{method} {path} declares no right"));
            rights.insert((path.clone(), method.to_uppercase()), right.into());
        }
    }
    rights
}

fn documented() -> Rights {
    rights_in(&serde_json::from_str(include_str!("../../../host/runtime/rest/assets/openapi.json")).unwrap())
}

/// A super with one operator of each role, whose token is its name, and with the tokens `expired` and `revoked`.
async fn rig() -> Rig {
    let options = RigOptions { public_inputs: true, ..RigOptions::default() };
    let rig = Rig::with_options(&Disks::memory(), options).await.with_followers(3).await;
    add(&rig, "expired", OperatorRole::Admin, Some(1)).await;
    add(&rig, "revoked", OperatorRole::Admin, None).await;
    rig.decide(Operation::RevokeOperator("revoked".into())).await;
    for role in OperatorRole::ALL {
        add(&rig, role.name(), role, None).await;
    }
    while !rig.group.read(|state| state.operators().any(|operator| operator.is_expired(rig.group.now_ms()))) {
        tokio::task::yield_now().await;
    }
    rig
}

async fn add(rig: &Rig, name: &str, role: OperatorRole, valid_ms: Option<u64>) {
    rig.decide(Operation::AddOperator { name: name.into(), role, digest: Digest::of(name.as_bytes()), valid_ms }).await;
}

fn routers(rig: &Rig, public_reads: bool, admin: AdminAuth) -> Routers {
    let context =
        Context { public_reads, events: rig.events.clone(), ..super_context("super-1", Arc::clone(&rig.part)) };
    App::new(Arc::new(context), admin).routers()
}

fn request(token: Option<&str>, method: &str, path: &str, body: &str) -> Request<Body> {
    let request = Request::builder().method(method).uri(path);
    let request =
        token.into_iter().fold(request, |request, token| request.header("authorization", format!("Bearer {token}")));
    request.body(Body::from(body.to_owned())).unwrap()
}

async fn open(router: &Router, token: Option<&str>, path: &str) -> Response {
    router.clone().oneshot(request(token, "GET", path, "")).await.unwrap()
}

/// Tries a route with a query and a body that no handler accepts, so that nothing changes. Returns the problem if the
/// request was turned away before that, as `code` or `code needs`.
async fn refusal(router: &Router, token: Option<&str>, method: &str, route: &str) -> Option<String> {
    let parts: Vec<&str> = route.split('/').map(|part| if part.starts_with('{') { "1" } else { part }).collect();
    let path = format!("{}?unknown=1", parts.join("/"));
    let response = router.clone().oneshot(request(token, method, &path, "?")).await.unwrap();
    let status = response.status();
    if status.is_success() {
        return None;
    }
    assert_eq!(response.headers().contains_key("www-authenticate"), status == StatusCode::UNAUTHORIZED, "{route}");
    let problem: Value = serde_json::from_slice(&to_bytes(response.into_body(), 1 << 20).await.unwrap()).unwrap();
    match (status.as_u16(), problem["code"].as_str().unwrap()) {
        (401, code @ "no_token") | (403, code @ "forbidden") => {
            Some(format!("{code} {}", problem["needs"].as_str().unwrap()))
        }
        // The right was granted, and the route belongs to another role.
        (_, "ask_a_node") => None,
        (401 | 403, code) | (_, code @ ("unknown_route" | "wrong_method")) => Some(code.into()),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_admits_exactly_those_who_have_its_right() {
    let rig = rig().await;
    let before = rig.fingerprint();
    // The rank of each client; `None` for an invalid token.
    let clients = [
        (None, Some(0)),
        (Some("auditor"), Some(1)),
        (Some("operator"), Some(2)),
        (Some("admin"), Some(3)),
        (Some(TOKEN), Some(3)),
        (Some("expired"), None),
        (Some("revoked"), None),
    ];
    for is_public in [true, false] {
        let Routers { tcp, socket, .. } = routers(&rig, is_public, AdminAuth::with_token(TOKEN));
        let socket = socket.layer(axum::Extension(OperatorAuth::Socket));
        for ((route, method), right) in documented() {
            let (needed, role) = match right.as_str() {
                "public" => (0, ""),
                "read" if is_public => (0, ""),
                "read" | "auditor" => (1, "auditor"),
                "operator" => (2, "operator"),
                "admin" => (3, "admin"),
                other => panic!("{method} {route} has the unknown right {other}"),
            };
            for (token, rank) in clients {
                let found = refusal(&tcp, token, &method, &route).await;
                let expected = match rank {
                    Some(rank) if rank >= needed => None,
                    Some(0) => Some(format!("no_token {role}")),
                    Some(_) => Some(format!("forbidden {role}")),
                    // A route that needs no token checks one only if operators get more from it.
                    None if needed == 0 && found.is_none() => None,
                    None => Some("bad_token".into()),
                };
                assert_eq!(found, expected, "{method} {route} as {token:?}, rest.public = {is_public}");
            }
            assert_eq!(refusal(&socket, None, &method, &route).await, None, "{method} {route} on the socket");
            if method == "GET" && needed > 0 {
                let head =
                    tcp.clone().oneshot(request(None, "HEAD", &route.replace(['{', '}'], ""), "")).await.unwrap();
                assert_eq!(head.status(), StatusCode::UNAUTHORIZED, "HEAD {route}");
            }
        }
        assert_eq!(open(&tcp, None, "/console/app.js").await.status(), StatusCode::OK);
    }
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_router_has_no_route_that_the_description_lacks() {
    let documented = documented();
    let tables = [
        rest::describe(&rest::routes()),
        rest::describe(&records::routes::routes()),
        rest::describe(&routes::routes()),
    ];
    let served: Rights = tables.iter().flat_map(|table| rights_in(&serde_json::to_value(table).unwrap())).collect();
    assert_eq!(served, documented);
    let rig = Rig::new().await;
    for (route, _) in documented.keys() {
        for method in METHODS.into_iter().filter(|method| !documented.contains_key(&(route.clone(), (*method).into())))
        {
            let found = refusal(&rig.router, Some(TOKEN), method, route).await;
            assert_eq!(found.as_deref(), Some("wrong_method"), "{method} {route}");
        }
    }
}

/// The other tests trust the declared rights. This one notices a right that is too low.
#[test]
fn only_these_routes_are_open_or_change_something_without_an_admin() {
    let documented = documented();
    let with = |right: &str, is_read: bool| {
        let routes = documented.iter().filter(|((_, method), has)| *has == right && (method == "GET") == is_read);
        routes.map(|((route, _), _)| route.as_str()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(with("public", true), "/ /livez /openapi.json /readyz /startupz /v1/problems /v1/whoami");
    assert_eq!(
        with("public", false),
        "/v1/approvals /v1/change-approvals /v1/claims /v1/evidence /v1/key-replacements /v1/maintenance \
         /v1/maintenance/end /v1/objections /v1/owners /v1/payout-addresses /v1/records /v1/retirements /v1/transfers"
    );
    assert_eq!(
        with("operator", false),
        "/v1/bans /v1/bans/lift /v1/cluster/backup/report /v1/keys/{key}/admit /v1/keys/{key}/expel /v1/labels \
         /v1/maintenance/add /v1/maintenance/lift \
         /v1/nodes/{node}/check /v1/nodes/{node}/class /v1/nodes/{node}/labels /v1/objections/{node}/answer /v1/page \
         /v1/permits /v1/permits/revoke"
    );
    assert_eq!([with("read", false), with("auditor", false)], ["", ""], "an auditor changes nothing");
    assert_eq!([with("operator", true), with("admin", true)], ["", ""], "an auditor reads everything");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_learns_who_it_is_and_why_its_token_is_refused() {
    let rig = rig().await;
    let admin = AdminAuth::with_token(TOKEN);
    let router = routers(&rig, false, admin.clone()).tcp;
    let whoami = async |token| ask(&router, request(token, "GET", "/v1/whoami", "")).await.json();
    let nobody = whoami(None).await;
    assert_eq!((&nobody["role"], &nobody["public"]), (&Value::Null, &json!(false)));
    assert_eq!(nobody["cluster"], rig.read("/v1/status").await["cluster"], "owners sign for it");
    assert!(nobody["time_ms"].is_u64());
    add(&rig, "bo", OperatorRole::Operator, Some(3_600_000)).await;
    let bo = whoami(Some("bo")).await;
    assert_eq!([&bo["name"], &bo["role"], &bo["by"]], ["bo", "operator", "token"]);
    assert!(bo["expires_ms"].as_u64() > bo["time_ms"].as_u64());
    let file = whoami(Some(TOKEN)).await;
    assert_eq!((&file["name"], &file["role"]), (&Value::Null, &json!("admin")));
    assert!(whoami(Some("expired")).await["detail"].as_str().unwrap().starts_with("the token of expired expired"));
    assert_eq!(whoami(Some("revoked")).await["detail"], "the token is wrong or was revoked");
    admin.replace(&AdminAuth::none());
    assert!(whoami(Some(TOKEN)).await["detail"].as_str().unwrap().ends_with("accepts no admin token"));
    assert_eq!(whoami(Some("admin")).await["role"], "admin");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_of_another_role_knows_only_its_admin_token() {
    let rig = rig().await;
    let part = follower::FollowerPart {
        view: tokio::sync::watch::channel(Default::default()).1,
        records: super::rig::no_records(),
        metrics: Default::default(),
    };
    let context = super_context("follower-1", Arc::clone(&rig.part));
    let context = Context { role: Role::Follower, public_reads: false, part: Arc::new(part), ..context };
    let router = App::new(Arc::new(context), AdminAuth::with_token(TOKEN)).routers().tcp;
    for ((route, method), right) in documented() {
        let needs_token = right != "public";
        assert_eq!(refusal(&router, None, &method, &route).await.is_some(), needs_token, "{method} {route}");
        assert_eq!(refusal(&router, Some(TOKEN), &method, &route).await, None, "{method} {route}");
    }
    assert_eq!(refusal(&router, Some("admin"), "GET", "/v1/status").await.as_deref(), Some("bad_token"));
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_end_with_their_token_and_others_continue() {
    let rig = rig().await;
    let admin = AdminAuth::with_token(TOKEN);
    let Routers { tcp, grpc, .. } = routers(&rig, false, admin.clone());
    let mut records = RecordsClient::new(grpc);
    let error = records.watch(pb::WatchRequest::default()).await.unwrap_err();
    assert_eq!(error.code(), tonic::Code::Unauthenticated, "{error}");
    let mut watch = tonic::Request::new(pb::WatchRequest::default());
    watch.metadata_mut().insert("authorization", "Bearer auditor".parse().unwrap());
    let mut watched = records.watch(watch).await.unwrap().into_inner();
    let stream = async |token, path| {
        let response = open(&tcp, Some(token), path).await;
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        response.into_body().into_data_stream()
    };
    let mut valid = stream("operator", "/v1/events").await;
    let mut download = stream("auditor", "/v1/cluster/backup").await;
    let ending = [
        stream("auditor", "/v1/events").await,
        stream("auditor", "/v1/records/watch").await,
        stream(TOKEN, "/v1/events").await,
    ];
    rig.decide(Operation::RevokeOperator("auditor".into())).await;
    admin.replace(&AdminAuth::with_token("another"));
    for items in ending {
        let items: Vec<_> = timeout(PATIENCE, items.collect()).await.unwrap();
        assert!(items.last().unwrap().is_err(), "the client can tell that the stream was cut");
    }
    let error = timeout(PATIENCE, watched.message()).await.unwrap().unwrap_err();
    assert_eq!(error.code(), tonic::Code::Unauthenticated, "{error}");
    // This token expires by the clock alone. A slow machine may need a longer one to open the stream in time.
    for valid_ms in (0..).map(|attempt| 1_000 << attempt) {
        let name = format!("brief-{valid_ms}");
        add(&rig, &name, OperatorRole::Auditor, Some(valid_ms)).await;
        let response = open(&tcp, Some(&name), "/v1/events").await;
        if response.status() == StatusCode::OK {
            let error = timeout(PATIENCE, to_bytes(response.into_body(), 1 << 20)).await.unwrap().unwrap_err();
            assert!(error.to_string().contains("expired"), "{error}");
            break;
        }
    }
    assert!(download.next().await.unwrap().is_err(), "a client that has paused gets no more");
    rig.events.close();
    while let Some(item) = timeout(PATIENCE, valid.next()).await.unwrap() {
        item.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idempotency_key_belongs_to_one_token() {
    let rig = rig().await;
    let ban = async |token, node: u8| {
        let body = json!({ "node": key(node).id().to_string(), "rounds": 3, "reason": "test" });
        let mut request = request(Some(token), "POST", "/v1/bans", &body.to_string());
        request.headers_mut().insert("idempotency-key", "same".parse().unwrap());
        rig.ask(request).await.status
    };
    let answers = || rig.group.read(|state| state.access.answered.len());
    assert_eq!([ban("operator", 1).await, ban("operator", 1).await], [StatusCode::CREATED; 2]);
    assert_eq!(answers(), 1);
    assert!(ban("operator", 2).await.is_client_error(), "its own key is used");
    assert_eq!([ban("admin", 2).await, ban(TOKEN, 3).await], [StatusCode::CREATED; 2]);
    assert_eq!(answers(), 3, "nobody got the answer of another");
    rig.decide(Operation::RevokeOperator("operator".into())).await;
    assert_eq!(ban("operator", 1).await, StatusCode::UNAUTHORIZED);
}
