//! Calls between replicas besides openraft's own.
//!
//! It matters whether a request was sent: an unsent one may be retried, but one without an answer may have been carried
//! out. So these connections are opened before they are used, and a broken one is not reopened during a call.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use kernel::base::id::NodeId;
use store::Replica;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Status;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use wire::message::Malformed;
use wire::pb::raft_client::RaftClient;
use wire::pb::{self, Route};
use wire::raft::ChangeRequest;

use super::{CHANNELS, CONNECT_WITHIN, KEEP_ALIVE, KEEP_ALIVE_ANSWER, Lane, WINDOW_BYTES, client};
use crate::dial::Dialer;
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
    channels: Mutex<Channels>,
}

/// The open connections by replica id, key, and whether only the listed address may be used. Each is stored with the
/// address that was listed when it was opened: if the listed address changes, a new connection is opened.
type Channels = BTreeMap<(u64, NodeId, bool), (String, Channel)>;

impl Calls {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { inner: Arc::new(Inner { dialer, channels: Mutex::default() }) }
    }

    /// The dialer, which knows the addresses of the replicas.
    pub(crate) fn dialer(&self) -> &Dialer {
        &self.inner.dialer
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
        let call = |mut client: RaftClient<Channel>| async move { client.forward(message).await };
        let answer = self.call((route.to, false), to, deadline, call).await?;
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
        let call = |mut client: RaftClient<Channel>| async move { client.read_index(message).await };
        let answer = self.call((route.to, false), to, deadline, call).await?;
        check_answer(to, convert::read_index_answer(answer))
    }

    /// Reads a replica's clock, ms since 1970; `None` if its release does not report it.
    pub(crate) async fn read_clock(
        &self,
        route: Route,
        to: &Replica,
        deadline: Instant,
    ) -> Result<Option<u64>, CallError> {
        let message = pb::ReadClockRequest { route: Some(route) };
        let call = |mut client: RaftClient<Channel>| async move {
            match client.read_clock(message).await {
                Err(status) if status.code() == tonic::Code::Unimplemented => Ok(tonic::Response::new(None)),
                answer => answer.map(|answer| answer.map(|answer| Some(answer.clock_ms))),
            }
        };
        self.call((route.to, false), to, deadline, call).await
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
        let call = |mut client: RaftClient<Channel>| async move { client.change(message).await };
        let answer = self.call((route.to, false), to, deadline, call).await?;
        check_answer(to, convert::read_change_answer(answer))
    }

    /// Notifies a replica that the entry `at` removed it. Releases before feature level 1 reject the call.
    pub(crate) async fn notify_removed(
        &self,
        route: Route,
        to: &Replica,
        at: u64,
        reason: String,
    ) -> Result<(), CallError> {
        let message = pb::RemovedRequest { route: Some(route), at, reason };
        let call = |mut client: RaftClient<Channel>| async move { client.removed(message).await };
        self.call((route.to, false), to, Instant::now() + REMOVED_WITHIN, call).await.map(|_| ())
    }

    /// Offers a replica id to an empty super. The inner `Err` is its reason to decline.
    pub(crate) async fn offer(
        &self,
        to: &Replica,
        offer: &ReplicaOffer,
    ) -> Result<Result<AcceptedOffer, String>, CallError> {
        let message = convert::write_offer(offer);
        let call = |mut client: RaftClient<Channel>| async move { client.invite(message).await };
        let answer = self.call((offer.replica, true), to, Instant::now() + OFFER_WITHIN, call).await?;
        check_answer(to, convert::read_offer_answer(answer))
    }

    async fn call<T, F>(
        &self,
        (id, exact): (u64, bool),
        to: &Replica,
        deadline: Instant,
        call: impl FnOnce(RaftClient<Channel>) -> F,
    ) -> Result<T, CallError>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let channel = self.channel((id, exact), to).await?;
        let address = to.address.clone();
        // The status of a failed call; `None` if it timed out.
        let failure = match timeout_at(deadline, call(client(channel))).await {
            Ok(Ok(answer)) => return Ok(answer.into_inner()),
            // This status comes from the other side's own code, which refuses before it does anything.
            Ok(Err(status)) if status.source().is_none() => {
                return Err(CallError::Refused { address, why: status.message().to_owned() });
            }
            Ok(Err(status)) => Some(status),
            Err(_) => None,
        };
        self.inner.channels.lock().unwrap_or_else(PoisonError::into_inner).remove(&(id, to.key, exact));
        match failure {
            Some(status) if was_not_sent(&status) => {
                Err(CallError::Refused { address, why: "it closed the connection".into() })
            }
            Some(status) => Err(CallError::Lost { address, why: status.to_string() }),
            None => Err(CallError::Lost { address, why: "timed out".into() }),
        }
    }

    async fn channel(&self, (id, exact): (u64, bool), to: &Replica) -> Result<Channel, CallError> {
        let known = |channels: &Channels| {
            channels
                .get(&(id, to.key, exact))
                .filter(|(address, _)| address == &to.address)
                .map(|(_, channel)| channel.clone())
        };
        if let Some(channel) = known(&self.inner.channels.lock().unwrap_or_else(PoisonError::into_inner)) {
            return Ok(channel);
        }
        let (dialer, replica) = (self.inner.dialer.clone(), to.clone());
        let mut connecting = Some(async move {
            match exact {
                true => dialer.dial_exact(&replica, Lane::Calls).await,
                false => dialer.dial(&replica, Lane::Calls).await,
            }
        });
        let connector = service_fn(move |_: Uri| {
            let connecting = connecting.take();
            async move {
                let connecting = connecting.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected))?;
                let connected = timeout(CONNECT_WITHIN, connecting).await;
                connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map(TokioIo::new)
            }
        });
        let channel = Endpoint::from_static("http://pingward.node")
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE_ANSWER)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .connect_with_connector(connector)
            .await
            .map_err(|source| CallError::NotSent { address: to.address.clone(), source })?;
        let mut channels = self.inner.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if channels.len() >= CHANNELS {
            channels.clear();
        }
        channels.insert((id, to.key, exact), (to.address.clone(), channel.clone()));
        Ok(channel)
    }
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
