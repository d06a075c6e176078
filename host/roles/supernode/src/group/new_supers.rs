//! Learns of supers that joined the group while this one was down.
//!
//! A super accepts entries only from a leader that its log or its config names. A leader that joined later is in
//! neither, and only that leader could bring the log up to date. So a super without a leader asks the members that it
//! knows for the current supers.

use std::time::Duration;

use config::{PeerAddress, parse_address};
use futures_util::future::join_all;
use net::joining::client::SetupClient;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use raft::{Member, Roster as _};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Group, SuperConnector};

/// Time between two checks. It is longer than a usual election.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Lets the current supers connect to this one, whenever it receives no heartbeats. Never returns.
pub async fn learn_new_supers(group: Group, connector: SuperConnector, key: NodeKey, learned: watch::Sender<()>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let members = group.members().unwrap_or_default();
        // A lag is known only from recent heartbeats. The known leader proves nothing: it may be a former one that
        // still answers this super's vote requests.
        if members.iter().any(|member| member.lag.is_some()) {
            continue;
        }
        let others = members.iter().filter(|member| member.voter && member.key != key.id());
        let asking: Vec<_> = others.map(|member| ask_for_supers(&group, &key, member)).collect();
        for address in join_all(asking).await.into_iter().flatten().flatten() {
            if let Some(node) = address.key {
                let is_new = !connector.admits(&node) && !group.has_member(&node);
                connector.add_address(node, &address);
                if is_new {
                    tracing::info!(%address, "learned of a super that joined while this one was down");
                    learned.send_replace(());
                }
            }
        }
    }
}

/// The supers that a member knows; `None` if it does not answer, or belongs to another cluster.
async fn ask_for_supers(group: &Group, key: &NodeKey, member: &Member) -> Option<Vec<PeerAddress>> {
    let to = PeerAddress { key: Some(member.key), ..parse_address(&member.address).ok()? };
    let mut client = SetupClient::connect(key, &KnownPeers::in_memory(), &to, 0).await.ok()?;
    let description = client.describe(None).await.ok()?;
    let cluster = description.cluster?;
    group.read(|state| state.meta.cluster == cluster).then_some(description.supers)
}
