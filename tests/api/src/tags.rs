use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::model::access::OperatorRole;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::pair::{pair, with_timeout};
use super::rig::{Answer, Rig, TOKEN, key};

fn tag(answer: &Answer) -> String {
    answer.headers["etag"].to_str().unwrap().into()
}

async fn ask(rig: &Rig, method: &str, path: &str, header: (&str, &str), body: &Value) -> Answer {
    let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {TOKEN}"));
    rig.ask(request.header(header.0, header.1).body(Body::from(body.to_string())).unwrap()).await
}

fn set(value: u64) -> Value {
    json!({ "settings": { "round.interval_ms": value } })
}

#[tokio::test]
async fn settings_change_only_with_a_current_tag() {
    let rig = Rig::new().await;
    let read = tag(&rig.get("/v1/settings").await);
    assert!(read.starts_with("W/\"sha256:") && read.ends_with('"'), "{read}");
    let first = ask(&rig, "PUT", "/v1/settings", ("if-match", &read), &set(5_000)).await;
    assert_eq!(first.status, StatusCode::ACCEPTED, "{}", first.text);
    let now = tag(&rig.get("/v1/settings").await);
    assert_ne!(now, read);

    for stale in [read.as_str(), "\"nothing of ours\"", "W/\"weak\"", &format!("{read}, \"a\"")] {
        let (before, _, _) = rig.fingerprint();
        let second = ask(&rig, "PUT", "/v1/settings", ("if-match", stale), &set(7_000)).await;
        assert_eq!((second.code().as_str(), second.status), ("changed", StatusCode::PRECONDITION_FAILED), "{stale}");
        assert_eq!(
            (tag(&second), &second.json()["etag"]),
            (now.clone(), &json!(now)),
            "the error contains the current tag"
        );
        assert_eq!(rig.read("/v1/settings").await["next"]["settings"]["round.interval_ms"], 5_000);
        // The order in the log decides which change wins. So a rejected conditional change also adds a log entry, but
        // changes nothing else.
        assert_eq!(rig.fingerprint().0, before + 1);
        assert_eq!(tag(&rig.get("/v1/settings").await), now);
    }
    assert_eq!(ask(&rig, "PUT", "/v1/settings", ("if-match", &now), &set(7_000)).await.status, StatusCode::ACCEPTED);
    assert_eq!(ask(&rig, "PUT", "/v1/settings", ("if-match", "*"), &set(8_000)).await.status, StatusCode::ACCEPTED);
    let empty = ask(&rig, "PUT", "/v1/settings", ("if-match", " "), &set(9_000)).await;
    assert_eq!((empty.code().as_str(), empty.status.as_u16()), ("bad_if_match", 400));
}

#[tokio::test]
async fn tags_match_in_all_forms_in_which_clients_and_proxies_send_them() {
    let rig = Rig::new().await;
    let forms: [fn(&str) -> Vec<String>; 5] = [
        |tag: &str| vec![tag.into()],
        |tag: &str| vec![format!("W/{tag}")],
        |tag: &str| vec![tag.trim_matches('"').to_string()],
        |tag: &str| vec![format!("\"a\",W/{tag} , \"b\"")],
        |tag: &str| vec!["\"a\"".into(), tag.into()],
    ];
    for (value, form) in (5_000..).zip(forms) {
        let values = form(tag(&rig.get("/v1/settings").await).strip_prefix("W/").unwrap());
        let request = |method: &str, name: &str, body: String| {
            let request = Request::builder().method(method).uri("/v1/settings");
            let request = request.header("authorization", format!("Bearer {TOKEN}"));
            let request = values.iter().fold(request, |request, value| request.header(name, value));
            rig.ask(request.body(Body::from(body)).unwrap())
        };
        let known = request("GET", "if-none-match", String::new()).await;
        assert_eq!(known.status, StatusCode::NOT_MODIFIED, "{values:?}");
        let changed = request("PUT", "if-match", set(value).to_string()).await;
        assert_eq!(changed.status, StatusCode::ACCEPTED, "{values:?}: {}", changed.text);
        let again = request("PUT", "if-match", set(value).to_string()).await;
        assert_eq!(again.code(), "changed", "{values:?}");
    }
}

