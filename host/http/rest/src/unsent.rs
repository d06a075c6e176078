//! Limits the memory of responses that clients have not read yet.
//!
//! A response can have many megabytes, and a slow client keeps it in memory long after its request has stopped counting
//! as one in progress. Each address has a share of the limit, so that one client cannot block all others.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use api::problem::{Code, Problem};
use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{ConnectInfo, Request};
use axum::response::Response;
use net::listen::network;
use parking_lot::{Mutex, MutexGuard};

/// A response up to this size does not count. The limit of connections is enough for those.
pub const SMALL_BYTES: usize = 64 << 10;
/// While all clients have this many unsent bytes, none gets a large response.
pub const TOTAL_BYTES: usize = 128 << 20;
/// While one address has this many unsent bytes, it gets no large response.
pub const CLIENT_BYTES: usize = 32 << 20;

/// The network of a client; `None` on the admin socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client(Option<IpAddr>);

impl Client {
    /// The client that sent a request.
    pub fn of(request: &Request) -> Self {
        Self(request.extensions().get::<ConnectInfo<SocketAddr>>().map(|ConnectInfo(address)| network(address.ip())))
    }
}

/// The unsent bytes of each client of one listener. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct UnsentResponses(Arc<Mutex<BTreeMap<Client, usize>>>);

impl UnsentResponses {
    /// Counts a response until its bytes are sent or its connection is closed. Streams do not count: they have limits
    /// of their own. A response may exceed a limit that was not reached before, so that none is too large to be sent.
    ///
    /// # Errors
    /// `busy` if the response is large and a limit is reached.
    pub async fn admit(&self, client: Client, response: Response) -> Result<Response, Problem> {
        if response.body().size_hint().exact().is_none_or(|bytes| bytes <= SMALL_BYTES as u64) {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let bytes = axum::body::to_bytes(body, usize::MAX).await.map_err(|_| Problem::of(Code::Internal))?;

        let mut clients = self.lock();
        if clients.get(&client).is_some_and(|unsent| *unsent >= CLIENT_BYTES) {
            let detail = format!("this address has not yet read {} MiB of earlier responses", CLIENT_BYTES >> 20);
            return Err(Problem::new(Code::Busy, detail).hint("read those responses or close their connections"));
        }
        if clients.values().sum::<usize>() >= TOTAL_BYTES {
            let detail = format!("clients have not yet read {} MiB of earlier responses", TOTAL_BYTES >> 20);
            return Err(Problem::new(Code::Busy, detail));
        }

        *clients.entry(client).or_default() += bytes.len();
        // The server drops a body as soon as it has taken the bytes, so the bytes themselves must end the count.
        let counted = CountedBytes { bytes, client, responses: self.clone() };
        Ok(Response::from_parts(head, Body::from(Bytes::from_owner(counted))))
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Client, usize>> {
        self.0.lock()
    }
}

/// Bytes that count as unsent until they are dropped.
struct CountedBytes {
    bytes: Bytes,
    client: Client,
    responses: UnsentResponses,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for CountedBytes {
    fn drop(&mut self) {
        let mut clients = self.responses.lock();
        match clients.remove(&self.client).unwrap_or(0).saturating_sub(self.bytes.len()) {
            0 => {}
            unsent => drop(clients.insert(self.client, unsent)),
        }
    }
}
