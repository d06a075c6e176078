//! Learns what has happened to the group while this super was away: new supers, and restores.
//!
//! A super accepts entries only from a leader that its log or its config names. A leader that joined later is in
//! neither, and only that leader could bring the log up to date. So a super without a leader asks the members that it
//! knows for the current supers.
//!
//! A super that has restored a backup no longer answers its old group. If the others are a majority, they would go on as
//! a second cluster. So each super also asks the members that do not answer.

use std::time::Duration;

use config::{PeerAddress, parse_address};
use futures_util::future::join_all;
use kernel::State;
use kernel::supers::restore::lineage::Lineage;
use net::joining::client::{Description, SetupClient};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use raft::{Member, Roster as _};
use tokio::time::sleep;

use super::{Group, SuperConnector};

/// Time between two checks. It is longer than a usual election.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Lets the current supers connect to this one, and excludes it if a restore has replaced its cluster. Never returns.
pub async fn learn_new_supers(group: Group, connector: SuperConnector, key: NodeKey) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let members = group.members().unwrap_or_default();
        // A lag is known only from recent heartbeats. The known leader proves nothing: it may be a former one that
        // still answers this super's vote requests.
        let has_leader = members.iter().any(|member| member.lag.is_some());
        let others = members.iter().filter(|member| member.voter && member.key != key.id());
        let asked: Vec<&Member> = others.filter(|member| !has_leader || member.reachable == Some(false)).collect();

        let answers = join_all(asked.iter().map(|member| describe(&key, member))).await;
        for (member, answer) in asked.into_iter().zip(answers) {
            let Some(Description { cluster: Some(cluster), ancestors, restored_ms, supers, .. }) = answer else {
                continue;
            };
            let own = group.read(State::lineage);
            let theirs = Lineage { cluster, ancestors, restored_ms };
            if own.is_replaced_by(&theirs) {
                group.exclude_as_replaced(member.key, theirs.cluster);
            } else if own.cluster == theirs.cluster && !has_leader {
                add_supers(&group, &connector, &supers);
            }
        }
    }
}

fn add_supers(group: &Group, connector: &SuperConnector, supers: &[PeerAddress]) {
    for address in supers {
        let Some(node) = address.key else { continue };
        let is_new = !connector.admits(&node) && !group.has_member(&node);
        connector.add_address(node, address);
        if is_new {
            tracing::info!(%address, "learned of a super that joined while this one was down");
        }
    }
}

/// `None` if the member does not answer.
async fn describe(key: &NodeKey, member: &Member) -> Option<Description> {
    let to = PeerAddress { key: Some(member.key), ..parse_address(&member.address).ok()? };
    SetupClient::connect(key, &KnownPeers::in_memory(), &to, 0).await.ok()?.describe(None).await.ok()
}
