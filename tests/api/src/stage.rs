//! Staging, dry runs, activation and simulation of components over REST, and the rejection of invalid ones.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use config::builtin;
use kernel::Operation;
use kernel::model::policies::{Description, Slot};
use serde_json::{Value, json};

use super::rig::{Answer, Rig, TOKEN};

/// The parts of a form: names and bytes.
type Parts<'a> = &'a [(&'a str, &'a [u8])];

pub fn form(parts: Parts<'_>) -> Vec<u8> {
    let mut body = Vec::new();
    for (name, bytes) in parts {
        body.extend(format!("--x\r\ncontent-disposition: form-data; name=\"{name}\"\r\n\r\n").into_bytes());
        body.extend_from_slice(bytes);
        body.extend_from_slice(b"\r\n");
    }
    body.extend_from_slice(b"--x--\r\n");
    body
}

async fn send(rig: &Rig, path: &str, kind: &str, body: Vec<u8>) -> Answer {
    let request = Request::post(path).header("authorization", format!("Bearer {TOKEN}")).header("content-type", kind);
    // Use the routes with the normal timeout, because admission takes longer than 20 ms.
    rig.ask(request.body(Body::from(body)).unwrap()).await
}

pub async fn upload(rig: &Rig, path: &str, parts: Parts<'_>) -> Answer {
    send(rig, path, "multipart/form-data; boundary=x", form(parts)).await
}

pub fn strikes() -> &'static [u8] {
    builtin::BAN.component
}

pub async fn staged(rig: &Rig, config: &str) -> Value {
    let answer = upload(rig, "/v1/policies/ban", &[("component", strikes()), ("config", config.as_bytes())]).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.text);
    answer.json()
}

#[tokio::test]
async fn a_component_is_staged_activated_and_identified_by_its_digest() {
    let rig = Rig::new().await.with_followers(2).await;
    let staged = staged(&rig, " {\"warn\": 1, \"ban\": 3, \"suspend\": 2 }").await;
    assert_eq!((&staged["slot"], &staged["name"]), (&json!("ban"), &json!("ban-strikes")));
    assert_eq!(staged["replicas"][0]["state"], "ready", "{staged}");
    assert_eq!(staged["replicas"][0]["name"], "super-1");
    let listed = rig.read("/v1/policies").await;
    let one = &listed["slots"]["ban"]["staged"][0];
    assert_eq!((&one["digest"], &one["config"]), (&staged["digest"], &json!({ "warn": 1, "suspend": 2, "ban": 3 })));

    let activate = async |body: Value| rig.operate("POST", "/v1/policies/ban/activate", &body).await;
    let digest = staged["digest"].clone();
    assert_eq!(activate(json!({ "digest": "sha256:00" })).await.code(), "bad_json");
    assert_eq!(
        activate(json!({ "digest": listed["slots"]["reward"]["active"]["digest"] })).await.code(),
        "unknown_policy"
    );
    assert_eq!(activate(json!({ "digest": digest, "round": 2 })).await.code(), "too_early");
    let answer = activate(json!({ "digest": digest, "round": 9, "reason": "stricter" })).await;
    assert_eq!((answer.status, &answer.json()["round"]), (StatusCode::ACCEPTED, &json!(9)), "{}", answer.text);
    let slot = rig.read("/v1/policies").await["slots"]["ban"].clone();
    let scheduled = &slot["scheduled"];
    assert_eq!(
        (&scheduled["digest"], &scheduled["round"], &scheduled["emergency"]),
        (&digest, &json!(9), &json!(false))
    );
    assert_eq!(slot["staged"], json!([]));
    let changes = rig.read("/v1/changes").await;
    let what: Vec<&str> =
        changes["changes"].as_array().unwrap().iter().rev().take(2).map(|c| c["what"].as_str().unwrap()).collect();
    assert_eq!(what, ["policy ban from round 9", "policy ban staged"]);
}

