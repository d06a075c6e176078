//! Carries one exchange of a check over HTTP/1.1, HTTPS, TCP, TLS or UDP. Start at [`Prober::exchange`].
//!
//! Invariants: the filter tests the very address that is dialled. A service cannot make an exchange exceed its time limit,
//! or read without end. Once a name is resolved, an error is unknown only if this machine caused it.
//!
//! Not here: which endpoint is checked and when, and the judgement of a reply. `kernel::checks` has those rules.
#![forbid(unsafe_code)]

mod errors;
mod http1;
mod resolver;
mod stream;
mod tls;
mod udp;

#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use kernel::checks::exchange::{Reply, Request, Seed, Transport};
use kernel::checks::filter::Filter;
use kernel::checks::result::{CheckOutcome, HostReason, Verdict};
use kernel::checks::secret::Secret;
use kernel::checks::service::{Endpoint, Host};
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls_native_certs::CertificateResult;
use tokio::time::{Instant, timeout_at};
use wire::stagger;

pub use crate::resolver::{Found, Resolver};
use crate::tls::Authorities;

/// Most addresses of a name that one exchange tries.
const MAX_ADDRESSES: usize = 4;

/// The result of one exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The reply for the component to judge, or the host's own verdict.
    pub reply: Result<Reply, Verdict>,
    /// Time from connecting to the end of the reply or the error, µs; 0 if nothing was dialled.
    pub duration_us: u32,
    /// The address that answered, or else the one to which the verdict applies; `None` if nothing was dialled.
    pub address: Option<SocketAddr>,
}

/// Carries exchanges. Clones share the certificate authorities, the secret, and the limit on lookups of names.
#[derive(Clone, Debug, Default)]
pub struct Prober {
    authorities: Authorities,
    resolver: Resolver,
    /// What `User-Agent` says about the network; empty if there is none.
    network: Arc<Mutex<String>>,
    secret: Arc<Mutex<Option<Arc<Secret>>>>,
}

impl Prober {
    /// A prober without certificate authorities, whose exchanges over TLS are void.
    pub fn new() -> Self {
        Self::default()
    }

    /// The first exchange over TLS calls `read`. Later ones call it again every hour, and after an untrusted certificate.
    pub fn with_authorities(read: fn() -> CertificateResult) -> Self {
        Self { authorities: Authorities::new(read), ..Self::default() }
    }

    /// Lets requests over HTTP name the network that checks, and where the owner of a server learns more about it.
    pub fn set_network(&self, id: &str, url: Option<&str>) {
        *self.network.lock() = url.map_or_else(|| format!(" (network {id})"), |url| format!(" (network {id}; +{url})"));
    }

    /// Sets the secret that later exchanges insert into requests, and hide in their replies.
    pub fn set_secret(&self, secret: Option<Secret>) {
        *self.secret.lock() = secret.map(Arc::new);
    }

    /// Whether an exchange with this request would be void for lack of a secret.
    pub fn lacks_secret_for(&self, request: &Request) -> bool {
        self.secret_for(request).is_err()
    }

    fn secret_for(&self, request: &Request) -> Result<Option<Arc<Secret>>, HostReason> {
        request.needs_secret().then(|| self.secret.lock().clone().ok_or(HostReason::NoSecret)).transpose()
    }

    /// Makes the next exchange over TLS read the authorities again.
    pub fn reload_authorities(&self) {
        self.authorities.reload();
    }

    /// Sends a request that `kernel::checks::exchange::prepare` has accepted, and reads the reply. `transport` is that of
    /// the check, which the endpoint's scheme adapts. `timeout` covers everything, including the lookup of a name. `filter`
    /// may be `None` only if the user of this machine chose the endpoint.
    pub fn exchange<'a>(
        &'a self,
        transport: Transport,
        endpoint: &'a Endpoint,
        filter: Option<&'a Filter>,
        seed: Seed,
        request: &'a Request,
        timeout: Duration,
    ) -> BoxFuture<'a, Exchange> {
        Box::pin(async move {
            let secret = match self.secret_for(request) {
                Ok(secret) => secret,
                Err(reason) => return Exchange { reply: Err(reason.into()), duration_us: 0, address: None },
            };
            let with_secret = secret.as_ref().map(|secret| secret.insert(request));
            let request = with_secret.as_ref().unwrap_or(request);
            let (began, transport) = (Instant::now(), endpoint.transport(transport));
            let deadline = began + timeout;
            let (addresses, tls) = match self.prepare(transport, endpoint, filter, deadline).await {
                Ok(prepared) => prepared,
                Err(verdict) => return Exchange { reply: Err(verdict), duration_us: 0, address: None },
            };
            let dialled = Instant::now();
            let too_late = match endpoint.host {
                _ if dialled - began <= timeout / 4 => {
                    HostReason::Timeout.with(timeout.as_micros().try_into().unwrap_or(i64::MAX))
                }
                // This machine used up much of the time, so the service had no fair chance.
                Host::Name(_) => HostReason::Unresolved.into(),
                Host::Ip(_) => HostReason::Busy.into(),
            };
            let agent = format!("{}{}", http1::AGENT, self.network.lock());
            let plan = Plan { agent, transport, endpoint, request, addresses, tls, deadline, too_late };
            let (mut reply, address) = match plan.run().await {
                Ok((reply, address)) => (Ok(Reply { seed, ..reply }), Some(address)),
                Err((verdict, address)) => {
                    self.authorities.note_verdict(verdict);
                    (Err(verdict), address)
                }
            };
            let duration_us = u32::try_from(dialled.elapsed().as_micros()).unwrap_or(u32::MAX).max(1);
            if let (Some(secret), Ok(reply)) = (&secret, &mut reply) {
                secret.hide(reply, request);
            }
            Exchange { reply, duration_us, address }
        })
    }

    /// The addresses that may be dialled, and the settings of TLS if the transport uses it.
    async fn prepare(
        &self,
        transport: Transport,
        endpoint: &Endpoint,
        filter: Option<&Filter>,
        deadline: Instant,
    ) -> Result<(Vec<SocketAddr>, Option<Arc<ClientConfig>>), Verdict> {
        let ips = match &endpoint.host {
            Host::Ip(ip) => vec![IpAddr::from(*ip)],
            Host::Name(name) => {
                let mut ips =
                    timeout_at(deadline, self.resolver.resolve(name)).await.map_err(|_| HostReason::Unresolved)??;
                // The address that passes is published. It must not change with the order of the name service, and IPv4 comes
                // first, because every client reaches it.
                ips.sort_unstable();
                ips
            }
        };
        let addresses = permitted(&ips, endpoint.service.port, filter)?;
        let tls = match transport {
            Transport::Https | Transport::Tls => {
                Some(timeout_at(deadline, self.authorities.config(transport)).await.map_err(|_| HostReason::Busy)??)
            }
            Transport::Http | Transport::Tcp | Transport::Udp => None,
        };
        Ok((addresses, tls))
    }
}

