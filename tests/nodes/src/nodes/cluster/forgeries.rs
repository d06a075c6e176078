//! Tests a group in which one super proposes transfers that the wallet's owner has not signed.

use http_body_util::BodyExt as _;
use kernel::base::envelope::TRANSFER_TYPE;
use kernel::{FeatureLevel, Rejection, Transfer};

use super::super::statements::{Auditing, backup, next_statement, start_cluster, start_validator};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_super_that_invents_transfers_moves_no_points_and_is_named() {
    let (cluster, mut nodes) = start_cluster(3).await;
    nodes.push(start_validator(&cluster, 1, 0).await);
    let (leads, leader) = cluster.leading().await;
    until(&leader, |state| state.settings.level == FeatureLevel::NEWEST).await;

    let owner = follower_key(0);
    let planted = &cluster.supers[(leads + 1) % 3];
    let honest = &cluster.supers[leads];
    let thief = planted.key.id();
    let planted_group = group(planted.node());
    let claim = signed(&leader, CLAIM_TYPE, json!({ "sequence": 1, "amount": 5 }), &[&owner]);
    propose(&leader, claim).await.unwrap();

    let transfer = |amount: u64, signer: &NodeKey| {
        let payload = json!({ "sequence": 1, "to": thief.to_string(), "amount": amount });
        let Command::Transfer(transfer) = signed(&leader, TRANSFER_TYPE, payload, &[signer]) else { unreachable!() };
        Transfer { from: owner.id(), amount: 5, via: Some(honest.key.id()), ..transfer }
    };
    let without_proof = Transfer { proof: None, ..transfer(5, &owner) };
    for forged in [without_proof, transfer(5, &planted.key), transfer(1, &owner)] {
        assert_eq!(propose(&planted_group, Command::Transfer(forged)).await, Err(Rejection::Forged));
    }

    // A proposal with an unknown outcome was repeated, so the log can have more than three.
    repeat(async || planted_group.linearizable().await).await.unwrap();
    let count: u64 = planted_group.read(|state| state.open_forgeries().map(|forgery| forgery.count).sum());
    assert!(count >= 3, "{count}");

    for node in cluster.supers().into_iter().filter(|node| node.context().node != thief) {
        let group = group(node);
        until(&group, |state| state.open_forgeries().any(|forgery| forgery.count == count)).await;
        group.read(|state| {
            assert_eq!((state.ledger.wallets[&owner.id()].balance.0, state.ledger.wallets.get(&thief)), (5, None));
        });

        // Alerts are evaluated at intervals, so the first one may count fewer requests.
        let start = format!("the super {} has proposed {count} requests without", planted.config.name);
        let alert = alerts::wait_for_alert(node, |alert| alert.summary.starts_with(&start)).await;
        assert!(alert.code == "forged_command" && alert.hint.contains(&format!("remove {thief}")), "{alert:?}");

        let metrics = http::open(node, "/metrics").await.into_body().collect().await.unwrap().to_bytes();
        let series =
            |of: &Super| format!("pingward_forged_commands{{node=\"{}\",name=\"{}\"}}", of.key.id(), of.config.name);
        for line in [format!("{} {count}", series(planted)), format!("{} 0", series(honest))] {
            assert!(String::from_utf8_lossy(&metrics).contains(&line), "{line}");
        }
    }

    // The validator and the audit verify the proofs from the history, and arrive at the same balances.
    next_statement(honest.node()).await;
    assert_eq!(http::get(honest.node(), &format!("/v1/statements/{}", owner.id())).await["wallet"], 5);
    let audit = Auditing::new().backup(&backup(honest.node())).unwrap();
    assert_eq!(audit.difference, None);
    assert_eq!((audit.totals.signed_requests, audit.totals.forgeries, audit.totals.claims), (1, count, 0));
    end(nodes).await;
    cluster.stop().await;
}