#[tokio::test]
async fn validators_change_only_with_a_current_tag() {
    let rig = Rig::new().await;
    let path = "/v1/validators";
    let read = tag(&rig.get(path).await);
    let validator = |n: u8| json!({ "node": key(n).id().to_string(), "address": format!("127.0.0.1:72{n:02}") });
    assert_eq!(ask(&rig, "POST", path, ("if-match", &read), &validator(1)).await.status, StatusCode::OK);
    let late = ask(&rig, "POST", path, ("if-match", &read), &validator(2)).await;
    let now = tag(&rig.get(path).await);
    assert_eq!((late.code().as_str(), late.status.as_u16(), tag(&late)), ("changed", 412, now.clone()));
    let remove = format!("{path}/{}", key(1).id());
    assert_eq!(ask(&rig, "DELETE", &remove, ("if-match", &read), &json!({})).await.code(), "changed");
    assert_eq!(rig.read(path).await["validators"].as_array().unwrap().len(), 1);
    assert_eq!(ask(&rig, "DELETE", &remove, ("if-match", &now), &json!({})).await.status, StatusCode::OK);
}

#[tokio::test]
async fn of_two_concurrent_changes_one_is_rejected() {
    let rig = Rig::new().await;
    let read = tag(&rig.get("/v1/settings").await);
    let (five, seven) = (set(5_000), set(7_000));
    let (a, b) = tokio::join!(
        ask(&rig, "PUT", "/v1/settings", ("if-match", &read), &five),
        ask(&rig, "PUT", "/v1/settings", ("if-match", &read), &seven),
    );
    let mut statuses = [a.status.as_u16(), b.status.as_u16()];
    statuses.sort_unstable();
    assert_eq!(statuses, [202, 412], "{} {}", a.text, b.text);
}

