//! What the API answers while the group has supers of an earlier release.

use api::payload::{MaintenancePayload, OwnerPayload, Payload, PayoutAddressPayload};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::{Digest, Feature, FeatureLevel};
use serde_json::{Value, json};

use super::rig::{Rig, id};
use super::stage::upload;

#[tokio::test]
async fn an_operation_of_a_later_level_stays_out_of_the_log() {
    let node = format!("/v1/nodes/{}", id(1));
    let operator = json!({ "name": "ada", "role": "operator", "digest": Digest::of(b"secret").to_string() });
    for (level, method, path, body) in [
        (FeatureLevel::ONE, "DELETE", node.as_str(), json!({ "reason": "gone" })),
        (FeatureLevel::FOUR, "POST", "/v1/operators", operator),
        (FeatureLevel::FOUR, "POST", "/v1/payouts", json!({ "name": "early" })),
        (FeatureLevel::FOUR, "POST", "/v1/cluster/time/rewind", json!({ "time_ms": 1, "reason": "a wrong clock" })),
        (FeatureLevel::SIX, "PUT", "/v1/page", json!({ "title": "Mirrors" })),
    ] {
        let rig = Rig::at_level(level).await.with_followers(1).await;
        let before = rig.fingerprint();
        assert_eq!(rig.operate(method, path, &body).await.code(), "unsupported", "{path}");
        assert_eq!(rig.fingerprint(), before, "{path}");
    }
}

pub async fn assert_unsupported<P: Payload>(level: FeatureLevel, signers: &[u8], fields: Value) {
    let rig = Rig::at_level(level).await.with_followers(1).await;
    let before = rig.fingerprint();
    assert_eq!(rig.send::<P>(signers, fields).await.code(), "unsupported", "{}", P::KIND.path);
    assert_eq!(rig.fingerprint(), before, "{}", P::KIND.path);
}

#[tokio::test]
async fn an_owners_request_of_a_later_level_stays_out_of_the_log() {
    let window = json!({ "sequence": 1, "start_ms": 3_600_000, "end_ms": 7_200_000 });
    assert_unsupported::<MaintenancePayload>(FeatureLevel::TWO, &[1], window).await;
    let owner = json!({ "sequence": 1, "node": id(1), "owner": id(50) });
    assert_unsupported::<OwnerPayload>(FeatureLevel::FOUR, &[1, 50], owner).await;
    let address = json!({ "sequence": 1, "address": "DE02" });
    assert_unsupported::<PayoutAddressPayload>(FeatureLevel::FOUR, &[1], address).await;
}

#[tokio::test]
async fn below_level_5_no_check_is_staged() {
    let rig = Rig::at_level(FeatureLevel::FOUR).await;
    let before = rig.fingerprint();
    assert_eq!(upload(&rig, "/v1/policies/check", &[("builtin", b"check-ntp")]).await.code(), "unsupported");
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn below_level_3_a_forecast_says_nothing() {
    let rig = Rig::at_level(FeatureLevel::TWO).await.with_followers(1).await;
    assert_eq!(rig.read(&format!("/v1/nodes/{}/forecast", id(1))).await["sentences"], json!([]));
}

/// A ban policy that reads the monotonic clock if there is exactly one member.
fn wasi_component() -> Vec<u8> {
    let recorded = include_str!("../../../host/wasm/sandbox/tests/fixtures/0.10.0/wasi-fault.json");
    let recorded: Value = serde_json::from_str(recorded).unwrap();
    STANDARD.decode(recorded["calls"][0]["component"].as_str().unwrap()).unwrap()
}

#[tokio::test]
async fn only_a_policy_that_is_first_staged_from_level_15_on_draws_from_the_seed() {
    let component = wasi_component();
    let rig = Rig::at_level(Feature::LastBans.level()).await;
    let has_seed = async |config: &str| {
        let parts = [("component", component.as_slice()), ("config", config.as_bytes())];
        let staged = upload(&rig, "/v1/policies/ban", &parts).await;
        assert!(staged.status.is_success(), "{}", staged.text);
        let policy = Digest::of_policy(Digest::of(&component), Digest::of(config.as_bytes()));
        rig.group.read(|state| state.policies[&policy].description.answers_seed)
    };

    assert!(!has_seed("{}").await);
    rig.raise_level(Feature::SafeDefaults.level()).await;
    assert!(!has_seed("{}").await);
    assert!(has_seed(r#"{"new":true}"#).await);
}

#[tokio::test]
async fn a_policy_keeps_the_behaviour_of_wasi_that_it_was_staged_with() {
    let component = wasi_component();
    let mut rig = Rig::at_level(Feature::WasiImports.level()).await.with_followers(1).await;
    rig.settle(&[]).await;
    rig.settle(&[]).await;
    let fails = async |config: &str| {
        let parts = [("component", component.as_slice()), ("config", config.as_bytes())];
        let staged = upload(&rig, "/v1/policies/ban", &parts).await;
        assert!(staged.status.is_success(), "{}", staged.text);
        staged.text.contains("monotonic-clock")
    };

    assert!(fails("{}").await);
    rig.raise_level(Feature::WasiAnswers.level()).await;
    assert!(fails("{}").await);
    assert!(!fails(r#"{"new":true}"#).await);
}