#[tokio::test]
async fn an_invalid_component_is_rejected_before_it_reaches_the_cluster() {
    let rig = Rig::new().await;
    let before = rig.fingerprint();
    let path = "/v1/policies/ban";
    for (parts, code, detail) in [
        (&[("component", &b"\0asm garbage"[..])][..], "not_admitted", "component"),
        (&[("component", b"")], "not_admitted", "size"),
        (&[("config", b"{}")], "not_admitted", "component"),
        (&[("component", strikes()), ("config", b"{\"warn\":0.5}")], "bad_form", "with a fraction"),
        (&[("component", strikes()), ("config", b"{\"wurn\":1}")], "not_admitted", "wurn"),
        (&[("component", strikes()), ("config", b"\xff")], "bad_form", "UTF-8"),
        (&[("component", strikes()), ("component", strikes())], "bad_form", "occurs twice"),
        (&[("component", strikes()), ("konfig", b"{}")], "bad_form", "konfig"),
    ] {
        let answer = upload(&rig, path, parts).await;
        assert_eq!(answer.code(), code, "{}", answer.text);
        assert!(answer.json()["detail"].as_str().unwrap().contains(detail), "{detail}: {}", answer.text);
    }
    let findings = upload(&rig, path, &[("component", b"\0asm garbage")]).await.json()["findings"].clone();
    assert!(findings[0]["check"].is_string() && findings[0]["cure"].is_string(), "{findings}");
    assert_eq!(upload(&rig, "/v1/policies/reward", &[("component", strikes())]).await.code(), "not_admitted");
    assert_eq!(upload(&rig, "/v1/policies/dance", &[("component", strikes())]).await.code(), "unknown_slot");
    let bare = send(&rig, path, "application/wasm", strikes().to_vec()).await;
    assert_eq!(bare.code(), "bad_form");
    assert!(
        bare.text.contains("expected multipart/form-data") && bare.text.contains("-F component=@"),
        "{}",
        bare.text
    );
    let cut = form(&[("component", strikes())]);
    assert_eq!(
        send(&rig, path, "multipart/form-data; boundary=x", cut[..cut.len() / 2].to_vec()).await.code(),
        "bad_form"
    );
    assert_eq!(send(&rig, path, "multipart/form-data; boundary=x", vec![0; 33 << 20]).await.code(), "body_too_large");
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_policy_that_too_few_supers_can_run_is_rejected_with_their_names() {
    use kernel::{Command, Seat, Unready};
    let rig = Rig::new().await.with_followers(1).await;
    let digest = staged(&rig, "{}").await["digest"].clone();
    let policy = digest.as_str().unwrap().parse().unwrap();
    rig.propose(Command::Unready(Unready { seat: Seat(0), policy, reason: "compile: no memory".into() })).await;
    let answer = rig.operate("POST", "/v1/policies/ban/activate", &json!({ "digest": digest })).await;
    assert_eq!(answer.code(), "policy_not_ready");
    let problem = answer.json();
    assert!(problem["detail"].as_str().unwrap().contains("super-1 (compile: no memory)"), "{problem}");
    assert_eq!(problem["missing"][0]["state"], "failed");
}

#[tokio::test]
async fn an_emergency_skips_the_notice_period_and_is_marked() {
    let rig = Rig::new().await.with_followers(1).await;
    let digest = staged(&rig, "{}").await["digest"].clone();
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "guardrails.notice_rounds": 50 } })).await;
    let mut rig = rig;
    for _ in 0..2 {
        rig.settle(&[]).await;
    }
    let now = rig.fingerprint().2;
    let early = rig.operate("POST", "/v1/policies/ban/activate", &json!({ "digest": digest, "round": now + 10 })).await;
    assert_eq!((early.code().as_str(), &early.json()["earliest"]), ("too_early", &json!(now + 50)));
    let body = json!({ "digest": digest, "emergency": true, "reason": "it bans everybody" });
    let answer = rig.operate("POST", "/v1/policies/ban/activate", &body).await;
    assert_eq!(answer.json()["round"], now + 2, "{}", answer.text);
    assert_eq!(rig.read("/v1/policies").await["slots"]["ban"]["scheduled"]["emergency"], true);
}

#[tokio::test]
async fn a_check_is_staged_activated_and_rolled_back_but_cannot_be_simulated() {
    let rig = Rig::new().await.with_followers(1).await;
    let parts = [("component", builtin::find("check-ntp").unwrap().component)];

    let digest = json!({ "digest": upload(&rig, "/v1/policies/check", &parts).await.json()["digest"] });
    for answer in [
        upload(&rig, "/v1/policies/check?dry_run=true", &parts).await,
        rig.operate("POST", "/v1/policies/check/shadow", &digest).await,
        rig.operate("GET", "/v1/rounds/1/inputs?slot=check", &json!({})).await,
    ] {
        assert!(answer.code() == "not_replayable" && answer.text.contains("`observe`"), "{}", answer.text);
    }
    let trial = upload(&rig, "/v1/policies/check?try_on=follower-1", &parts).await.ok()["trial"].take();
    assert_eq!(
        json!([trial["name"], trial["url"], trial["check"]["reason"]]),
        json!(["follower-1", null, "no_service"])
    );
    assert_eq!(upload(&rig, "/v1/policies/check?try_on=nobody", &parts).await.code(), "unknown_node");
    assert_eq!(upload(&rig, "/v1/policies/ban?try_on=follower-1", &parts).await.code(), "bad_query");
    assert_eq!(rig.operate("POST", "/v1/policies/check/activate", &digest).await.status, StatusCode::ACCEPTED);
    let slot = async || rig.read("/v1/policies").await["slots"]["check"].clone();
    assert_eq!(slot().await["scheduled"]["policy"]["transport"], "udp");
    assert_eq!(rig.operate("POST", "/v1/policies/check/rollback", &json!({})).await.status, StatusCode::ACCEPTED);
    assert_eq!(slot().await["scheduled"], Value::Null);
}

