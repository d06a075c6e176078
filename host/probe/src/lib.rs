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
use kernel::checks::service::{Endpoint, Host};
use rustls::ClientConfig;
use tokio::time::{Instant, timeout_at};

use crate::resolver::Resolver;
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
}

/// Carries exchanges. Clones share the certificate authorities and the limit on lookups of names.
#[derive(Clone, Debug, Default)]
pub struct Prober {
    authorities: Authorities,
    resolver: Resolver,
}

impl Prober {
    /// The first exchange over TLS reads `SSL_CERT_FILE` and `SSL_CERT_DIR`, or else the system's authorities.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sends a request that `kernel::checks::exchange::prepare` has accepted, and reads the reply. `timeout` covers
    /// everything, including the lookup of a name. `filter` may be `None` only if the user of this machine chose the
    /// endpoint.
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
            let began = Instant::now();
            let deadline = began + timeout;
            let plan = match self.plan(transport, endpoint, filter, request, deadline).await {
                Ok(plan) => plan,
                Err(verdict) => return Exchange { reply: Err(verdict), duration_us: 0 },
            };
            let dialled = Instant::now();
            let reply = timeout_at(deadline, plan.run()).await.unwrap_or_else(|_| {
                Err(match endpoint.host {
                    _ if dialled - began <= timeout / 4 => {
                        HostReason::Timeout.with(timeout.as_micros().try_into().unwrap_or(i64::MAX))
                    }
                    // This machine used up much of the time, so the service had no fair chance.
                    Host::Name(_) => HostReason::Unresolved.into(),
                    Host::Ip(_) => HostReason::Busy.into(),
                })
            });
            let duration_us = u32::try_from(dialled.elapsed().as_micros()).unwrap_or(u32::MAX).max(1);
            Exchange { reply: reply.map(|reply| Reply { seed, ..reply }), duration_us }
        })
    }

    async fn plan<'a>(
        &self,
        transport: Transport,
        endpoint: &'a Endpoint,
        filter: Option<&Filter>,
        request: &'a Request,
        deadline: Instant,
    ) -> Result<Plan<'a>, Verdict> {
        let ips = match &endpoint.host {
            Host::Ip(ip) => vec![IpAddr::from(*ip)],
            Host::Name(name) => {
                timeout_at(deadline, self.resolver.resolve(name)).await.map_err(|_| HostReason::Unresolved)??
            }
        };
        let addresses = permitted(&ips, endpoint.service.port, filter)?;
        let tls = match transport {
            Transport::Https | Transport::Tls => {
                Some(timeout_at(deadline, self.authorities.config(transport)).await.map_err(|_| HostReason::Busy)??)
            }
            Transport::Http | Transport::Tcp | Transport::Udp => None,
        };
        Ok(Plan { transport, endpoint, request, addresses, tls })
    }
}

/// The addresses that may be dialled: at least one.
fn permitted(ips: &[IpAddr], port: u16, filter: Option<&Filter>) -> Result<Vec<SocketAddr>, Verdict> {
    let (mut addresses, mut refusal) = (Vec::new(), None);
    for address in ips.iter().map(|ip| SocketAddr::new(*ip, port)) {
        match filter.map_or(Ok(address), |filter| filter.permit(address)) {
            Ok(address) => addresses.push(address),
            Err(verdict) => refusal = prefer_failure(refusal, verdict),
        }
    }
    addresses.truncate(MAX_ADDRESSES);
    if addresses.is_empty() { Err(refusal.unwrap_or(HostReason::Unresolved.into())) } else { Ok(addresses) }
}

/// Of the errors at several addresses the first failure applies, so an unusable address cannot excuse a broken service.
fn prefer_failure(earlier: Option<Verdict>, later: Verdict) -> Option<Verdict> {
    earlier.filter(|earlier| earlier.outcome == CheckOutcome::Failed).or(Some(later))
}

/// An exchange that is ready to be dialled.
struct Plan<'a> {
    transport: Transport,
    endpoint: &'a Endpoint,
    request: &'a Request,
    addresses: Vec<SocketAddr>,
    tls: Option<Arc<ClientConfig>>,
}

impl Plan<'_> {
    /// Like other clients, tries the next address of a name if nothing listens at the previous one.
    async fn run(&self) -> Result<Reply, Verdict> {
        let not_reached = [HostReason::Refused, HostReason::Unreachable, HostReason::NoRoute].map(HostReason::code);
        let mut error = None;
        for address in &self.addresses {
            match self.run_at(*address).await {
                Err(verdict) if not_reached.contains(&verdict.reason) => error = prefer_failure(error, verdict),
                result => return result,
            }
        }
        Err(error.unwrap_or(HostReason::Unresolved.into()))
    }

    async fn run_at(&self, address: SocketAddr) -> Result<Reply, Verdict> {
        if self.transport == Transport::Udp {
            return udp::exchange(address, self.request).await;
        }
        let mut max_bytes = stream::max_bytes(self.request);
        if self.tls.is_some() {
            max_bytes += tls::OVERHEAD_BYTES;
        }
        let tcp = stream::connect(address, max_bytes).await?;
        let connection: Box<dyn stream::Connection> = match &self.tls {
            Some(config) => Box::new(tls::connect(Arc::clone(config), self.endpoint, address.ip(), tcp).await?),
            None => Box::new(tcp),
        };
        if self.transport.is_http() {
            Ok(http1::exchange(connection, self.transport, self.endpoint, self.request).await?)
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
