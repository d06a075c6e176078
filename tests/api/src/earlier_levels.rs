//! What the API answers while the group has supers of the previous release.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::{Digest, Feature};
use serde_json::{Value, json};

use super::rig::Rig;
use super::stage::upload;

#[tokio::test]
async fn a_value_that_the_previous_release_lacks_waits_for_the_next_level() {
    let rig = Rig::during_upgrade().await;
    let body = json!({ "settings": { "cluster.admission": "local" } });
    let refused = rig.operate("PUT", "/v1/settings", &body).await;
    assert!(!refused.status.is_success() && refused.text.contains("upgrade them first"), "{}", refused.text);

    rig.raise_level(Feature::SafeDefaults.level()).await;
    rig.operate("PUT", "/v1/settings", &body).await.ok();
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
    let rig = Rig::during_upgrade().await;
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
