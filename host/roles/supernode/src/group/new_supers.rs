//! Learns what has happened to the group while this super was away: new supers, and restores.
//!
//! A super accepts entries only from a leader that its log or its config names. A leader that joined later is in
//! neither, and only that leader could bring the log up to date. So a super without a leader asks every super that it
//! knows for the current ones. An empty super knows only those of its config.
//!
//! A super that has restored a backup no longer answers its old group. If the others are a majority, they would go on as
//! a second cluster. So each super also asks the members that do not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use config::{PeerAddress, parse_address};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kernel::supers::restore::lineage::Lineage;
use kernel::{NodeId, State};
use net::joining::client::{Description, SetupClient};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use raft::Roster as _;
use tokio::time::{sleep, timeout};

use super::{Group, SuperConnector};

/// Time between two checks. It is longer than a usual election.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Lets the current supers connect to this one, and excludes it if a restore has replaced its cluster. Never returns.
pub async fn learn_new_supers(group: Group, connector: SuperConnector, key: NodeKey) {
    let mut learned = connector.learned();
    learned.mark_changed();
    loop {
        if group.read(State::is_created) {
            sleep(CHECK_INTERVAL).await;
        } else {
            // The operator may add an empty super at once, so it asks as soon as it knows a key.
            let _has_new_key = timeout(CHECK_INTERVAL, learned.changed()).await;
        }
        ask_supers(&group, &connector, &key).await;
    }
}

async fn ask_supers(group: &Group, connector: &SuperConnector, key: &NodeKey) {
    let members = group.members().unwrap_or_default();
    // A lag is known only from recent heartbeats. The known leader proves nothing: it may be a former one that
    // still answers this super's vote requests.
    let has_leader = members.iter().any(|member| member.lag.is_some());
    let voters = || members.iter().filter(|member| member.voter);

    let asked_voters = voters().filter(|member| !has_leader || member.reachable == Some(false));
    let mut asked: BTreeSet<(NodeId, String)> =
        asked_voters.map(|member| (member.key, member.address.clone())).collect();
    if !has_leader {
        asked.extend(connector.supers());
    }
    asked.retain(|(node, _)| *node != key.id());

    // An address that does not answer must not delay the answers of the others.
    let mut answers: FuturesUnordered<_> = asked.into_iter().map(|(node, at)| describe(key, node, at)).collect();
    while let Some(answer) = answers.next().await {
        let Some((node, Description { cluster: Some(cluster), ancestors, restored_ms, supers, .. })) = answer else {
            continue;
        };
        let own = group.read(|state| state.is_created().then(|| state.lineage()));
        let theirs = Lineage { cluster, ancestors, restored_ms };

        // The config may still name a removed super, whose restore must not stop the group.
        let is_voter = voters().any(|member| member.key == node);
        if is_voter && own.as_ref().is_some_and(|own| own.is_replaced_by(&theirs)) {
            group.exclude_as_replaced(node, theirs.cluster);
        } else if !has_leader && own.is_none_or(|own| own.cluster == theirs.cluster) {
            add_supers(group, connector, &supers);
        }
    }
}

fn add_supers(group: &Group, connector: &SuperConnector, supers: &[PeerAddress]) {
    for address in supers {
        let Some(node) = address.key else { continue };
        let is_new = !connector.admits(&node) && !group.has_member(&node);
        connector.add_address(node, address);
        if is_new {
            tracing::info!(%address, "learned of another super of the group");
        }
    }
}

/// `None` if the super does not answer.
async fn describe(key: &NodeKey, node: NodeId, address: String) -> Option<(NodeId, Description)> {
    let to = PeerAddress { key: Some(node), ..parse_address(&address).ok()? };
    let description =
        SetupClient::connect(key, &KnownPeers::in_memory(), &to, 0).await.ok()?.describe(None).await.ok()?;
    Some((node, description))
}
