//! The signed request that sets a payout address, and what the events and the change log say about payouts.

use api::events::EventKind;
use api::payload::{OwnerPayload, PayoutAddressPayload};
use serde_json::{Value, json};

use super::owner_keys::check_misuse;
use super::rig::{Rig, id};

/// An example of EIP-55.
const ADDRESS: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

fn fields(sequence: u64, address: impl Into<Value>) -> Value {
    json!({ "sequence": sequence, "node": id(1), "address": address.into() })
}

fn last_event(rig: &mut Rig, kind: EventKind) -> Value {
    rig.publish();
    serde_json::from_str(rig.events.stored().iter().rfind(|event| event.kind == kind).unwrap().data()).unwrap()
}

#[tokio::test]
async fn the_owner_sets_and_clears_the_address_and_refusals_stay_out_of_the_log() {
    let mut rig = Rig::new().await.with_followers(2).await;
    check_misuse::<PayoutAddressPayload>(&rig, &[1], &fields(1, ADDRESS)).await;
    let set = rig.send::<PayoutAddressPayload>(&[1], fields(1, ADDRESS.to_lowercase())).await.ok();
    assert_eq!(set["payout_address"], ADDRESS);
    assert_eq!(rig.read("/v1/nodes?keys=follower-1").await["nodes"][0]["payout_address"], ADDRESS);
    let event = last_event(&mut rig, EventKind::Owner);
    assert_eq!(json!([event["what"], event["payout_address"]]), json!(["payout_address", ADDRESS]));

    let owner = json!({ "sequence": 2, "node": id(1), "owner": id(50) });
    assert_eq!(rig.send::<OwnerPayload>(&[1, 50], owner).await.ok()["payout_address"], Value::Null);
    rig.send::<PayoutAddressPayload>(&[50], fields(5, "IBAN DE02 1203 0000 0000 2020 51")).await.ok();
    let before = rig.fingerprint();
    for (signer, fields, code) in [
        (1, fields(6, ADDRESS), "wrong_signer"),
        (50, fields(4, ADDRESS), "stale_sequence"),
        (50, fields(6, ADDRESS.replace("5aA", "5aa")), "malformed"),
        (50, fields(6, "two\nlines"), "malformed"),
        (50, json!({ "sequence": 6, "node": id(1) }), "bad_payload"),
    ] {
        assert_eq!(rig.send::<PayoutAddressPayload>(&[signer], fields.clone()).await.code(), code, "{fields}");
    }
    assert_eq!(rig.fingerprint(), before);
    rig.send::<PayoutAddressPayload>(&[50], fields(6, Value::Null)).await.ok();
    assert_eq!(rig.read("/v1/nodes/follower-1").await["payout_address"], Value::Null);
}

#[tokio::test]
async fn a_payout_is_an_event_and_a_change() {
    let mut rig = Rig::new().await.with_followers(2).await;
    rig.send::<PayoutAddressPayload>(&[1], fields(1, ADDRESS)).await.ok();
    rig.settle(&[]).await;
    rig.close_payout("2026-11").await;
    let event = last_event(&mut rig, EventKind::Payout);
    assert_eq!(json!([event["name"], event["members"], event["points"]]), json!(["2026-11", 1, 10]));
    let change = rig.read("/v1/changes?topic=points").await["changes"][0].clone();
    assert_eq!(json!([change["kind"], change["payout"]]), json!(["payout", "2026-11"]));
    assert!(change["text"].as_str().unwrap().starts_with("closed the payout 2026-11: 10 points"), "{change}");
}
