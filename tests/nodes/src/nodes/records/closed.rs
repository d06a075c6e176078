//! Tests who gets the records of a closed network.

use kernel::{FeatureLevel, SettingChange};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_members_get_the_records_of_a_closed_network() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let member = cluster.follower(1).await;
    let expelled = cluster.follower(2).await;
    until(cluster.supers()[0], "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(())).await;

    let close = SettingChange { key: "cluster.admission".into(), value: "invited".into() };
    wait_until_stored(&expelled, submit(&member, "open").await.0).await;
    operate(&cluster, Operation::ChangeSettings(vec![close])).await;
    // The validator refreshes its directory when it notices that the network is closed.
    let mut directory = part(validators[0].node()).directory;
    while !directory.borrow_and_update().as_ref().is_some_and(|directory| directory.closed) {
        wait_until_stored(&expelled, submit(&member, "closed").await.0).await;
    }

    operate(&cluster, Operation::Expel(expelled.context().node)).await;
    let (digest, _) = submit(&member, "after").await;
    wait_until_stored(&member, digest).await;

    let sync = wait_for_value(part(&expelled).sync).await;
    let refused = async {
        while !sync.is_refused() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(HANG, refused).await.unwrap();
    assert!(sync.stores().find(&digest).unwrap().is_none());

    let refusal = sync.fetch(digest, Duration::ZERO).await.unwrap_err().to_string();
    assert!(refusal.starts_with("the network is closed"), "{refusal}");
    let status = http::get(&expelled, "/v1/status").await;
    assert!(status["records_refusal"].as_str().unwrap().starts_with("the network is closed"), "{status}");
    stop_all(cluster, validators, vec![member, expelled]).await;
}
