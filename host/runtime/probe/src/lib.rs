//! Sends the request of a check over HTTP/1.1, HTTPS, TCP, TLS or UDP, and reads the reply. Start at [`Prober::visit`].
//!
//! A *visit* is one check of one service. It looks up the service's name, and makes an *attempt* at each selected address.
//! A [`Filter`] says which addresses may be dialled.
//!
//! Invariants: the filter tests the very address that is dialled, also after a redirect. A service cannot make a check
//! exceed its time limit, or read without end. Lookups do not count against that limit.
//!
//! `kernel::observe::checks` decides which service is checked and when, and what a reply counts for.
#![forbid(unsafe_code)]

mod attempt;
mod errors;
mod expiry;
mod http1;
mod names;
mod resolver;
mod stopwatch;
mod stream;
mod tls;
mod udp;

#[cfg(test)]
mod tests;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use kernel::model::checks::{
    CheckOutcome, Conclusion, Endpoint, Expiry, Host, HostReason, Reply, Request, Seed, Transport, Verdict,
};
use kernel::observe::checks::filter::Filter;
use kernel::observe::checks::hop::Hop;
use kernel::observe::checks::secret::Secret;
use kernel::observe::checks::visit::{Redirect, Visit, select_addresses};
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use rustls_native_certs::CertificateResult;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, timeout};

use crate::attempt::Plan;
use crate::names::{LOOKUP_TIMEOUT, Names, Resolved};
use crate::stopwatch::micros;
use crate::tls::Authorities;

pub use crate::resolver::{Found, Resolver};

/// A name with several addresses needs more than one socket. These further sockets of all checks may take a quarter of the
/// file descriptors, within this minimum and maximum.
const FURTHER_SOCKETS: (u64, u64) = (8, 4_096);

/// The time limits of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The service's time for all requests and redirects.
    pub timeout: Duration,
    /// The time for all lookups of names, in addition to `timeout`.
    pub lookup_wait: Duration,
    /// When a lookup has taken this long, the check uses the addresses of the previous lookup, if there are any.
    pub fall_back_after: Duration,
}

impl Timing {
    /// For a check that must be graded within `left_in_round`. It falls back early, because the number of open checks is
    /// limited, and a slow name server delays all of them.
    pub fn in_round(timeout: Duration, left_in_round: Duration) -> Self {
        let spare = left_in_round.saturating_sub(timeout + timeout / 8).max(timeout / 8);
        Self { timeout, lookup_wait: spare.min(LOOKUP_TIMEOUT), fall_back_after: timeout / 8 }
    }

    /// For a check that a person asks for, perhaps after a change in the DNS.
    pub const fn on_request(timeout: Duration) -> Self {
        Self { timeout, lookup_wait: LOOKUP_TIMEOUT, fall_back_after: LOOKUP_TIMEOUT }
    }
}

/// The part of a visit that decides its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The reply for the component to grade, or the host's own verdict.
    pub reply: Result<Reply, Verdict>,
    /// Time from connecting to the end of the reply or the error, µs; 0 if nothing was dialled.
    pub duration_us: u32,
    /// The address that answered, or else the one to which the verdict applies; `None` if nothing was dialled.
    pub address: Option<SocketAddr>,
    /// The redirects that led to the reply.
    pub redirects: Vec<Redirect>,
    /// The certificate that needs renewal first, at any address.
    pub expiry: Option<Expiry>,
}

impl Exchange {
    /// Concludes a visit, and keeps the deciding reply.
    pub fn deciding(visit: Visit, grade: impl FnMut(&[Reply]) -> Vec<Verdict>) -> (Self, Conclusion) {
        let conclusion = visit.clone().conclude(grade);
        let Conclusion { result, address, request, expiry, .. } = conclusion;
        let attempt = visit.attempts.into_iter().find(|attempt| attempt.address == address);
        let (replies, mut redirects) = attempt.map(|attempt| (attempt.replies, attempt.redirects)).unwrap_or_default();
        redirects.retain(|redirect| redirect.request == request);
        let reply = replies.into_iter().nth(request).unwrap_or(Err(result.verdict));
        (Self { reply, duration_us: result.duration_us, address, redirects, expiry }, conclusion)
    }
}

