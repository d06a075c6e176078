//! `pingward earnings` asks for many nodes in several requests.

use api::json::to_json;
use api::payload::PayoutAddressPayload;
use api::text::format_utc;
use commands::client::ApiClient;
use commands::points::earnings::batches;
use serde_json::json;

use crate::command_client::with_client;
use crate::rig::{Rig, id};

const FOLLOWERS: u8 = 150;
/// The longest request line that nginx accepts by default.
const PROXY_BYTES: usize = 8 << 10;

/// The first and the last follower have the same payout address.
async fn rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(FOLLOWERS).await;
    rig.settle(&[]).await;
    for (n, address) in [(1, "shared"), (2, "single"), (FOLLOWERS, "shared")] {
        rig.send::<PayoutAddressPayload>(&[n], json!({ "sequence": 1, "address": address })).await.ok();
    }
    rig
}

async fn close_payout(rig: &Rig) {
    rig.operate("POST", "/v1/payouts", &json!({ "name": "first", "after": "none", "rate": "0.33", "decimals": 2 }))
        .await
        .ok();
}

/// Names the current month, so that the period does not depend on the time of a request.
fn query(rig: &Rig) -> String {
    let now = format_utc(rig.group.now_ms());
    format!("&by=month&from={month}&to={month}", month = &now[..7])
}

#[tokio::test]
async fn a_thousand_names_give_the_answer_of_one_request() {
    let rig = rig().await;
    close_payout(&rig).await;
    let query = query(&rig);

    // Each follower is named several times, so some requests have both new nodes and known ones.
    let keys = (1..=FOLLOWERS).map(id).cycle().take(999);
    let names: Vec<String> = keys.chain(["follower-1".into()]).collect();
    let proxy = async |target: String| {
        assert!(target.len() < PROXY_BYTES, "{} bytes", target.len());
        rig.get(&target).await
    };
    let client = async |api: ApiClient| batches::read(&api, &batches::selections(&names), &query).await;
    let sum = with_client(proxy, client).await.unwrap();

    let all = format!("/v1/earnings?all=true{query}");
    assert_eq!(sum.nodes.len(), usize::from(FOLLOWERS));
    assert!(sum.payouts.iter().any(|payment| payment.nodes > 1 && payment.amount.is_some()), "{:?}", sum.payouts);
    assert_eq!(to_json(&sum), rig.read(&all).await);
    assert_eq!(batches::csv_file(&sum).unwrap(), rig.get(&format!("{all}&format=csv")).await.text.as_bytes());
}

#[tokio::test]
async fn a_payout_between_two_requests_is_not_shown_in_part() {
    let rig = rig().await;
    let names: Vec<String> = (1..=FOLLOWERS).map(id).collect();
    let query = query(&rig);

    let mut requests = 0;
    let answer = async |target: String| {
        requests += 1;
        if requests == 2 {
            close_payout(&rig).await;
        }
        rig.get(&target).await
    };

    let client = async |api: ApiClient| batches::read(&api, &batches::selections(&names), &query).await;
    let failure = with_client(answer, client).await.unwrap_err();
    assert_eq!(failure.message, "a payout changed while the earnings were read");
}
