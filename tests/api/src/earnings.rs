//! Earnings by day and month. A follower that is up gets 10 points in a round.

use api::payload::{ClaimPayload, KeyReplacementPayload, OwnerPayload, PayoutAddressPayload};
use api::text::format_utc;
use kernel::rules::members::list::key_of;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::{Command, FeatureLevel, Leave, Operation};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::old_history::OldHistory;
use super::rig::{Rig, RigOptions, id, key};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Too small for the rounds of three days.
const HISTORY_BYTES: u64 = 9_000;

/// The times of a round 20 minutes after each hour of three later days in UTC, and the dates of those days.
fn hourly_rounds(now_ms: u64) -> (Vec<u64>, [String; 3]) {
    let midnight = now_ms.next_multiple_of(DAY_MS) + DAY_MS;
    let times_ms = (0..72).map(|hour| midnight + hour * HOUR_MS + 20 * 60_000).collect();
    (times_ms, [0, 1, 2].map(|day| format_utc(midnight + day * DAY_MS)[..10].to_owned()))
}

/// Two followers with [`hourly_rounds`]. Returns the dates of those days.
pub async fn three_days() -> (Rig, [String; 3]) {
    let options = RigOptions { history_bytes: HISTORY_BYTES, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(2).await;
    let (times_ms, dates) = hourly_rounds(rig.group.now_ms());
    for now_ms in times_ms {
        rig.settle_at(&[], now_ms).await;
    }
    assert!(rig.read("/v1/rounds").await["since"]["round"].as_u64() > Some(50), "the rounds of two days are deleted");
    (rig, dates)
}

/// The points and the status of each period.
fn periods(answer: &Value) -> Vec<String> {
    let describe = |period: &Value| format!("{} {}", period["total"]["points"], period["status"].as_str().unwrap());
    answer["periods"].as_array().unwrap().iter().map(describe).collect()
}

#[tokio::test]
async fn days_are_exact_in_every_zone_after_their_rounds_are_deleted() {
    let (rig, [first, second, last]) = three_days().await;
    let path = |zone: &str| format!("/v1/earnings?keys=follower-1&tz={zone}&from={first}&to={last}");
    assert_eq!(periods(&rig.read(&path("UTC")).await), ["240 exact", "240 exact", "240 open"]);
    // These days begin at 18:30 and at 18:15 in UTC, on both sides of a round.
    assert_eq!(periods(&rig.read(&path("Asia/Kolkata")).await), ["190 exact", "240 exact", "240 exact"]);
    let answer = rig.read(&path("asia/kathmandu")).await;
    assert_eq!(periods(&answer), ["180 exact", "240 exact", "240 exact"]);
    assert_eq!(json!([answer["tz"], answer["status"], answer["notes"]]), json!(["Asia/Kathmandu", "exact", []]));
    assert_eq!(answer["periods"][1]["period"], second);
    assert_eq!(rig.read(&path("%2B05:45")).await["periods"], answer["periods"]);

    let months = rig.read(&format!("/v1/earnings?keys={},follower-1,{}&by=month&to={last}", id(2), &id(1)[..8])).await;
    let nodes = months["nodes"].as_array().unwrap().iter().map(|node| json!([node["name"], node["total"]["points"]]));
    assert_eq!(nodes.collect::<Value>(), json!([["follower-1", 720], ["follower-2", 720]]));
    assert_eq!(months["total"]["rewards"], 1_440);
    assert_eq!(rig.read(&format!("/v1/earnings?all=true&by=month&to={last}")).await, months);
    assert!(periods(&months).len() <= 2, "months before the first round are left out");
}

#[tokio::test]
async fn local_days_of_an_earlier_release_are_approximate() {
    let options = RigOptions { history_bytes: HISTORY_BYTES, level: FeatureLevel::FOUR, ..RigOptions::default() };
    let mut history = OldHistory::with_options(options).with_followers(2);
    let (times_ms, [first, second, _]) = hourly_rounds(history.now_ms());
    for now_ms in times_ms {
        history.settle_with(&[], now_ms, |_, _| {});
    }

    let rig = history.upgrade().await;
    let path = |zone: &str| format!("/v1/earnings?keys=follower-1&tz={zone}&from={first}&to={second}");
    assert_eq!(periods(&rig.read(&path("UTC")).await), ["240 exact", "240 exact"]);
    let answer = rig.read(&path("Asia/Kolkata")).await;
    assert_eq!(periods(&answer), ["240 approximate", "240 approximate"]);
    assert_eq!(answer["status"], "approximate");
    assert!(answer["notes"][0].as_str().unwrap().starts_with(&format!("The sums of {first} and {second} are approx")));
    let file = rig.get(&format!("{}&format=csv", path("Asia/Kolkata"))).await;
    let note = answer["notes"][0].as_str().unwrap();
    assert!(file.text.contains(&format!(",240,approximate,{note}\n")), "{}", file.text);
    assert_eq!(file.headers["pingward-note"], note);
}

#[tokio::test]
async fn penalties_and_compensations_count_and_claims_do_not_also_under_a_new_key() {
    let mut rig = Rig::new().await.with_followers(3).await;
    for _ in 0..3 {
        rig.settle(&[]).await;
    }
    for node in [1, 2] {
        rig.send::<OwnerPayload>(&[node, 50], json!({ "sequence": 1, "node": id(node), "owner": id(50) })).await.ok();
    }
    let lines = json!({ "reason": "outage", "lines": [{ "node": id(1), "points": 7, "round": 1 }] });
    rig.operate("POST", "/v1/compensations", &lines).await.ok();
    let claim = |sequence: u64, amount: u64| json!({ "sequence": sequence, "node": id(1), "amount": amount });
    rig.send::<ClaimPayload>(&[50], claim(1, 5)).await.ok();
    assert!(!rig.send::<ClaimPayload>(&[50], claim(2, 60)).await.status.is_success());
    let penalties = rig.read(&format!("/v1/accounts/{}", id(1))).await["penalties"].as_i64().unwrap();
    assert!(penalties > 0);
    let total = |rewards: i64| {
        let points = rewards + 7 - penalties;
        json!({ "rewards": rewards, "deductions": 0, "penalties": -penalties, "compensations": 7, "points": points })
    };
    let old_key = format!("/v1/earnings?keys={}", id(1));
    assert_eq!(rig.read(&old_key).await["total"], total(30));

    rig.send::<KeyReplacementPayload>(&[50, 9], json!({ "sequence": 9, "node": id(1), "new_key": id(9) })).await.ok();
    rig.settle(&[]).await;
    let answer = rig.read(&format!("{old_key},{}", id(9))).await;
    assert_eq!(
        json!([answer["nodes"][0]["node"], answer["nodes"][1], answer["total"]]),
        json!([id(9), null, total(40)])
    );
    assert_eq!(answer["nodes"][0]["earned"], 42 - penalties);
    let owned = rig.read(&format!("/v1/earnings?owner={}", id(50))).await;
    assert_eq!(owned["total"], total(80));
    assert_eq!(owned["notes"], json!([]));
}

/// The owner 50 gets followers 1 and 2.
async fn two_owned_nodes(mut rig: Rig) -> Rig {
    rig.settle(&[]).await;
    for node in [1, 2] {
        rig.send::<OwnerPayload>(&[node, 50], json!({ "sequence": 1, "node": id(node), "owner": id(50) })).await.ok();
    }
    rig
}

#[tokio::test]
async fn sums_and_payouts_stay_with_their_owner_after_a_new_owner_and_a_new_key() {
    let mut rig = two_owned_nodes(Rig::new().await.with_followers(2).await).await;
    for node in [1, 2] {
        rig.send::<PayoutAddressPayload>(&[50], json!({ "sequence": 2, "node": id(node), "address": "DE02" }))
            .await
            .ok();
    }
    rig.operate("POST", "/v1/payouts", &json!({ "name": "Jan", "after": "none", "rate": "0.25", "decimals": 2 }))
        .await
        .ok();
    rig.send::<OwnerPayload>(&[50, 51], json!({ "sequence": 3, "node": id(1), "owner": id(51) })).await.ok();
    rig.send::<KeyReplacementPayload>(&[51, 9], json!({ "sequence": 4, "node": id(1), "new_key": id(9) })).await.ok();
    rig.settle_at(&[], rig.group.now_ms() + 60_000).await;
    let read = async |query: String| {
        let answer = rig.read(&format!("/v1/earnings?{query}&from=2020-01&to=2099-01&by=month")).await;
        let rows =
            |list: &str, row: fn(&Value) -> Value| answer[list].as_array().unwrap().iter().map(row).collect::<Value>();
        json!([
            rows("nodes", |node| json!([node["total"]["points"], node["earned"], node["former"]])),
            rows("payouts", |paid| json!([paid["points"], paid["amount"], paid["address"], paid["returned"]])),
        ])
    };
    let (seller, buyer) = (format!("owner={}", id(50)), format!("owner={}", id(51)));
    assert_eq!(read(seller.clone()).await, json!([[[10, null, true], [20, 10, false]], [[20, "5", "DE02", false]]]));
    assert_eq!(read(buyer).await, json!([[[10, 10, false]], []]));
    assert_eq!(read(format!("keys={}", id(9))).await, json!([[[20, 10, false]], [[10, "2.5", "DE02", false]]]));
    let account = format!("/v1/accounts/{}", id(2));
    assert_eq!(json!([rig.read(&account).await["claimed"], rig.read(&account).await["paid_out"]]), json!([10, 10]));

    rig.operate("POST", "/v1/payouts/Jan/returns", &json!({ "reason": "closed account" })).await.ok();
    assert_eq!(read(seller).await, json!([[[10, null, true], [20, 20, false]], [[20, "5", "DE02", true]]]));
    assert_eq!(rig.read(&account).await["paid_out"], 0);
}

#[tokio::test]
async fn a_removed_node_stays_with_its_owner_and_earlier_data_has_a_note() {
    let upgraded = OldHistory::at_level(FeatureLevel::FIVE).with_followers(2).upgrade().await;
    let mut rig = two_owned_nodes(upgraded).await;
    let path = format!("/v1/earnings?owner={}&from=2020-01&to=2099-01&by=month", id(50));
    rig.propose(Command::Leave(Leave { node: key(1).id(), now_ms: rig.group.now_ms() })).await;
    // The member stays until its signed request has expired.
    for hour in 1..=6 {
        rig.settle_at(&[], rig.group.now_ms() + hour * HOUR_MS).await;
    }
    let before = rig.read(&path).await;
    rig.decide(Operation::RemoveMember(key(1).id())).await;
    let after = rig.read(&path).await;
    assert_eq!(json!([after["nodes"][0]["name"], after["nodes"][0]["former"]]), json!(["follower-1", true]));
    assert_eq!([&after["total"], &after["notes"]], [&before["total"], &before["notes"]]);
    assert!(after["notes"][0].as_str().unwrap().contains("no record of owners before 2"), "{after}");
}

#[tokio::test]
async fn a_listed_member_has_earnings_from_its_claim_on() {
    let mut rig = Rig::new().await;
    let rows = ["http://a.org", "http://b.org"].map(|url| InputRow { url: url.into(), ..InputRow::default() });
    for part in rig.group.read(|state| state.plan_sync("mirrors", prepare(&rows)).unwrap().parts()) {
        rig.decide(Operation::ChangeList(part.into())).await;
    }
    for round in 0..5 {
        if round == 3 {
            rig.decide(Operation::VerifyOwner { node: key_of("mirrors", "a.org"), owner: key(50).id() }).await;
        }
        rig.settle_at(&[], rig.group.now_ms()).await;
    }
    for (name, points) in [("a.org", 20), ("b.org", 0)] {
        let answer = rig.read(&format!("/v1/earnings?keys={name}")).await;
        assert_eq!(json!([answer["nodes"][0]["name"], answer["total"]["points"]]), json!([name, points]));
    }
}

#[tokio::test]
async fn earnings_are_exported_as_csv() {
    let (rig, [first, second, _]) = three_days().await;
    let file = rig.get(&format!("/v1/earnings?keys=follower-2,follower-1&from={first}&to={second}&format=csv")).await;
    let name = format!("attachment; filename=\"earnings-2-nodes-{first}-to-{second}.csv\"");
    assert_eq!(file.headers["content-disposition"], name);
    let line = |day: &str, node: u8| format!("{day},{},follower-{node},240,0,0,0,240,exact,\n", id(node));
    let header = "period,node,name,rewards,deductions,penalties,compensations,points,status,notes\n".into();
    assert_eq!(file.text, [header, line(&first, 1), line(&first, 2), line(&second, 1), line(&second, 2)].concat());
    let one = rig.get(&format!("/v1/earnings?keys=follower-2&from={first}&to={first}&format=csv")).await;
    assert_eq!(one.headers["content-disposition"], format!("attachment; filename=\"earnings-follower-2-{first}.csv\""));
}

#[tokio::test]
async fn a_file_has_more_sums_than_json_and_comes_in_parts() {
    const LISTED: usize = 248;
    const DAYS: u64 = 900;
    let (rig, [first, _, last]) = three_days().await;
    let rows: Vec<_> =
        (0..LISTED).map(|n| InputRow { url: format!("http://m{n}.org"), ..InputRow::default() }).collect();
    for part in rig.group.read(|state| state.plan_sync("mirrors", prepare(&rows)).unwrap().parts()) {
        rig.decide(Operation::ChangeList(part.into())).await;
    }

    let last_ms =
        rig.read(&format!("/v1/earnings?keys=follower-1&from={last}&to={last}")).await["periods"][0]["from_ms"].take();
    let from = format_utc(last_ms.as_u64().unwrap() - (DAYS - 1) * DAY_MS);
    let path = format!("/v1/earnings?all=true&from={}&to={last}", &from[..10]);
    assert_eq!(rig.get(&path).await.json()["fits_csv"], true);

    let file = rig.get(&format!("{path}&format=csv")).await.text;
    assert_eq!(file.lines().count(), 1 + (LISTED + 2) * DAYS as usize);
    assert!(file.lines().skip(1).map(|line| &line[..10]).is_sorted());
    assert!(file.contains(&format!("\n{first},{},follower-1,240,0,0,0,240,exact,\n", id(1))));
    assert!(file.contains(&format!("\n{last},{},follower-2,240,0,0,0,240,open,\n", id(2))));
}

#[tokio::test]
async fn invalid_queries_for_earnings_say_what_is_wrong() {
    let rig = Rig::new().await.with_followers(1).await;
    for (query, code, detail) in [
        ("by=day".to_owned(), "bad_query", "either `keys` or `owner`"),
        (format!("keys=follower-1&owner={}", id(50)), "bad_query", "either `keys` or `owner`"),
        ("keys=follower-1&all=true".into(), "bad_query", "`all=true`"),
        ("keys=,".into(), "bad_query", "1 to 1000 nodes"),
        (format!("keys={}", "x,".repeat(1_001)), "bad_query", "1 to 1000 nodes"),
        ("owner=follower-1".into(), "bad_query", "owner: "),
        ("keys=follower-1&by=week".into(), "bad_query", "month"),
        ("keys=follower-1&tz=Berlin".into(), "bad_query", "not a time zone"),
        ("keys=follower-1&from=2000-01".into(), "bad_query", "more than 1100 days"),
        ("keys=follower-1,nobody".into(), "unknown_node", "`nobody`"),
        (format!("keys={}", id(50)), "unknown_node", "is not a follower"),
    ] {
        let answer = rig.get(&format!("/v1/earnings?{query}")).await;
        assert!(answer.code() == code && answer.text.contains(detail), "{query}: {}", answer.text);
    }
    let nothing = rig.read(&format!("/v1/earnings?owner={}", id(50))).await;
    assert!(nothing["nodes"] == json!([]) && nothing["notes"][0].as_str().unwrap().contains("owns no node"));
}
