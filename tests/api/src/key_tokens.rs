//! What the key of a node or owner reads in a private network, and who sees hidden payout addresses.

use std::sync::Arc;

use api::key_token::{KeyToken, Scope};
use api::payload::{KeyReplacementPayload, OwnerPayload, PayoutAddressPayload};
use axum::body::Body;
use axum::http::Request;
use kernel::base::envelope::CLAIM_TYPE;
use rest::access::AdminAuth;
use rest::{App, Context};
use serde_json::{Value, json};

use super::rig::{Answer, Rig, TOKEN, ask, column, id, key, super_context};

const OWNER: u8 = 50;
const STRANGER: u8 = 60;

/// Followers 1 to 3 were paid in `jan`, at `account-N`. The first has an owner.
async fn rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(3).await;
    rig.settle(&[]).await;
    rig.send::<OwnerPayload>(&[1, OWNER], json!({ "sequence": 1, "node": id(1), "owner": id(OWNER) })).await.ok();
    for (signer, node) in [(OWNER, 1), (2, 2), (3, 3)] {
        let fields = json!({ "sequence": 2, "node": id(node), "address": format!("account-{node}") });
        rig.send::<PayoutAddressPayload>(&[signer], fields).await.ok();
    }
    rig.operate("POST", "/v1/payouts", &json!({ "name": "jan", "after": "none" })).await.ok();
    rig
}

fn token_for(n: u8, cluster: &str, expires_ms: u64) -> String {
    KeyToken::new(key(n).id(), cluster, Scope::Everything, expires_ms, |kind, payload| key(n).sign(kind, payload))
        .to_string()
}

pub(super) fn token(rig: &Rig, n: u8) -> String {
    token_for(n, &rig.cluster(), rig.group.now_ms() + 3_600_000)
}

/// Reads from a super with `rest.public = false`.
fn private(rig: &Rig) -> impl AsyncFn(&str, &str) -> Answer + use<> {
    let context = Context { public_reads: false, ..super_context("super-1", Arc::clone(&rig.part)) };
    let router = App::new(Arc::new(context), AdminAuth::with_token(TOKEN)).routers().tcp;
    async move |token: &str, path: &str| {
        let request = Request::get(path).header("authorization", format!("Bearer {token}"));
        ask(&router, request.body(Body::empty()).unwrap()).await
    }
}

/// Each read of `openapi.json` that is not public, asked about a node, and whether it accepts an owner's key token.
fn reads_about(node: &str) -> Vec<(String, bool)> {
    let description: Value =
        serde_json::from_str(include_str!("../../../host/runtime/rest/assets/openapi.json")).unwrap();
    let read = |(path, methods): (&String, &Value)| {
        let read = methods.get("get").filter(|read| read["x-right"] != "public")?;
        let query = match path.as_str() {
            "/v1/earnings" => format!("?keys={node}"),
            "/v1/events" | "/v1/records/watch" => "?follow=false".into(),
            _ => String::new(),
        };
        let is_for_approvers = ["/v1/approvers", "/v1/change-requests/{number}"].contains(&path.as_str());
        let path = path.replace("{node}", node).replace("{key}", node).replace("{name}", "jan");
        let path = path.replace("{round}", "1").replace("{number}", "1");
        Some((path + &query, read["x-key-token"] == true && !is_for_approvers))
    };
    description["paths"].as_object().unwrap().iter().filter_map(read).collect()
}

#[tokio::test]
async fn a_key_reads_about_itself_and_about_nobody_else() {
    let rig = rig().await;
    let get = private(&rig);
    for reader in [1, OWNER] {
        let token = token(&rig, reader);
        for (path, is_own) in [id(1), "follower-1".into()].iter().flat_map(|node| reads_about(node)) {
            let answer = get(&token, &path).await;
            assert_eq!(answer.status == 401, !is_own, "{path}: {}", answer.text);
            assert!(
                ![id(2).as_str(), "follower-2", "account-2"].iter().any(|other| answer.text.contains(other)),
                "{path}"
            );
        }
        assert_eq!(column(&get(&token, "/v1/nodes?sort=name").await.ok()["nodes"], "name"), json!(["follower-1"]));
        assert_eq!(column(&get(&token, "/v1/payouts/jan/rows").await.ok()["rows"], "address"), json!(["account-1"]));
        assert_eq!(get(&token, "/v1/payouts/jan/rows?format=csv").await.code(), "no_token");
    }
    let (owner, stranger) = (token(&rig, OWNER), token(&rig, STRANGER));
    let own_earnings = format!("/v1/earnings?owner={}", id(OWNER));
    assert_eq!(get(&owner, &own_earnings).await.ok()["total"]["points"], 10);
    assert_eq!(get(&stranger, &own_earnings).await.code(), "no_token");
    assert_eq!(get(&owner, "/v1/earnings?all=true").await.code(), "no_token");
    // A name that does not exist gets the same answer as that of another node.
    for other in [id(2).as_str(), "follower-2", "nobody", "treasury"] {
        for (path, _) in reads_about(other).into_iter().filter(|(path, is_own)| *is_own && path.contains(other)) {
            assert_eq!(get(&owner, &path).await.code(), "no_token", "{path}");
        }
    }
    assert_eq!(get(&owner, "/v1/nodes/follower-1/badge.svg").await.headers["cache-control"], "no-store");
    assert_eq!(get(&stranger, "/v1/nodes").await.ok()["nodes"], json!([]));
    for other in [id(2), id(3)] {
        for side in ["after", "before"] {
            let page = get(&owner, &format!("/v1/nodes?{side}=none-{other}")).await.ok();
            assert!(page["next"].is_null() && page["previous"].is_null(), "links tell nothing about others: {page}");
        }
    }
    for name in ["jan", "feb"] {
        assert_eq!(get(&stranger, &format!("/v1/payouts/{name}/rows")).await.code(), "no_token");
    }
    assert_eq!(rig.with_token(&owner, "POST", "/v1/payouts", &json!({ "name": "feb" })).await.code(), "no_token");
}

