//! What previews and the change log say about a change, and the filters of that log.

use config::builtin;
use kernel::Operation;
use kernel::model::access::OperatorRole;
use serde_json::{Value, json};

use super::rig::{Rig, column, id, key};
use super::stage::upload;

const RAISED: &str = "ban: 5 → 40 (50 s → 6 min 40 s)";

async fn activate(rig: &mut Rig, staged: &Value) {
    rig.operate("POST", "/v1/policies/ban/activate", &json!({ "digest": staged["digest"] })).await.ok();
    settle_twice(rig).await;
}

async fn settle_twice(rig: &mut Rig) {
    for _ in 0..2 {
        rig.settle(&[]).await;
    }
}

async fn with_builtin_ban_policy() -> Rig {
    let mut rig = Rig::new().await.with_followers(2).await;
    let staged = upload(&rig, "/v1/policies/ban", &[("builtin", b"ban-strikes")]).await.ok();
    assert_eq!(staged["diff"][0]["key"], "(component)");
    activate(&mut rig, &staged).await;
    rig
}

async fn last_change(rig: &Rig, filter: &str) -> Value {
    rig.read(&format!("/v1/changes?limit=1&{filter}")).await["changes"][0].clone()
}

#[tokio::test]
async fn a_new_config_shows_its_differences_from_the_preview_to_the_rollback() {
    let mut rig = with_builtin_ban_policy().await;
    let (config, before) = ([("config", br#"{"ban":40}"#.as_slice())], rig.fingerprint());
    let preview = upload(&rig, "/v1/policies/ban?preview=true", &config).await.ok();
    assert_eq!(column(&preview["diff"], "text"), json!([RAISED]));
    assert_eq!(json!([preview["diff"][0]["old"], preview["diff"][0]["new"]]), json!([5, 40]));
    assert_eq!(column(&preview["about"]["keys"], "value"), json!([2, 3, 40, 60, true]));
    assert!(preview["about"]["reasons"].to_string().contains("after 40 misses in a row"), "{preview}");
    assert_eq!(rig.fingerprint(), before);

    let staged = upload(&rig, "/v1/policies/ban", &config).await.ok();
    assert_eq!((&staged["digest"], &staged["diff"]), (&preview["digest"], &preview["diff"]));
    let slot = rig.read("/v1/policies").await["slots"]["ban"].clone();
    assert_eq!((&slot["staged"][0]["diff"], &slot["active"]["diff"]), (&preview["diff"], &json!([])));
    activate(&mut rig, &staged).await;
    let activation = last_change(&rig, "topic=policies").await;
    assert_eq!((&activation["kind"], &activation["diff"]), (&json!("activation"), &preview["diff"]));
    let round = activation["round"].as_u64().unwrap();
    assert!(activation["what"].as_str().unwrap().contains(&format!("from round {round}")), "{activation}");
    let label = format!("ban-strikes ({})", &staged["digest"].as_str().unwrap()["sha256:".len()..][..8]);
    assert!(activation["text"].as_str().unwrap().starts_with(&format!("activated the ban policy {label} in place")));

    let lowered = json!(["ban: 40 → 5 (6 min 40 s → 50 s)"]);
    assert_eq!(column(&rig.read("/v1/policies").await["slots"]["ban"]["previous"]["diff"], "text"), lowered);
    rig.operate("POST", "/v1/policies/ban/rollback", &json!({})).await.ok();
    let rollback = last_change(&rig, "topic=policies").await;
    assert_eq!((&rollback["kind"], column(&rollback["diff"], "text")), (&json!("rollback"), lowered));
}

#[tokio::test]
async fn the_change_log_remembers_dropped_policies_and_the_interval_of_its_time() {
    let mut rig = with_builtin_ban_policy().await;
    let mut digests = Vec::new();
    for ban in 40..48 {
        let config = json!({ "ban": ban }).to_string();
        let staged = upload(&rig, "/v1/policies/ban", &[("config", config.as_bytes())]).await.ok();
        activate(&mut rig, &staged).await;
        digests.push(staged["digest"].to_string());
    }
    let policies = rig.get("/v1/policies").await;
    assert!(!policies.text.contains(&digests[0]), "newer candidates have replaced it");
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "round.interval_ms": 5_000 } })).await.ok();
    settle_twice(&mut rig).await;
    let changes = rig.read("/v1/changes?kind=activation&search=ban:+5+40+50").await;
    assert!(
        changes["changes"].as_array().unwrap().iter().any(|change| change["diff"][0]["text"] == RAISED),
        "{changes}"
    );

    let now = rig.get("/v1/policies").await;
    assert_eq!(now.json()["slots"]["ban"]["active"]["about"]["keys"][3]["readable"], "5 min");
    assert_ne!(now.headers["etag"], policies.headers["etag"], "a cache must not keep the old durations");
}