/// A verdict of the host, with the address that was tried.
type Failure = (Verdict, Option<SocketAddr>);

/// The addresses that may be dialled: at least one.
fn permitted(ips: &[IpAddr], port: u16, filter: Option<&Filter>) -> Result<Vec<SocketAddr>, Verdict> {
    let (mut addresses, mut refusals) = (Vec::new(), Vec::new());
    for address in ips.iter().map(|ip| SocketAddr::new(*ip, port)) {
        match filter.map_or(Ok(address), |filter| filter.permit(address)) {
            Ok(address) => addresses.push(address),
            Err(verdict) => refusals.push((verdict, None)),
        }
    }
    if addresses.is_empty() { Err(deciding(refusals).0) } else { Ok(addresses) }
}

/// Of the errors at several addresses the first failure applies, so an unusable address cannot excuse a broken service.
/// But an address for which this machine lacked the resources or the time might have worked.
fn deciding(errors: Vec<Failure>) -> Failure {
    let untried = [HostReason::Busy, HostReason::Unresolved].map(HostReason::code);
    let rank = |(verdict, _): &Failure| (!untried.contains(&verdict.reason), verdict.outcome != CheckOutcome::Failed);
    errors.into_iter().min_by_key(rank).unwrap_or((HostReason::Unresolved.into(), None))
}

/// An exchange that is ready to be dialled.
struct Plan<'a> {
    agent: String,
    transport: Transport,
    endpoint: &'a Endpoint,
    request: &'a Request,
    addresses: Vec<SocketAddr>,
    tls: Option<Arc<ClientConfig>>,
    deadline: Instant,
    /// The verdict if the deadline passes.
    too_late: Verdict,
}

impl Plan<'_> {
    /// Like other clients, uses the first address that accepts a connection or answers a datagram.
    async fn run(&self) -> Result<(Reply, SocketAddr), Failure> {
        if self.transport == Transport::Udp {
            return self.dial(|address| udp::exchange(address, self.request, self.deadline)).await;
        }
        let max_bytes = stream::max_bytes(self.request) + if self.tls.is_some() { tls::OVERHEAD_BYTES } else { 0 };
        let (tcp, address) = self.dial(|address| stream::connect(address, max_bytes)).await?;
        self.until_deadline(address, self.exchange_on(tcp, address)).await
    }

    async fn dial<T, F: Future<Output = Result<T, Verdict>>>(
        &self,
        attempt: impl Fn(SocketAddr) -> F,
    ) -> Result<(T, SocketAddr), Failure> {
        let within = self.deadline.saturating_duration_since(Instant::now());
        let attempt = |address| self.until_deadline(address, attempt(address));
        stagger::dial(&self.addresses, MAX_ADDRESSES, within, attempt).await.map_err(deciding)
    }

    async fn until_deadline<T>(
        &self,
        address: SocketAddr,
        step: impl Future<Output = Result<T, Verdict>>,
    ) -> Result<(T, SocketAddr), Failure> {
        let result = timeout_at(self.deadline, step).await.unwrap_or(Err(self.too_late));
        result.map(|value| (value, address)).map_err(|verdict| (verdict, Some(address)))
    }

    async fn exchange_on(&self, tcp: stream::LimitedStream, address: SocketAddr) -> Result<Reply, Verdict> {
        let connection: Box<dyn stream::Connection> = match &self.tls {
            Some(config) => Box::new(tls::connect(Arc::clone(config), self.endpoint, address.ip(), tcp).await?),
            None => Box::new(tcp),
        };
        if self.transport.is_http() {
            Ok(http1::exchange(connection, self.transport, self.endpoint, self.request, &self.agent).await?)
        } else {
            Ok(stream::exchange(connection, self.request).await?)
        }
    }
}

/// Measures the times in a reply. Their difference is from the monotonic clock, so a step of the system's clock cannot
/// change it.
struct Stopwatch {
    sent: SystemTime,
    began: Instant,
}

impl Stopwatch {
    fn start() -> Self {
        Self { sent: SystemTime::now(), began: Instant::now() }
    }

    /// An empty reply that was received at this moment.
    fn stop(self) -> Reply {
        let (elapsed, sent) = (self.began.elapsed(), self.sent.duration_since(UNIX_EPOCH).unwrap_or_default());
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        Reply { sent_us: micros(sent), received_us: micros(sent.saturating_add(elapsed)), ..Reply::default() }
    }
}
