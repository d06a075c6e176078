//! How far back history reaches, in the status, the alerts and the metrics.

use serde_json::{Value, json};
use supernode::group::Disks;

use super::rig::{Rig, RigOptions, column};

async fn rig_after(rounds: u64, history_bytes: u64) -> Rig {
    let options = RigOptions { history_bytes, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(2).await;
    for _ in 1..rounds {
        rig.settle(&[]).await;
    }
    rig
}

/// The history in the status, and the codes of the alerts about it.
async fn measure(rig: &Rig) -> (Value, Vec<String>) {
    // This read also writes the queued rounds to the file.
    let since = rig.read("/v1/rounds").await["since"].take();
    rig.part.alerts.measure_history();
    let history = rig.read("/v1/status").await["history"].take();
    assert_eq!(history["since"], since);
    let codes = rig.part.alerts.health().alerts().into_iter().map(|alert| alert.code.into_owned());
    (history, codes.filter(|code| code.starts_with("history")).collect())
}

#[tokio::test]
async fn a_young_history_is_complete_and_has_no_warning() {
    let rig = rig_after(10, 1 << 20).await;
    assert_eq!(rig.read("/v1/status").await["history"], Value::Null, "it is not measured yet");
    rig.operate("POST", "/v1/payouts", &json!({ "name": "first", "after": "none" })).await.ok();
    let (history, alerts) = measure(&rig).await;
    let shown = json!([history["complete"], history["rounds"], history["duration_ms"], history["warning"], alerts]);
    assert_eq!(shown, json!([true, 10, 100_000, null, []]));
    assert_eq!(column(&history["needs"], "purpose"), json!(["payout", "audit"]));
    assert_eq!(column(&history["needs"], "rounds"), json!([31 * 8_640 * 9 / 8 + 256, 257]));
    assert!(history["capacity_rounds"].as_u64() > Some(257), "{history}");
}

#[tokio::test]
async fn a_limit_that_is_too_low_raises_an_alert_with_a_sufficient_value() {
    let rig = rig_after(80, 20_000).await;
    let (history, alerts) = measure(&rig).await;
    let (oldest, rounds) = (history["since"]["round"].as_u64().unwrap(), history["rounds"].as_u64().unwrap());
    assert!(oldest > 1 && oldest + rounds == 81 && history["complete"] == false, "{history}");
    assert_eq!(alerts, ["history_short"]);
    assert_eq!(history["sufficient_max_bytes"], 1 << 20);
    let text = |field: &str| history["warning"][field].as_str().unwrap();
    assert!(text("summary").contains("an audit needs 42 min 50 s"), "{history}");
    assert!(text("hint").starts_with("set history.max_bytes = 1048576 (1 MiB)"), "{history}");

    let metrics = rig.get("/metrics").await.text;
    for line in [
        "short 1".to_owned(),
        format!("rounds {rounds}"),
        format!("capacity_rounds {}", history["capacity_rounds"]),
        "needed_rounds{purpose=\"audit\"} 257".to_owned(),
    ] {
        assert!(metrics.contains(&format!("\npingward_history_{line}\n")), "{line} is not in {metrics}");
    }
}