#[tokio::test]
async fn a_config_is_a_patch_without_a_component_and_whole_with_one() {
    let mut rig = with_builtin_ban_policy().await;
    let name = ("builtin", b"ban-strikes".as_slice());
    let config = |text: &'static str| ("config", text.as_bytes());

    for (parts, expected) in [
        (&[name, config(r#"{"ban":40,"warn":1}"#)][..], json!({ "ban": 40, "warn": 1 })),
        (&[config(r#"{"ban_rounds":600}"#)], json!({ "ban": 40, "ban_rounds": 600, "warn": 1 })),
        (&[config(r#"{"warn":null}"#)], json!({ "ban": 40, "ban_rounds": 600 })),
        (&[name, config(r#"{"ban":9}"#)], json!({ "ban": 9 })),
    ] {
        let preview = upload(&rig, "/v1/policies/ban?preview=true", parts).await.ok();
        let staged = upload(&rig, "/v1/policies/ban", parts).await.ok();
        assert_eq!(staged["digest"], preview["digest"]);
        activate(&mut rig, &staged).await;
        assert_eq!(rig.read("/v1/policies").await["slots"]["ban"]["active"]["config"], expected);
    }

    assert_eq!(upload(&rig, "/v1/policies/ban", &[name, config(r#"{"ban":null}"#)]).await.code(), "bad_form");
}

#[tokio::test]
async fn a_form_names_exactly_one_component() {
    let rig = Rig::new().await;
    let before = rig.fingerprint();
    let (name, file) = (("builtin", b"ban-strikes".as_slice()), ("component", builtin::BAN.component));
    for (slot, parts, words) in [
        ("reward", &[name][..], "use reward-flat"),
        ("ban", &[name, file], "together"),
        ("check", &[("config", b"{}")], "no active policy"),
        ("ban", &[("config", b"{}"), ("config", b"{}")], "twice"),
    ] {
        let answer = upload(&rig, &format!("/v1/policies/{slot}"), parts).await;
        assert!(answer.code() == "bad_form" && answer.text.contains(words), "{}", answer.text);
    }
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn settings_are_shown_previewed_and_logged_with_their_units() {
    let rig = Rig::new().await;
    let readable = rig.read("/v1/settings").await["readable"].clone();
    assert_eq!(
        json!([readable["round.suspect_share_bp"], readable["guardrails.ban_rounds_max"]]),
        json!(["30 %", "30 d"])
    );
    assert_eq!(rig.read("/v1/settings/keys").await["settings"][2]["unit"], "bp");
    let change = json!({ "settings": { "guardrails.probation_rounds": 4, "round.observers": 2 } });
    let text = "guardrails.probation_rounds: 10 → 4 (1 min 40 s → 40 s)";
    let preview = rig.operate("POST", "/v1/settings/preview", &change).await.ok();
    assert_eq!(column(&preview["diff"], "text"), json!([text]));
    rig.operate("PUT", "/v1/settings", &change).await.ok();
    assert_eq!(rig.read("/v1/settings").await["next"]["diff"], preview["diff"]);
    let logged = last_change(&rig, "topic=settings").await;
    assert_eq!((&logged["text"], &logged["diff"]), (&json!(format!("set {text}")), &preview["diff"]));
}

#[tokio::test]
async fn the_change_log_names_nodes_and_authors_and_is_filtered_by_them() {
    let rig = Rig::new().await.with_followers(2).await;
    let token = rig.add_operator("night-shift", OperatorRole::Operator, None).await;
    let ban = json!({ "node": "follower-1", "rounds": 5, "reason": "Abuse report" });
    rig.with_token(&token, "POST", "/v1/bans", &ban).await.ok();
    rig.operate("PUT", "/v1/nodes/follower-2/class", &json!({ "class": 2 })).await.ok();

    let label = format!("follower-1 ({})", &id(1)[..8]);
    for filter in
        ["node=follower-1", &format!("node={}", id(1)), "operator=night-shift", "search=FOLLOWER-1+abuse", "kind=ban"]
    {
        let found = rig.read(&format!("/v1/changes?{filter}")).await["changes"].clone();
        assert_eq!(column(&found, "text"), json!([format!("banned {label} through round 6")]), "{filter}");
        assert_eq!(found[0]["nodes"], json!([{ "node": id(1), "name": "follower-1", "label": label }]));
        assert_eq!(json!([found[0]["author"], found[0]["super_name"]]), json!(["night-shift", "super-1"]));
    }
    assert_eq!(last_change(&rig, "topic=nodes").await["author"], "admin token");
    assert_eq!(
        column(&rig.read("/v1/changes?routine=true").await["changes"], "kind"),
        json!(["staged", "staged", "staged"])
    );
    assert_eq!(rig.get("/v1/changes?topic=weather").await.code(), "bad_query");
    assert_eq!(rig.get("/v1/changes?node=nobody").await.code(), "unknown_node");
}

#[tokio::test]
async fn a_filtered_change_log_is_paged_in_both_directions() {
    let rig = Rig::new().await.with_followers(2).await;
    for class in 1..=21 {
        let node = key(if class % 4 == 0 { 1 } else { 2 }).id();
        rig.decide(Operation::SetClass { node, class }).await;
    }
    for (start, link, parameter, expected) in [
        ("", "previous", "before", json!([["16", "20"], ["8", "12"], ["4"]])),
        ("&after=0", "next", "after", json!([["4", "8"], ["12", "16"], ["20"]])),
    ] {
        let (mut pages, mut position) = (Vec::new(), Some(start.to_owned()));
        while let Some(query) = position {
            let page = rig.read(&format!("/v1/changes?node=follower-1&limit=2{query}")).await;
            pages.push(column(&page["changes"], "to"));
            position = page[link].as_str().map(|position| format!("&{parameter}={position}"));
        }
        assert_eq!(json!(pages), expected);
    }
}
