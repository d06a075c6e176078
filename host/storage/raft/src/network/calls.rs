//! Calls between replicas besides openraft's own.
//!
//! It matters whether a request was sent: an unsent one may be retried, but one without an answer may have been carried
//! out. So these connections are opened before they are used, and a broken one is not reopened during a call.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use parking_lot::Mutex;
use store::Replica;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::transport::Channel;
use wire::message::Malformed;
use wire::pb::raft_client::RaftClient;
use wire::pb::{self, Route};
use wire::raft::ChangeRequest;

use super::{CHANNELS, Connecting, Lane, client, endpoint, tonic_connector};
use crate::dial::Dialer;
use crate::fence;
use crate::messages::calls::{self as convert, ChangeResult, LeaderAnswer};
use crate::offer::{AcceptedOffer, ReplicaOffer};
use crate::propose::ProposeResult;
use crate::types::RaftPlace;

/// Time for a removed replica to confirm the notification.
const REMOVED_WITHIN: Duration = Duration::from_secs(5);
/// Time for the answer to an offer: the other side writes one row.
const OFFER_WITHIN: Duration = Duration::from_secs(10);

/// Why a call has no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// Nothing was sent.
    #[error("{address} cannot be reached: {source}")]
    NotSent {
        /// The replica's address.
        address: String,
        /// The cause.
        source: tonic::transport::Error,
    },
    /// The other side refused, and has done nothing.
    #[error("{address} refuses: {why}")]
    Refused {
        /// The replica's address.
        address: String,
        /// Its reason.
        why: String,
    },
    /// The request was sent, but no valid answer came.
    #[error("{address} did not answer: {why}")]
    Lost {
        /// The replica's address.
        address: String,
        /// The cause.
        why: String,
    },
}

/// The client for these calls. Clones share the connections.
#[derive(Clone, Debug)]
pub(crate) struct Calls {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    dialer: Dialer,
    runtime: Handle,
    channels: Mutex<Channels>,
}

/// The open connections, each with the address that was listed when it was opened. If the listed address changes, a new
/// connection is opened.
type Channels = BTreeMap<ChannelKey, (String, Channel)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ChannelKey {
    replica: u64,
    node: NodeId,
    only_listed_address: bool,
}

impl ChannelKey {
    fn of(route: Route, to: &Replica) -> Self {
        Self { replica: fence::receiver(route), node: to.key, only_listed_address: false }
    }
}

impl Calls {
    pub(crate) fn new(dialer: Dialer, runtime: Handle) -> Self {
        Self { inner: Arc::new(Inner { dialer, runtime, channels: Mutex::default() }) }
    }

    /// The dialer, which knows the addresses of the replicas.
    pub(crate) fn dialer(&self) -> &Dialer {
        &self.inner.dialer
    }

    /// Opens the connection to a replica, unless it is open.
    pub(crate) async fn connect(&self, route: Route, to: &Replica) -> Result<(), CallError> {
        self.channel(ChannelKey::of(route, to), to).await.map(drop)
    }

    /// Lets the next call to a replica open a new connection.
    pub(crate) fn disconnect(&self, route: Route, to: &Replica) {
        self.inner.channels.lock().remove(&ChannelKey::of(route, to));
    }

    /// Forwards commands to the leader.
    pub(crate) async fn forward(
        &self,
        route: Route,
        to: &Replica,
        commands: Vec<Vec<u8>>,
        deadline: Instant,
    ) -> Result<LeaderAnswer<Vec<ProposeResult>>, CallError> {
        let count = commands.len();
        let message = pb::ForwardRequest { route: Some(route), commands };
        let key = ChannelKey::of(route, to);

        let answer = self.call(key, to, deadline, |mut client| async move { client.forward(message).await }).await?;
        check_answer(to, convert::read_forward_answer(answer, count))
    }

    /// Asks the leader for the last entry that a read must see.
    pub(crate) async fn read_index(
        &self,
        route: Route,
        to: &Replica,
        deadline: Instant,
    ) -> Result<LeaderAnswer<Option<RaftPlace>>, CallError> {
        let message = pb::ReadIndexRequest { route: Some(route) };
        let key = ChannelKey::of(route, to);

        let answer = self.call(key, to, deadline, |mut client| async move { client.read_index(message).await }).await?;
        check_answer(to, convert::read_index_answer(answer))
    }

    /// Reads a replica's clock, ms since 1970.
    pub(crate) async fn read_clock(&self, route: Route, to: &Replica, deadline: Instant) -> Result<u64, CallError> {
        let message = pb::ReadClockRequest { route: Some(route) };
        let key = ChannelKey::of(route, to);

        let answer = self.call(key, to, deadline, |mut client| async move { client.read_clock(message).await }).await?;
        Ok(answer.clock_ms)
    }