/// Sends the requests of checks. Clones share the certificate authorities, the secret, and the lookups of names.
#[derive(Clone, Debug, Default)]
pub struct Prober {
    authorities: Authorities,
    resolver: Resolver,
    names: Names,
    /// Is sized at its first use, because a node raises its limit of open files while it starts.
    further_sockets: Arc<OnceLock<Semaphore>>,
    /// What `User-Agent` says about the network; empty if there is none.
    network: Arc<Mutex<String>>,
    secret: Arc<Mutex<Option<Arc<Secret>>>>,
}

impl Prober {
    /// A prober without certificate authorities. Its checks over TLS are *void*: they count neither for nor against a node.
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

    /// Sends a request that `kernel::model::checks::exchange::prepare` has accepted to the addresses of an endpoint, and reads the
    /// replies. `transport` is that of the check, which the endpoint's scheme adapts. `filter` may be `None` only if the user
    /// of this machine chose the endpoint.
    pub fn visit<'a>(
        &'a self,
        transport: Transport,
        endpoint: &'a Endpoint,
        filter: Option<&'a Filter>,
        seed: Seed,
        request: &'a Request,
        mut timing: Timing,
    ) -> BoxFuture<'a, Visit> {
        Box::pin(async move {
            let secret = match self.secret_for(request) {
                Ok(secret) => secret,
                Err(reason) => return Verdict::from(reason).into(),
            };

            let began = Instant::now();
            let Resolved { found, is_new } = self.resolve(endpoint, timing).await;
            let lookup_us = micros(began.elapsed());
            let was_resolved = is_new && found.is_ok();
            timing.lookup_wait = timing.lookup_wait.saturating_sub(began.elapsed());

            let select = |ips: Vec<IpAddr>| select_addresses(&ips, endpoint.service.port, filter, &seed);
            let addresses = match found.map_err(Verdict::from).and_then(select) {
                Ok(addresses) => addresses,
                Err(verdict) => return Visit { lookup_us, was_resolved, ..verdict.into() },
            };
            let Some(_sockets) = self.reserve_sockets(addresses.len(), timing.lookup_wait).await else {
                return Verdict::from(HostReason::Busy).into();
            };

            let lookup_us = micros(began.elapsed());
            let (first, second) = Hop::first(transport, endpoint, request);
            let agent = format!("{}{}", http1::AGENT, self.network.lock());
            let has_answer = (addresses.len() > 1).then(|| watch::Sender::new(false));
            let plan = Plan { prober: self, filter, seed, secret, agent, timing, first, second, has_answer };

            let attempts = join_all(addresses.into_iter().map(|address| plan.attempt(address))).await;
            Visit { attempts, lookup_us, was_resolved }
        })
    }

    /// Like [`Prober::visit`], for a caller without a component, which takes any reply.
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
            let visit = self.visit(transport, endpoint, filter, seed, request, Timing::on_request(timeout)).await;
            let passed = Verdict { outcome: CheckOutcome::Passed, ..Verdict::default() };
            Exchange::deciding(visit, |replies| vec![passed; replies.len()]).0
        })
    }

    /// Whether an address that the filter has permitted accepts or refuses a connection. Both show that packets travel.
    pub fn reach(&self, address: SocketAddr, within: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Ok(connected) = timeout(within, stream::connect(address, 0, false)).await else { return false };
            connected.err().is_none_or(|verdict| verdict.reason == HostReason::Refused.code())
        })
    }

    /// Whether a new lookup of a name gives addresses.
    pub fn resolves<'a>(&'a self, name: &'a str, within: Duration) -> BoxFuture<'a, bool> {
        Box::pin(async move { matches!(timeout(within, self.resolver.resolve(name)).await, Ok(Ok(_))) })
    }

    /// Callers limit their checks as if each had one socket, so further addresses need a limit of their own.
    async fn reserve_sockets(&self, addresses: usize, within: Duration) -> Option<SemaphorePermit<'_>> {
        let sockets = self.further_sockets.get_or_init(|| {
            let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
            Semaphore::new((descriptors / 4).clamp(FURTHER_SOCKETS.0, FURTHER_SOCKETS.1) as usize)
        });
        timeout(within, sockets.acquire_many(addresses.saturating_sub(1) as u32)).await.ok()?.ok()
    }

    async fn resolve(&self, endpoint: &Endpoint, timing: Timing) -> Resolved {
        if let Host::Ip(ip) = endpoint.host {
            return Resolved { found: Ok(vec![ip.into()]), is_new: false };
        }
        self.names.resolve(&self.resolver, &endpoint.lookup_name().unwrap_or_default(), timing).await
    }
}
