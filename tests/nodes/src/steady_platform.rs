//! A machine whose uptime follows tokio's clock.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use kernel::NodeId;
use net::call::CallError;
use net::dial::{DialError, Dialer, LocalEndpoint};
use net::platform::{self, Platform};
use tokio::time::Instant;
use wire::Io;

/// This machine, except that it never sleeps. A follower would otherwise reconnect after a pause of the test.
#[derive(Debug)]
pub(crate) struct SteadyPlatform {
    system: Arc<dyn Platform>,
    booted: Instant,
}

impl SteadyPlatform {
    pub fn new() -> Self {
        Self { system: platform::system(), booted: Instant::now() }
    }
}

impl Platform for SteadyPlatform {
    fn time_ms(&self) -> u64 {
        self.system.time_ms()
    }

    fn since_boot(&self) -> Duration {
        self.booted.elapsed()
    }

    fn random_seed(&self) -> io::Result<u64> {
        self.system.random_seed()
    }

    fn free_port(&self) -> io::Result<u16> {
        self.system.free_port()
    }

    fn dial_for_stream<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        from: LocalEndpoint,
        within: Duration,
    ) -> BoxFuture<'a, Result<(Box<dyn Io>, NodeId), DialError>> {
        self.system.dial_for_stream(dialer, to, from, within)
    }

    fn request_directory<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        cluster: &'a str,
    ) -> BoxFuture<'a, Result<(Vec<u8>, NodeId), CallError>> {
        self.system.request_directory(dialer, to, cluster)
    }
}