    /// Forwards a membership change to the leader.
    pub(crate) async fn change(
        &self,
        route: Route,
        to: &Replica,
        change: ChangeRequest,
        deadline: Instant,
    ) -> Result<LeaderAnswer<ChangeResult>, CallError> {
        let message = convert::write_change(route, change);
        let key = ChannelKey::of(route, to);

        let answer = self.call(key, to, deadline, |mut client| async move { client.change(message).await }).await?;
        check_answer(to, convert::read_change_answer(answer))
    }

    /// Notifies a replica that the entry `at` removed it.
    pub(crate) async fn notify_removed(
        &self,
        route: Route,
        to: &Replica,
        at: u64,
        reason: String,
    ) -> Result<(), CallError> {
        let message = pb::RemovedRequest { route: Some(route), at, reason };
        let key = ChannelKey::of(route, to);
        let deadline = Instant::now() + REMOVED_WITHIN;

        self.call(key, to, deadline, |mut client| async move { client.removed(message).await }).await?;
        Ok(())
    }

    /// Offers a replica id to an empty super. The inner `Err` is its reason to decline.
    pub(crate) async fn offer(
        &self,
        to: &Replica,
        offer: &ReplicaOffer,
    ) -> Result<Result<AcceptedOffer, String>, CallError> {
        let message = convert::write_offer(offer);
        let key = ChannelKey { replica: offer.replica, node: to.key, only_listed_address: true };
        let deadline = Instant::now() + OFFER_WITHIN;

        let answer = self.call(key, to, deadline, |mut client| async move { client.invite(message).await }).await?;
        check_answer(to, convert::read_offer_answer(answer))
    }

    async fn call<T, F>(
        &self,
        key: ChannelKey,
        to: &Replica,
        deadline: Instant,
        call: impl FnOnce(RaftClient<Channel>) -> F,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let channel = self.channel(key, to).await?;
        match timeout_at(deadline, call(client(channel))).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.handle_failure(key, to, Some(status))),
            Err(_) => Err(self.handle_failure(key, to, None)),
        }
    }

    /// Drops the connection of a failed call if it is broken. `status` is `None` if the call timed out.
    fn handle_failure(&self, key: ChannelKey, to: &Replica, status: Option<Status>) -> CallError {
        let address = to.address.clone();
        // A status without a source comes from the other side's own code, which refuses before it does anything.
        if let Some(status) = status.as_ref().filter(|status| status.source().is_none()) {
            return CallError::Refused { address, why: status.message().to_owned() };
        }

        self.inner.channels.lock().remove(&key);
        match status {
            Some(status) if was_not_sent(&status) => {
                CallError::Refused { address, why: "it closed the connection".into() }
            }
            Some(status) => CallError::Lost { address, why: status.to_string() },
            None => CallError::Lost { address, why: "timed out".into() },
        }
    }

    async fn channel(&self, key: ChannelKey, to: &Replica) -> Result<Channel, CallError> {
        if let Some(channel) = self.known_channel(key, to) {
            return Ok(channel);
        }

        let dial = self.dial_once(key, to);
        let endpoint = endpoint();
        let mut connecting = pin!(endpoint.connect_with_connector(tonic_connector(dial)));

        // Later callers share the connection, so its socket and its tasks must belong to the group's runtime.
        let connected = poll_fn(|context| {
            let _entered = self.inner.runtime.enter();
            connecting.as_mut().poll(context)
        });
        let channel = connected.await.map_err(|source| CallError::NotSent { address: to.address.clone(), source })?;

        let mut channels = self.inner.channels.lock();
        if channels.len() >= CHANNELS {
            channels.clear();
        }
        channels.insert(key, (to.address.clone(), channel.clone()));
        Ok(channel)
    }

    /// The open connection to a replica; `None` if there is none, or if the listed address has changed.
    fn known_channel(&self, key: ChannelKey, to: &Replica) -> Option<Channel> {
        let channels = self.inner.channels.lock();
        let (address, channel) = channels.get(&key)?;
        (*address == to.address).then(|| channel.clone())
    }

    /// A function that dials the replica at its first call. Later calls fail, which [`was_not_sent`] detects.
    fn dial_once(&self, key: ChannelKey, to: &Replica) -> Box<dyn FnMut() -> Connecting + Send> {
        let dialer = self.inner.dialer.clone();
        let replica = to.clone();
        let mut first: Option<Connecting> = Some(Box::pin(async move {
            match key.only_listed_address {
                true => dialer.dial_exact(&replica, Lane::Calls).await,
                false => dialer.dial(&replica, Lane::Calls).await,
            }
        }));

        Box::new(move || first.take().unwrap_or_else(not_connected))
    }
}

fn not_connected() -> Connecting {
    Box::pin(async { Err(io::ErrorKind::NotConnected.into()) })
}

fn check_answer<T>(to: &Replica, answer: Result<T, Malformed>) -> Result<T, CallError> {
    answer.map_err(|error| CallError::Lost { address: to.address.clone(), why: error.to_string() })
}

/// Whether the connection broke before the call was sent. The channel then asks its connector for a new connection, and
/// the connector fails with `NotConnected`.
fn was_not_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return error.kind() == io::ErrorKind::NotConnected;
        }
        source = error.source();
    }
    false
}
