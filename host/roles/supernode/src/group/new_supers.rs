//! Learns what has happened to the group while this super was away: new supers, restores, and its own removal.
//!
//! A super accepts entries only from a leader that its log or its config names. A leader that joined later is in
//! neither, and only that leader could bring the log up to date. So a super without a leader asks the voters for the
//! current supers. If it knows none that answers, as when it is empty, it asks the supers of its config.
//!
//! A super that has restored a backup no longer answers its old group. If the others are a majority, they would go on as
//! a second cluster. So each super also asks the members that do not answer.
//!
//! The group refuses the calls of a removed super, so one that was down at its removal learns of it only here.

use std::time::Duration;

use config::{PeerAddress, parse_address};
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt as _};
use kernel::restore::lineage::Lineage;
use kernel::{NodeId, State};
use net::joining::client::{Description, SetupClient};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use raft::Roster as _;
use tokio::time::sleep;

use super::{Group, SuperConnector};

/// Time between two checks. It is longer than a usual election.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Lets the current supers connect to this one, and excludes it if a restore has replaced its cluster. Never returns.
pub async fn learn_new_supers(group: Group, connector: SuperConnector, key: NodeKey) {
    let mut learned = connector.learned();
    loop {
        if group.read(State::is_created) {
            sleep(CHECK_INTERVAL).await;
            ask_supers(&group, &connector, &key).await;
            continue;
        }

        // The operator may add an empty super at once, so it asks again as soon as it knows a further key.
        tokio::select! {
            _ = learned.changed() => {}
            () = ask_supers(&group, &connector, &key).then(|()| sleep(CHECK_INTERVAL)) => {}
        }
    }
}

async fn ask_supers(group: &Group, connector: &SuperConnector, key: &NodeKey) {
    let members = group.members().unwrap_or_default();
    // A lag is known only from recent heartbeats. The known leader proves nothing: it may be a former one that
    // still answers this super's vote requests.
    let has_leader = members.iter().any(|member| member.lag.is_some());
    let voters = members.iter().filter(|member| member.voter && (!has_leader || member.reachable == Some(false)));
    let own = || group.read(|state| state.is_created().then(|| state.lineage()));

    let mut has_answer = false;
    let mut answers = describe_all(key, voters.map(|member| (member.key, member.address.clone())).collect());
    while let Some((node, theirs, description)) = answers.next().await {
        if own().is_some_and(|own| own.is_replaced_by(&theirs)) {
            group.exclude_as_replaced(node, theirs.cluster);
        } else if !has_leader && own().is_none_or(|own| own.cluster == theirs.cluster) {
            has_answer = true;
            group.exclude_if_removed(description.replicas_at, &description.replicas);
            add_supers(group, connector, &description.supers);
        }
    }
    if has_leader || has_answer {
        return;
    }

    // The config may still name a removed super. So its word counts only if no voter answers, and excludes nobody.
    let mut answers = describe_all(key, connector.supers());
    while let Some((_, theirs, description)) = answers.next().await {
        if own().is_none_or(|own| own.cluster == theirs.cluster) {
            add_supers(group, connector, &description.supers);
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

/// The key of a super, its cluster, and all that it says about itself.
type Answer = (NodeId, Lineage, Description);

/// Asks all other supers at once, so that an address that does not answer delays no other.
fn describe_all(key: &NodeKey, supers: Vec<(NodeId, String)>) -> impl Stream<Item = Answer> + Unpin {
    let others = supers.into_iter().filter(|(node, _)| *node != key.id());
    let asked: FuturesUnordered<_> = others.map(|(node, address)| describe(key, node, address)).collect();
    asked.filter_map(std::future::ready)
}

/// `None` if the super does not answer, or has no cluster.
async fn describe(key: &NodeKey, node: NodeId, address: String) -> Option<Answer> {
    let to = PeerAddress { key: Some(node), ..parse_address(&address).ok()? };
    let description =
        SetupClient::connect(key, &KnownPeers::in_memory(), &to, 0).await.ok()?.describe(None).await.ok()?;
    let Description { cluster, ancestors, restored_ms, .. } = description.clone();
    Some((node, Lineage { cluster: cluster?, ancestors, restored_ms }, description))
}
