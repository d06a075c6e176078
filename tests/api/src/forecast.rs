//! Tests uptimes and forecasts over two weeks of hourly rounds.

use kernel::model::members::reliability::HOUR_MS;
use serde_json::json;

use super::rig::{Rig, key};

#[tokio::test]
async fn a_node_that_fails_often_leads_the_ranking_from_the_second_week() {
    let mut rig = Rig::new().await.with_followers(3).await;
    let route = format!("/v1/nodes/{}/forecast", key(2).id());
    let midnight_ms = (rig.group.now_ms() + HOUR_MS).next_multiple_of(24 * HOUR_MS);
    for hour in 0..=300 {
        rig.settle_at(if hour % 2 == 1 { &[2] } else { &[] }, midnight_ms + hour * HOUR_MS).await;
        if hour == 100 {
            let node = rig.read(&route).await;
            assert_eq!([&node["no_forecast"], &node["down_6h_percent"]], [&json!("first_week"), &json!(null)]);
            assert_eq!(rig.read("/v1/forecast").await["hours_until_forecasts"], 68);
            assert!(!rig.get("/metrics").await.text.contains("pingward_forecast"));
            assert_eq!(rig.operate("GET", "/v1/forecast/fit", &json!({})).await.code(), "too_little_history");
        }
    }

    let sentences = &rig.read(&route).await["sentences"];
    assert_eq!(sentences[0], "Its uptime is 50.16 % (up in 151 of 301 rounds on 13 days).");
    assert_eq!(rig.read(&route).await["failures_7d"], 84);
    assert_eq!(
        sentences[1],
        "Its chance of going down is 50 % within an hour, 98 % within 6 hours and over 99 % within 24 hours."
    );
    for sort in ["-down_1h_percent", "-down_24h_percent", "-failures_7d", "uptime_month_percent"] {
        let nodes = &rig.read(&format!("/v1/nodes?sort={sort}")).await["nodes"];
        assert_eq!([&nodes[0]["name"], &nodes[3]["name"]], ["follower-2", "super-1"], "{sort}");
    }
    let metrics = rig.get("/metrics").await.text;
    assert!(metrics.contains("pingward_forecast_members_at_risk{within=\"6h\"} 1\n"), "{metrics}");
    assert!(metrics.contains("pingward_uptime_median_ratio{period=\"day\"} 1.0\n"), "{metrics}");

    assert_eq!(rig.get("/v1/forecast/fit").await.code(), "no_token");
    let fit = rig.operate("GET", "/v1/forecast/fit", &json!({})).await.json();
    assert_eq!(fit["current"]["horizons"][0]["top_caught_percent"], 100.0, "{fit}");
    assert_eq!(rig.get(&format!("/v1/nodes/{}/forecast", key(200).id())).await.code(), "unknown_node");
}