#[tokio::test]
async fn an_explanation_for_a_key_counts_the_other_members_without_naming_them() {
    let mut rig = rig().await;
    let path = format!("/v1/nodes/{}/explain?round={}", id(1), rig.settle(&[2]).await);
    let get = private(&rig);
    assert!(get(TOKEN, &path).await.text.contains("follower-2"));
    let answer = get(&token(&rig, 1), &path).await;
    assert!(!answer.text.contains("follower-2") && !answer.text.contains(&id(2)), "{}", answer.text);
    assert_eq!(answer.ok()["others"]["warned"], 1);
}

#[tokio::test]
async fn a_token_for_records_opens_nothing_else() {
    let rig = rig().await;
    let get = private(&rig);
    let sign = |kind: &str, payload: &[u8]| key(1).sign(kind, payload);
    let token =
        KeyToken::new(key(1).id(), &rig.cluster(), Scope::Records, rig.group.now_ms() + 3_600_000, sign).to_string();

    for path in ["/v1/records", "/v1/directory", "/v1/validators/keys"] {
        get(&token, path).await.ok();
    }
    assert_eq!(get(&token, "/v1/nodes").await.code(), "bad_token");
}

#[tokio::test]
async fn a_token_ends_with_its_time_its_cluster_and_its_key() {
    let mut rig = rig().await;
    let (get, cluster, now_ms) = (private(&rig), rig.cluster(), rig.group.now_ms());
    let good = token(&rig, 1);
    let of_other_type = KeyToken::new(key(1).id(), &cluster, Scope::Everything, now_ms + 60_000, |_, bytes| {
        key(1).sign(CLAIM_TYPE, bytes)
    });
    for (token, why) in [
        (token_for(1, &cluster, now_ms), "expired"),
        (token_for(1, &cluster, now_ms + 25 * 3_600_000), "more than 24 hours"),
        (token_for(1, "other#00", now_ms + 60_000), "another cluster"),
        (of_other_type.to_string(), "damaged"),
        (good.replace(&id(1), &id(2)), "damaged"),
        (good[..100].into(), "incomplete"),
    ] {
        let answer = get(&token, "/v1/nodes").await;
        assert!(answer.code() == "bad_token" && answer.text.contains(why), "{why}: {}", answer.text);
    }
    let fields = json!({ "sequence": 3, "node": id(1), "new_key": id(70) });
    rig.send::<KeyReplacementPayload>(&[OWNER, 70], fields).await.ok();
    rig.settle(&[]).await;
    assert_eq!(get(&good, &format!("/v1/nodes/{}/explain", id(1))).await.code(), "key_replaced");
    let rows = get(&token(&rig, 70), "/v1/payouts/jan/rows").await.ok();
    assert_eq!(column(&rows["rows"], "node"), json!([id(1)]), "the new key reads the rows of the old one");
}

#[tokio::test]
async fn hidden_addresses_reach_only_operators_and_their_own_keys() {
    let mut rig = rig().await;
    rig.publish();
    assert_eq!(rig.read("/v1/whoami").await["wants_key"], false);
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "payouts.hide_addresses": true } })).await.ok();
    assert_eq!(rig.read("/v1/whoami").await["wants_key"], true);
    rig.send::<PayoutAddressPayload>(&[2], json!({ "sequence": 3, "address": "account-2b" })).await.ok();
    rig.publish();
    let events = rig.get("/v1/events?recent=1&follow=false&kinds=owner").await.text;
    assert!(events.contains(r#""payout_address":"hidden""#), "{events}");

    let (other, none) = (token(&rig, 3), json!({}));
    let mut shown = Vec::new();
    for (path, _) in reads_about(&id(1)) {
        for answer in [rig.get(&path).await, rig.with_token(&other, "GET", &path, &none).await] {
            assert!(!answer.text.contains("account-1"), "{path}: {}", answer.text);
        }
        if rig.with_token(&token(&rig, OWNER), "GET", &path, &none).await.text.contains("account-1") {
            assert!(rig.operate("GET", &path, &none).await.text.contains("account-1"), "{path}");
            shown.push(path.replace(&id(1), "N"));
        }
    }
    assert_eq!(
        shown,
        ["/v1/earnings?keys=N", "/v1/nodes", "/v1/nodes/N", "/v1/nodes/N/explain", "/v1/payouts/jan/rows"]
    );
    assert_eq!(rig.read("/v1/payouts/jan/rows?search=account").await["rows"], json!([]));
    assert_eq!(rig.get("/v1/payouts/jan/rows?format=csv").await.code(), "no_token");
}

#[tokio::test]
async fn a_key_sees_only_the_outages_of_its_own_nodes() {
    let mut rig = rig().await;
    for down in [&[1, 2][..], &[], &[2]] {
        rig.settle(down).await;
    }
    let (get, token) = (private(&rig), token(&rig, OWNER));
    for (query, names) in [("", json!(["follower-1"])), ("?node=follower-2", json!([])), ("?node=nobody", json!([]))] {
        assert_eq!(
            column(&get(&token, &format!("/v1/outages{query}")).await.ok()["outages"], "name"),
            names,
            "{query}"
        );
    }
}
