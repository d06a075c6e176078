//! Sends messages to other supers: announcements of new rounds, partial reports, and bulletins.
//!
//! Messages are lost with their connections, so each about a round is repeated until it is answered or the round is over. Receivers
//! ignore duplicates.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kernel::NodeId;
use kernel::model::rounds::{OpenRound, SignedPartialReport};
use parking_lot::Mutex;
use raft::{Connector, Lane};
use store::Replica;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;
use wire::pb::super_client::SuperClient;
use wire::rounds;

use crate::bulletins::Bulletins;
use crate::group::Group;

/// Maximum number of cached connections: one for each super that may exist during a membership change.
const CHANNELS: usize = raft::REPLICAS;
/// After a failed attempt, the next one waits for this fraction of the timeout.
const RETRY_DIVISOR: u32 = 8;
/// Time between two exchanges of bulletins with one super, and the limit of each.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);
const SHARE_TIMEOUT: Duration = Duration::from_secs(5);

/// The other supers of a group. Clones share their connections.
#[derive(Clone)]
pub struct Peers {
    group: Group,
    connector: Arc<dyn Connector>,
    channels: Arc<Mutex<BTreeMap<NodeId, (String, Channel)>>>,
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

impl Peers {
    /// Opens no connection yet. The first message to a super connects to it.
    pub fn new(group: Group, connector: Arc<dyn Connector>) -> Self {
        Self { group, connector, channels: Arc::default() }
    }

    /// The keys of all voters except `own_key`.
    pub fn others(&self, own_key: NodeId) -> Vec<NodeId> {
        let members = self.group.members().unwrap_or_default();
        let mut keys: Vec<_> =
            members.iter().filter(|member| member.voter && member.key != own_key).map(|member| member.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Announces a round until the super answers or the round is over. `within` is the timeout of each attempt, long
    /// enough that a slow connection causes no duplicates.
    pub async fn announce_round(self, to: NodeId, open: OpenRound, within: Duration) {
        let send = || {
            let client = self.client(to);
            async move { client?.open(rounds::write_open_round(open)).await.map(|_| true) }
        };
        self.retry_until_over(open, within, send).await;
    }

    /// Sends a report to the leader of its round, until the leader accepts it or the round is over.
    pub async fn report(self, to: NodeId, open: OpenRound, signed: SignedPartialReport, within: Duration) {
        let send = || {
            let client = self.client(to);
            let report = rounds::write_partial_report(&signed);
            async move { client?.report(report).await.map(|answer| answer.into_inner().taken) }
        };
        self.retry_until_over(open, within, send).await;
    }

    /// Exchanges bulletins with all other members. One that does not answer delays no other. Never returns.
    pub async fn share_bulletins(self, own_key: NodeId, bulletins: Bulletins) {
        let mut ticks = interval(SHARE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut exchanges = FuturesUnordered::new();
        let mut busy = BTreeSet::from([own_key]);

        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    // A super that waits to be added knows no members.
                    for member in self.group.members().into_iter().flatten().filter(|member| busy.insert(member.key)) {
                        exchanges.push(self.share_with(member.key, &bulletins));
                    }
                }
                Some(done) = exchanges.next() => {
                    busy.remove(&done);
                }
            }
        }
    }

    /// Returns `to`. The status names each super whose bulletin is missing, so a failure needs no warning.
    async fn share_with(&self, to: NodeId, bulletins: &Bulletins) -> NodeId {
        let exchange = async {
            let answer = self.client(to)?.share(bulletins.write()).await?;
            bulletins.receive(answer.into_inner()).map_err(|error| Status::invalid_argument(error.to_string()))
        };
        if let Ok(Err(error)) = timeout(SHARE_TIMEOUT, exchange).await {
            tracing::trace!(%to, %error, "no bulletins from a super");
        }
        to
    }

    async fn retry_until_over<F>(&self, open: OpenRound, within: Duration, send: impl Fn() -> F)
    where
        F: Future<Output = Result<bool, Status>>,
    {
        let sending = async {
            loop {
                match timeout(within, send()).await {
                    Ok(Ok(true)) => return,
                    Ok(Ok(false)) => {}
                    Ok(Err(error)) => tracing::debug!(round = open.round.0, %error, "cannot send to a super; retrying"),
                    Err(_) => tracing::debug!(round = open.round.0, "a super does not answer; retrying"),
                }
                sleep(within / RETRY_DIVISOR).await;
            }
        };

        tokio::select! {
            () = sending => {}
            () = self.wait_until_over(open) => {}
        }
    }

    /// Waits until a round is settled, or its term is over.
    async fn wait_until_over(&self, open: OpenRound) {
        let mut applied = self.group.applied();
        let mut leadership = self.group.leadership();
        let settled = applied.wait_for(|now| now.settled >= open.round);
        let new_term = leadership.wait_for(|now| now.term > open.term);
        // Both waits fail if the group has ended. The round is then over too.
        tokio::select! {
            _ = settled => {}
            _ = new_term => {}
        }
    }

    fn client(&self, to: NodeId) -> Result<SuperClient<Channel>, Status> {
        let members = self.group.members().map_err(|error| Status::unavailable(error.to_string()))?;
        // If a key has two replicas, the newer one is running.
        let member = members.into_iter().rfind(|member| member.key == to);
        let member = member.ok_or_else(|| Status::not_found("the receiver is not a super of this group"))?;

        let mut channels = self.channels.lock();
        let channel = match channels.get(&to) {
            Some((address, channel)) if *address == member.address => channel.clone(),
            Some(_) | None => {
                if channels.len() >= CHANNELS {
                    channels.clear();
                }
                let name = String::new();
                let address = member.address.clone();
                let replica = Replica { key: to, address, name };
                let channel = raft::connect(Arc::clone(&self.connector), &replica, Lane::Rounds);
                channels.insert(to, (member.address, channel.clone()));
                channel
            }
        };

        Ok(SuperClient::new(channel)
            .max_decoding_message_size(rounds::MESSAGE_BYTES)
            .max_encoding_message_size(rounds::MESSAGE_BYTES))
    }
}
