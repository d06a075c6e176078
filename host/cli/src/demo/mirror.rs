//! The service of the demo's members: a mirror on loopback, whose file `lastsync` has the time of its last update.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::extract::State;
use http::{StatusCode, Uri};
use net::cluster_time::system_time_ms;
use net::listen::http::serve_http;
use net::listen::http_gate::HttpGate;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Age of a broken mirror, seconds.
const STALE_SECONDS: u64 = 3 * 86_400;

/// A web server with one descriptor while it is idle. Dropping this value stops it.
pub struct Mirror {
    port: u16,
    is_broken: Arc<AtomicBool>,
    _stop: DropGuard,
}

impl Mirror {
    /// Listens on `preferred_port` if that is free, and otherwise on any port. All mirrors share the limits of `gate`.
    pub async fn start(preferred_port: Option<u16>, gate: Arc<HttpGate>) -> io::Result<Self> {
        let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, preferred_port.unwrap_or(0))).await {
            Ok(listener) => listener,
            Err(_) => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?,
        };

        let port = listener.local_addr()?.port();
        let is_broken = Arc::default();
        let stop = CancellationToken::new();
        let router = Router::new().fallback(respond).with_state(Arc::clone(&is_broken));
        tokio::spawn(serve_http(listener, gate, router.clone(), router, stop.clone()));
        Ok(Self { port, is_broken, _stop: stop.drop_guard() })
    }

    pub const fn port(&self) -> u16 {
        self.port
    }

    pub fn is_broken(&self) -> bool {
        self.is_broken.load(Ordering::Relaxed)
    }

    /// Returns whether the mirror was broken before.
    pub fn set_broken(&self, is_broken: bool) -> bool {
        self.is_broken.swap(is_broken, Ordering::Relaxed)
    }
}

/// All other paths answer too, so that `break` also shows the effect of a user's own check.
async fn respond(State(is_broken): State<Arc<AtomicBool>>, uri: Uri) -> (StatusCode, String) {
    let now = system_time_ms() / 1_000;
    match (uri.path().ends_with("/lastsync"), is_broken.load(Ordering::Relaxed)) {
        (true, false) => (StatusCode::OK, format!("{now}\n")),
        (true, true) => (StatusCode::OK, format!("{}\n", now.saturating_sub(STALE_SECONDS))),
        (false, false) => (StatusCode::OK, "ok\n".into()),
        (false, true) => (StatusCode::SERVICE_UNAVAILABLE, "broken\n".into()),
    }
}
