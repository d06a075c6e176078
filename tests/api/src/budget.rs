//! What a follower's status says about its budget for records.

use axum::body::Body;
use axum::http::Request;
use config::{RecordsConfig, Role};
use follower::FollowerPart;
use records::RecordsPart;
use records::budget::BudgetSource;
use rest::metrics::Metrics;
use tokio::sync::watch;

use super::rig::{ask, no_records, node};

#[tokio::test]
async fn the_status_says_why_the_budget_is_unknown() {
    let folder = tempfile::tempdir().unwrap();
    let config = RecordsConfig { keep: true, keep_bytes: 1 << 20, ..RecordsConfig::default() };
    let records = RecordsPart { budget: BudgetSource::of_follower(&config, Some(folder.path())), ..no_records() };
    let part = FollowerPart { view: watch::channel(Default::default()).1, records, metrics: Default::default() };
    let router = node(Role::Follower, Metrics::new(), part);
    let request = || Request::get("/v1/status").body(Body::empty()).unwrap();

    let status = ask(&router, request()).await.ok();
    assert!(status["records_budget_bytes"].is_u64() && status["records_budget_failure"].is_null(), "{status}");

    folder.close().unwrap();
    let status = ask(&router, request()).await.ok();
    assert!(status["records_budget_failure"].as_str().unwrap().contains("No such file"), "{status}");
}
