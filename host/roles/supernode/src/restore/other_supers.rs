//! Finds the supers that a stopped one knows, and asks whether their group works.

use std::collections::BTreeSet;
use std::time::Duration;

use config::{Config, PeerAddress, parse_address};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kernel::{ClusterId, NodeId, State, Super};
use net::dial::host_port;
use net::joining::client::SetupClient;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use tokio::time::{Instant, sleep};

/// The most addresses that are asked. Each answer can name further ones.
const MAX_ASKED: usize = 256;
/// Two of the longest election timeouts, in heartbeats.
const ELECTION_HEARTBEATS: u32 = 24;
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// `None` for an address that nobody can dial, such as one with port 0.
pub(super) fn pinned(key: NodeId, address: &str) -> Option<PeerAddress> {
    Some(PeerAddress { key: Some(key), ..parse_address(address).ok()? })
}

pub(super) fn of_state(state: &State) -> Vec<PeerAddress> {
    state.group.seats.iter().filter_map(|row| pinned(row.holder.node, &row.holder.address)).collect()
}

pub(super) enum GroupState {
    /// The super at this address has a leader.
    Works {
        address: String,
        cluster: ClusterId,
    },
    Down(Survey),
}

/// The supers of a group in which none has a leader. Those that did not answer may be cut off.
pub(super) struct Survey {
    asked: Vec<PeerAddress>,
    answered: Vec<NodeId>,
}

impl Survey {
    /// The other supers that did not answer, by name. One that the restored state does not know has only its address.
    pub(super) fn silent(&self, own: NodeId, known: &[Super]) -> Vec<String> {
        let named = known.iter().map(|other| (other.node, other.display_name()));
        let asked = self.asked.iter().filter_map(|to| Some((to.key?, host_port(to))));

        let mut seen: BTreeSet<NodeId> = self.answered.iter().copied().chain([own]).collect();
        named.chain(asked).filter(|(node, _)| seen.insert(*node)).map(|(_, name)| name).collect()
    }
}

enum Answer {
    Works {
        address: String,
        cluster: ClusterId,
    },
    /// The super has no leader, but those that it names may have one.
    NoLeader(NodeId, Vec<PeerAddress>),
}

/// Asks these supers, and those that they name. `backup` is the cluster that is to be restored.
pub(super) async fn ask_all(
    config: &Config,
    key: &NodeKey,
    backup: &ClusterId,
    mut supers: Vec<PeerAddress>,
) -> GroupState {
    let election_end = Instant::now() + Duration::from_millis(config.heartbeat_ms) * ELECTION_HEARTBEATS;
    let mut asked = Vec::new();
    let mut answered = Vec::new();
    let mut answers = FuturesUnordered::new();
    loop {
        for to in supers.drain(..) {
            if asked.len() < MAX_ASKED && !asked.contains(&to) {
                asked.push(to.clone());
                answers.push(ask(key, to, backup, election_end));
            }
        }

        let Some(answer) = answers.next().await else { return GroupState::Down(Survey { asked, answered }) };
        match answer {
            Some(Answer::Works { address, cluster }) => return GroupState::Works { address, cluster },
            Some(Answer::NoLeader(node, named)) => {
                answered.push(node);
                supers = named;
            }
            None => {}
        }
    }
}

/// `None` if no super of the cluster answers there, which is the usual case before a restore.
async fn ask(key: &NodeKey, to: PeerAddress, backup: &ClusterId, election_end: Instant) -> Option<Answer> {
    // A replacement may have the address with a new key. An impostor could only make the operator add `--force`.
    let any_key = PeerAddress { key: None, ..to.clone() };
    let mut client = SetupClient::connect(key, &KnownPeers::in_memory(), &any_key, 0).await.ok()?;
    let description = client.describe(None).await.ok()?;

    let cluster = description.cluster.filter(|cluster| cluster.id == backup.id)?;
    let is_expected = to.key.is_none_or(|key| key == client.key);
    let continues_backup = cluster == *backup || description.ancestors.contains(&backup.genesis);
    if !is_expected && !continues_backup {
        return None;
    }

    while !client.has_leader().await {
        if Instant::now() >= election_end {
            return Some(Answer::NoLeader(client.key, description.supers));
        }
        sleep(RETRY_DELAY).await;
    }
    Some(Answer::Works { address: host_port(&to), cluster })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_super_is_named_even_if_it_is_newer_than_the_backup() {
        let key = |number| NodeId([number; 32]);
        let asked = (1..=4).map(|number| pinned(key(number), &format!("s{number}.example:7001")).unwrap()).collect();
        let survey = Survey { asked, answered: vec![key(3)] };

        let known = Super { node: key(2), name: "super-2".into(), address: "s2.example:7001".into() };
        assert_eq!(survey.silent(key(1), &[known]), ["super-2", "s4.example:7001"]);
    }
}