#[tokio::test]
async fn a_signing_policy_is_staged_but_cannot_be_simulated() {
    let rig = Rig::new().await.with_followers(1).await;
    let parts: [(&str, &[u8]); 2] = [("component", builtin::SIGNING.component), ("config", br#"{"json":true}"#)];
    let none = upload(&rig, "/v1/policies/signing?dry_run=true", &parts).await;
    assert_eq!((none.status, none.code().as_str()), (StatusCode::CONFLICT, "not_of_rounds"));
    assert_eq!(rig.read("/v1/policies").await["slots"]["signing"]["staged"], json!([]));
    let answer = upload(&rig, "/v1/policies/signing", &parts).await;
    assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.text);
    let staged = answer.json();
    assert_eq!((&staged["slot"], &staged["name"]), (&json!("signing"), &json!("sign-basic")));
    assert_eq!((&staged["memory_bytes"], &staged["memory_empty"]), (&json!(0), &json!(0)), "{staged}");
    assert_eq!(staged["replicas"][0]["state"], "ready", "{staged}");
    let listed = rig.read("/v1/policies").await;
    let one = &listed["slots"]["signing"]["staged"][0];
    assert_eq!((&one["digest"], &one["validators"]), (&staged["digest"], &json!([])), "{listed}");

    let digest = &staged["digest"];
    let answer = rig.operate("POST", "/v1/policies/signing/shadow", &json!({ "digest": digest })).await;
    assert_eq!(answer.code(), "not_of_rounds");
    for route in ["/v1/policies/signing/shadow", "/v1/rounds/1/inputs?slot=signing"] {
        assert_eq!(rig.operate("GET", route, &json!({})).await.code(), "not_of_rounds", "{route}");
    }
    let answer = rig.operate("POST", "/v1/policies/signing/activate", &json!({ "digest": digest })).await;
    assert_eq!(answer.status, StatusCode::ACCEPTED, "{}", answer.text);
    assert_eq!(&rig.read("/v1/policies").await["slots"]["signing"]["scheduled"]["digest"], digest);
}

#[tokio::test]
async fn a_dry_run_returns_differences_and_stages_nothing() {
    // The dry run also calls the reward policy, and the rig's own is no component.
    let rig = Rig::new().await;
    let reward = upload(&rig, "/v1/policies/reward", &[("component", builtin::REWARD.component)]).await.json();
    let policy = reward["digest"].as_str().unwrap().parse().unwrap();
    rig.decide(Operation::Activate { slot: Slot::Reward, policy, round: None }).await;

    let mut rig = rig.with_followers(3).await;
    let none = upload(&rig, "/v1/policies/ban?dry_run=true", &[("component", strikes())]).await;
    assert_eq!((none.status, &none.json()["differences"]), (StatusCode::OK, &Value::Null), "{}", none.text);
    for down in [&[1][..], &[1, 2], &[1], &[], &[]] {
        rig.settle(down).await;
    }
    let before = rig.fingerprint();
    // The active policy warns after one miss in a row and bans after two; this one bans after three.
    let config = br#"{"warn":1,"suspend":2,"ban":3,"ban_rounds":60}"#;
    let answer = upload(&rig, "/v1/policies/ban?dry_run=true", &[("component", strikes()), ("config", config)]).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    let run = answer.json();
    let found = &run["differences"];
    assert_eq!((&found["rounds"], &found["since_round"]), (&json!(5), &json!(1)), "{run}");
    assert_eq!((&found["active"]["banned"], &found["shadow"]["banned"]), (&json!(1), &json!(0)), "{run}");
    assert_eq!(found["shadow"]["suspended"], 1, "{run}");
    assert_eq!(found["stopped"], Value::Null, "{run}");
    let names: Vec<&str> = found["members"].as_array().unwrap().iter().filter_map(|m| m["name"].as_str()).collect();
    assert!(names.contains(&"follower-1"), "{run}");
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(rig.read("/v1/policies").await["slots"]["ban"]["staged"], json!([]));
    assert_eq!(upload(&rig, "/v1/policies/ban?dry=1", &[]).await.code(), "bad_query");

    // Rounds that an earlier policy has decided are not compared.
    let reasons = vec!["missed".into(), "answered".into()];
    rig.install(Slot::Ban, "{}", Description { name: "second".into(), reasons, ..Description::default() }).await;
    let first = rig.read("/v1/policies").await["slots"]["ban"]["scheduled"]["round"].as_u64().unwrap();
    while rig.settle(&[]).await.0 < first {}
    let run = upload(&rig, "/v1/policies/ban?dry_run=true", &[("component", strikes())]).await.json();
    assert_eq!(json!([run["differences"]["since_round"], run["differences"]["rounds"]]), json!([first - 1, 1]));

    let changes = rig.read("/v1/changes?kind=activation&limit=1").await;
    let replaced = &changes["changes"][0]["replaced"];
    assert_eq!(json!([replaced["name"], replaced["config"]]), json!(["rule", { "level": 3 }]), "{changes}");

    // The comparison ends before the first round of a policy that cannot run here.
    let reasons = vec!["missed".into(), "answered".into()];
    rig.install(Slot::Reward, "{}", Description { name: "second".into(), reasons, ..Description::default() }).await;
    let last = rig.settle(&[]).await.0;
    rig.settle(&[]).await;
    let run = upload(&rig, "/v1/policies/ban?dry_run=true", &[("component", strikes())]).await.json();
    let stopped = &run["differences"]["stopped"];
    assert_eq!(json!([stopped["round"], stopped["reason"]]), json!([last, "not_compiled"]), "{run}");
}

#[tokio::test]
async fn operators_start_and_end_a_simulation() {
    let rig = Rig::new().await.with_followers(1).await;
    let digest = staged(&rig, "{}").await["digest"].clone();
    let set_shadow = async |body: Value| rig.operate("POST", "/v1/policies/ban/shadow", &body).await;
    let begun = set_shadow(json!({ "digest": digest, "reason": "to see" })).await;
    assert_eq!((begun.status, &begun.json()["round"]), (StatusCode::ACCEPTED, &json!(2)), "{}", begun.text);
    let slot = rig.read("/v1/policies").await["slots"]["ban"].clone();
    assert_eq!(
        (&slot["shadow"]["digest"], &slot["shadow"]["state"], &slot["staged"]),
        (&digest, &json!("shadow"), &json!([]))
    );
    // This rig does not run simulations.
    assert_eq!(rig.read("/v1/policies/ban/shadow").await, json!({ "slot": "ban", "shadow": null }));
    assert_eq!(set_shadow(json!({ "digest": slot["active"]["digest"] })).await.code(), "malformed");
    assert_eq!(set_shadow(json!({ "digest": null })).await.status, StatusCode::ACCEPTED);
    assert_eq!(rig.read("/v1/policies").await["slots"]["ban"]["shadow"], Value::Null);
}

#[tokio::test]
async fn a_component_of_the_largest_size_reaches_admission() {
    let rig = Rig::new().await;
    let answer = upload(&rig, "/v1/policies/ban", &[("component", &vec![0; 32 << 20])]).await;
    assert!(answer.text.contains("this is not a WebAssembly file"), "{}", answer.text);
}

#[tokio::test]
async fn a_check_with_a_credential_is_neither_previewed_nor_staged_unless_it_is_declared_public() {
    let rig = Rig::new().await;
    let parts: [(&str, &[u8]); 3] = [
        ("builtin", b"check-http"),
        ("config", br#"{"headers":{"x-api-key":"hunter2"}}"#),
        ("declare_public", b"true"),
    ];
    let before = rig.fingerprint();
    for path in ["/v1/policies/check?preview=true", "/v1/policies/check"] {
        let refused = upload(&rig, path, &parts[..2]).await;
        assert_eq!(refused.code(), "not_admitted");
        assert!(refused.text.contains("field declare_public") && !refused.text.contains("hunter2"), "{}", refused.text);
    }
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(upload(&rig, "/v1/policies/check", &parts).await.status, StatusCode::CREATED);
}
