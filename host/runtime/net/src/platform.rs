//! What a follower needs from its machine: clocks, random numbers and connections. The simulation replaces it, and so
//! runs the real follower on tokio's paused clock.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::NodeId;
use wire::pb::intake_client::IntakeClient;
use wire::{Io, pb, records};

use crate::call::{CallError, answer_within};
use crate::cluster_time::system_time_ms;
use crate::dial::{self, DialError, Dialer, LocalEndpoint};
use crate::pace::Window;

/// A request for the directory fails if nothing arrives for this time.
pub const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a whole directory that arrives slowly.
const SLOW_DIRECTORY_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection, and the key of its peer.
type Dialled = (Box<dyn Io>, NodeId);

/// The clocks, the random numbers and the network of a machine. Timers use [`tokio::time`] directly.
pub trait Platform: Debug + Send + Sync {
    /// The wall clock, ms since 1970. It can jump in both directions.
    fn time_ms(&self) -> u64;

    /// Time since the machine started, including sleep.
    fn since_boot(&self) -> Duration;

    /// A seed for random waits.
    fn random_seed(&self) -> io::Result<u64>;

    /// See [`dial::free_port`].
    fn free_port(&self) -> io::Result<u16>;

    /// See [`dial::dial_for_stream`].
    fn dial_for_stream<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        from: LocalEndpoint,
        within: Duration,
    ) -> BoxFuture<'a, Result<Dialled, DialError>>;

    /// Asks a node for the signed directory of a cluster. Returns it unchecked, with the key of that node.
    fn request_directory<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        cluster: &'a str,
    ) -> BoxFuture<'a, Result<(Vec<u8>, NodeId), CallError>>;
}

/// The machine on which this process runs.
pub fn system() -> Arc<dyn Platform> {
    Arc::new(System)
}

#[derive(Debug)]
struct System;

impl Platform for System {
    fn time_ms(&self) -> u64 {
        system_time_ms()
    }

    fn since_boot(&self) -> Duration {
        #[cfg(target_os = "linux")]
        let clock = rustix::time::ClockId::Boottime;
        // On macOS, this clock counts sleep.
        #[cfg(not(target_os = "linux"))]
        let clock = rustix::time::ClockId::Monotonic;

        rustix::time::clock_gettime(clock).try_into().unwrap_or_default()
    }

    fn random_seed(&self) -> io::Result<u64> {
        getrandom::u64().map_err(io::Error::other)
    }

    fn free_port(&self) -> io::Result<u16> {
        dial::free_port()
    }

    fn dial_for_stream<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        from: LocalEndpoint,
        within: Duration,
    ) -> BoxFuture<'a, Result<Dialled, DialError>> {
        Box::pin(dial::dial_for_stream(&dialer.key, &dialer.known, &dialer.network_faults, to, from, within))
    }

    fn request_directory<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        cluster: &'a str,
    ) -> BoxFuture<'a, Result<(Vec<u8>, NodeId), CallError>> {
        Box::pin(async move {
            let (channel, key, download) = dialer.dial_paced(to, Window::SMALLEST).await?;
            let mut client = IntakeClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES);
            let call = client.directory(pb::DirectoryRequest { cluster: cluster.to_owned(), about: None });
            let answer =
                download.unpaced().receive(DIRECTORY_TIMEOUT, answer_within(SLOW_DIRECTORY_TIMEOUT, call)).await;
            Ok((answer.map_err(|_| CallError::Timeout)??.into_inner().envelope, key))
        })
    }
}