#[tokio::test]
async fn a_client_with_the_current_tag_gets_no_body() {
    let mut rig = Rig::new().await.with_followers(2).await;
    for path in ["/v1/settings", "/v1/policies"] {
        let whole = rig.get(path).await;
        let tag = tag(&whole);
        for known in [tag.clone(), format!("\"x\", {tag}"), "*".into()] {
            let answer = ask(&rig, "GET", path, ("if-none-match", &known), &Value::Null).await;
            assert_eq!((answer.status, answer.text.as_str()), (StatusCode::NOT_MODIFIED, ""), "{path} {known}");
            assert_eq!(answer.headers["etag"], tag);
            assert!(answer.headers["pingward-read"].to_str().unwrap().starts_with("linearizable; "));
        }
        let other = ask(&rig, "GET", path, ("if-none-match", "\"x\""), &Value::Null).await;
        assert_eq!((other.status, other.text), (StatusCode::OK, whole.text));
        rig.settle(&[]).await;
        let later = ask(&rig, "GET", path, ("if-none-match", &tag), &Value::Null).await;
        assert_eq!(later.status, StatusCode::NOT_MODIFIED, "a new round does not change the tag");
    }
    // A node's tag covers only a part of the answer, so a read with the current tag still returns the full body.
    let path = format!("/v1/nodes/{}", key(1).id());
    let tag = tag(&rig.get(&path).await);
    assert_eq!(ask(&rig, "GET", &path, ("if-none-match", &tag), &Value::Null).await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_304_repeats_the_headers_of_its_200_and_has_no_length() {
    let rig = Rig::new().await.with_followers(1).await;
    let badge = format!("/v1/nodes/{}/badge.svg", key(1).id());
    for path in ["/v1/settings", "/v1/policies", "/v1/pool", "/v1/pool?format=lines", "/console/lib/api.js", &badge] {
        for (method, encoding) in [("GET", "gzip"), ("GET", "identity"), ("HEAD", "gzip"), ("HEAD", "identity")] {
            let send = |known: &str| {
                let request = Request::builder().method(method).uri(path).header("accept-encoding", encoding);
                rig.router.clone().oneshot(request.header("if-none-match", known).body(Body::empty()).unwrap())
            };
            let case = format!("{method} {path} {encoding}");
            let whole = send("\"x\"").await.unwrap();
            let tag = whole.headers()["etag"].to_str().unwrap();
            assert!(tag.starts_with("W/\""), "{case}: {tag}");
            let short = send(tag).await.unwrap();
            assert_eq!((whole.status(), short.status()), (StatusCode::OK, StatusCode::NOT_MODIFIED), "{case}");
            for name in ["etag", "vary", "cache-control", "pingward-pool"] {
                assert_eq!(whole.headers().get_all(name), short.headers().get_all(name), "{case}: {name}");
            }
            for name in ["content-length", "content-type", "content-encoding"] {
                assert_eq!(short.headers().get(name), None, "{case}: {name}");
            }
        }
    }
}

#[tokio::test]
async fn classes_and_policies_change_only_with_a_current_tag() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let (node, other) = (format!("/v1/nodes/{}", key(1).id()), format!("/v1/nodes/{}", key(2).id()));
    let read = tag(&rig.get(&node).await);
    rig.settle(&[1]).await;
    assert_eq!(tag(&rig.get(&node).await), read, "a strike does not change the tag of the class");
    let class = format!("{node}/class");
    let body = json!({ "class": 2 });
    let wrong = ask(&rig, "PUT", &class, ("if-match", &tag(&rig.get(&other).await)), &body).await;
    assert_eq!((wrong.code().as_str(), tag(&wrong)), ("changed", read.clone()));
    assert_eq!(ask(&rig, "PUT", &class, ("if-match", &read), &body).await.status, StatusCode::OK);
    let again = ask(&rig, "PUT", &class, ("if-match", &read), &body).await;
    assert_eq!((again.code().as_str(), again.status.as_u16()), ("changed", 412));

    let read = tag(&rig.get("/v1/policies").await);
    let accept = "/v1/policies/ban/accept";
    assert_eq!(ask(&rig, "POST", accept, ("if-match", &read), &json!({})).await.status, StatusCode::OK);
    let late = ask(&rig, "POST", "/v1/policies/ban/rollback", ("if-match", &read), &json!({})).await;
    assert_eq!((late.code().as_str(), tag(&late)), ("changed", tag(&rig.get("/v1/policies").await)));
}

#[tokio::test]
async fn a_change_that_would_replace_an_unseen_decision_is_refused() {
    let mut rig = Rig::new().await.with_followers(1).await;
    let (member, stranger) = (key(1).id().to_string(), key(9).id().to_string());
    let (node, status) = (format!("/v1/nodes/{member}"), format!("/v1/keys?key={stranger}"));
    let (endpoint, admit) = (format!("{node}/endpoint"), format!("/v1/keys/{stranger}/admit"));

    for (read, method, path, body) in [
        (node.as_str(), "PUT", endpoint.as_str(), json!({ "endpoint": "mirror.example.org:443", "reason": "moved" })),
        (&node, "POST", "/v1/maintenance/add", json!({ "node": member, "duration_ms": 3_600_000, "reason": "disks" })),
        (&node, "POST", "/v1/maintenance/lift", json!({ "node": member, "reason": "done" })),
        (&node, "POST", "/v1/bans", json!({ "node": member, "rounds": 50, "reason": "it cheats" })),
        (&node, "POST", "/v1/bans/lift", json!({ "node": member, "reason": "it does not" })),
        (&status, "POST", &admit, json!({ "class": 2, "reason": "a friend" })),
        ("/v1/page", "PUT", "/v1/page", json!({ "notice": "slow", "reason": "news" })),
    ] {
        let previewed = tag(&rig.operate("GET", read, &Value::Null).await);
        rig.settle(&[]).await;
        let first = ask(&rig, method, path, ("if-match", &previewed), &body).await;
        assert!(first.status.is_success(), "a round alone is no change: {path}: {}", first.text);

        let second = ask(&rig, method, path, ("if-match", &previewed), &body).await;
        let current = tag(&rig.operate("GET", read, &Value::Null).await);
        assert_eq!((second.code().as_str(), tag(&second)), ("changed", current), "{path}");
    }
}

#[tokio::test]
async fn a_revocation_does_not_end_an_operator_that_its_preview_lacked() {
    let rig = Rig::new().await;
    let ada = rig.add_operator("ada", OperatorRole::Admin, None).await;
    let previewed = tag(&rig.operate("GET", "/v1/operators", &Value::Null).await);
    let otto = json!({ "name": "otto", "role": "operator", "digest": kernel::Digest::of(b"otto").to_string() });
    assert_eq!(rig.with_token(&ada, "POST", "/v1/operators", &otto).await.status, StatusCode::CREATED);

    let stale = ask(&rig, "DELETE", "/v1/operators/ada", ("if-match", &previewed), &json!({})).await;
    assert_eq!(stale.code(), "changed");
    let current = ask(&rig, "DELETE", "/v1/operators/ada", ("if-match", &tag(&stale)), &json!({})).await;
    assert_eq!(current.json()["changed"], 2);
}

#[tokio::test]
async fn a_cached_read_of_the_settings_does_not_hide_the_quorum_in_use() {
    let mut rig = Rig::new().await;
    let validator = |n: u8| json!({ "node": key(n).id().to_string(), "address": format!("127.0.0.1:72{n:02}") });
    assert_eq!(rig.operate("POST", "/v1/validators", &validator(1)).await.status, StatusCode::OK);
    let body = json!({ "settings": { "records.quorum": 9 } });
    for (method, path) in [("POST", "/v1/settings/preview"), ("PUT", "/v1/settings")] {
        let answer = rig.operate(method, path, &body).await.json();
        assert_eq!([&answer["in_use"][0]["set"], &answer["in_use"][0]["used"]], [9, 1], "{answer}");
    }
    for _ in 0..3 {
        rig.settle(&[]).await;
    }

    let known = tag(&rig.get("/v1/settings").await);
    assert_eq!(rig.operate("POST", "/v1/validators", &validator(2)).await.status, StatusCode::OK);
    let later = ask(&rig, "GET", "/v1/settings", ("if-none-match", &known), &Value::Null).await;
    assert_eq!(later.json()["in_use"][0]["used"], 2, "{}", later.text);
}

#[tokio::test]
async fn if_match_is_rejected_on_routes_without_tags() {
    let rig = Rig::new().await.with_followers(1).await;
    let before = rig.fingerprint();
    let ban = json!({ "node": key(1).id().to_string(), "rounds": 5, "reason": "test" });
    for path in ["/v1/rounds/accept", "/v1/claims"] {
        let answer = ask(&rig, "POST", path, ("if-match", "\"x\""), &json!({})).await;
        assert_eq!((answer.code().as_str(), answer.status.as_u16()), ("bad_if_match", 400), "{path}");
    }
    let wrong_method = ask(&rig, "PUT", "/v1/bans", ("if-match", "\"x\""), &ban).await;
    assert_eq!((wrong_method.code().as_str(), wrong_method.status.as_u16()), ("wrong_method", 405));
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn the_group_changes_only_with_a_current_tag() {
    let [first, second] = pair().await;
    let members = "/v1/cluster/members";
    let body = json!({ "node": second.key.to_string(), "address": second.address });
    let read = tag(&first.get(members).await);
    let stale = first.operate_if("POST", members, &body, "\"99999\"").await;
    assert_eq!((stale.code().as_str(), stale.status.as_u16(), tag(&stale)), ("changed", 412, read.clone()));
    assert_eq!(first.get(members).await.json()["members"].as_array().unwrap().len(), 1);
    let added = first.operate_if("POST", members, &body, &read).await;
    assert_eq!(added.status, StatusCode::CREATED, "{}", added.text);
    with_timeout(second.group.wait_until_joined()).await.unwrap();
    let now = tag(&first.get(members).await);
    assert_ne!(now, read);
    // This also applies if the request goes through a super that is not the leader.
    let member_path = format!("{members}/{}", second.key);
    let stale = second.operate_if("DELETE", &member_path, &json!({}), &read).await;
    assert_eq!((stale.code().as_str(), tag(&stale)), ("changed", now.clone()));
    let tags = format!("\"0\", {now}");
    assert_eq!(first.operate_if("DELETE", &member_path, &json!({}), &tags).await.status, StatusCode::OK);
}
