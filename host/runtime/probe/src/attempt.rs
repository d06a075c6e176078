//! The requests of a check at one address, with their redirects.

use std::borrow::Cow;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kernel::model::checks::{CertificateKind, Expiry, HostReason, NotFollowed, Reply, Seed, Transport, Verdict};
use kernel::observe::checks::filter::Filter;
use kernel::observe::checks::hop::Hop;
use kernel::observe::checks::secret::Secret;
use kernel::observe::checks::visit::{ADDRESSES_PER_FAMILY, Attempt, Redirect, deciding_error, select_addresses};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use wire::stagger;

use crate::stopwatch::micros;
use crate::tls::{self, TlsConfig};
use crate::{Prober, Timing, http1, stream, udp};

/// How long a silent address is awaited if another one has answered. TCP repeats a lost first packet after a second.
const SKIP_AFTER: Duration = Duration::from_millis(1_500);

/// What the attempts of one check share.
pub(crate) struct Plan<'a> {
    pub prober: &'a Prober,
    pub filter: Option<&'a Filter>,
    pub seed: Seed,
    pub secret: Option<Arc<Secret>>,
    pub agent: String,
    pub timing: Timing,
    pub first: Hop,
    pub second: Option<Hop>,
    /// Whether an attempt has reached its address and ended; `None` if there is only one address.
    pub has_answer: Option<watch::Sender<bool>>,
}

impl Plan<'_> {
    pub(crate) async fn attempt(&self, address: SocketAddr) -> Attempt {
        let mut client = Client {
            plan: self,
            address,
            began: Instant::now(),
            paused: Duration::ZERO,
            is_reached: true,
            redirects: Vec::new(),
            expiry: None,
            has_handshake: false,
        };

        let mut replies = vec![client.fetch(0, &self.first).await];
        if let (Some(second), [Ok(_)]) = (&self.second, replies.as_slice()) {
            let mut reply = client.fetch(1, second).await;
            reply.iter_mut().for_each(Reply::mark_second);
            replies.push(reply);
        }

        if let Some(Err(verdict)) = replies.last() {
            self.prober.authorities.note_verdict(*verdict);
        }
        if client.is_reached
            && let Some(has_answer) = &self.has_answer
        {
            has_answer.send_replace(true);
        }

        let duration_us = micros(client.began.elapsed().saturating_sub(client.paused)).max(1);
        Attempt {
            address: Some(address),
            is_reached: client.is_reached,
            replies,
            redirects: client.redirects,
            duration_us,
            expiry: client.expiry,
            has_handshake: client.has_handshake,
        }
    }

    /// Ends when a silent address need not be awaited any longer. Otherwise a super with a broken route for IPv6 would
    /// hold most checks open until their limit.
    async fn skip(&self) {
        let Some(has_answer) = &self.has_answer else { return pending().await };
        sleep(SKIP_AFTER.min(self.timing.timeout / 2)).await;
        let _is_open = has_answer.subscribe().wait_for(|has_answer| *has_answer).await.is_ok();
    }

    fn too_late(&self) -> Verdict {
        HostReason::Timeout.with(self.timing.timeout.as_micros().try_into().unwrap_or(i64::MAX))
    }
}

/// Acts like a client that has chosen one address of the service.
struct Client<'a> {
    plan: &'a Plan<'a>,
    address: SocketAddr,
    began: Instant,
    /// The time that this machine has used for itself.
    paused: Duration,
    is_reached: bool,
    redirects: Vec<Redirect>,
    expiry: Option<Expiry>,
    has_handshake: bool,
}

impl Client<'_> {
    /// The reply after all redirects that may be followed.
    async fn fetch(&mut self, request: usize, first: &Hop) -> Result<Reply, Verdict> {
        let mut hop = Cow::Borrowed(first);
        let mut addresses = vec![self.address];
        self.has_handshake = false;
        loop {
            let mut reply = self.exchange(&hop, &addresses).await?;
            if !hop.redirects.apply_to(reply.status) {
                return Ok(reply);
            }

            // The target may have a certificate of its own.
            self.has_handshake = false;
            let next = match hop.follow(&reply) {
                Ok(next) => self.addresses_of(&next).await?.map(|found| (next, found)).ok_or(NotFollowed::Filtered),
                Err(why) => Err(why),
            };
            match next {
                Ok((next, found)) => {
                    self.redirects.push(Redirect { request, status: reply.status, url: next.url() });
                    (hop, addresses) = (Cow::Owned(next), found);
                }
                Err(why) => {
                    reply.mark_not_followed(why);
                    return Ok(reply);
                }
            }
        }
    }

    /// `None` if the filter permits no address.
    async fn addresses_of(&mut self, hop: &Hop) -> Result<Option<Vec<SocketAddr>>, HostReason> {
        let Plan { prober, filter, seed, timing, .. } = *self.plan;
        let ips = if hop.has_left_host {
            let timing = Timing { lookup_wait: timing.lookup_wait.saturating_sub(self.paused), ..timing };
            self.pause(prober.resolve(&hop.endpoint, timing)).await.found?
        } else {
            vec![self.address.ip()]
        };
        Ok(select_addresses(&ips, hop.endpoint.service.port, filter, &seed).ok())
    }

    async fn exchange(&mut self, hop: &Hop, addresses: &[SocketAddr]) -> Result<Reply, Verdict> {
        let plan = self.plan;
        let with_secret = plan.secret.as_ref().map(|secret| secret.insert(&hop.request));
        let request = with_secret.as_ref().unwrap_or(&hop.request);
        let tls = self.tls_config(hop.transport).await?;

        let mut reply = if hop.transport == Transport::Udp {
            let deadline = self.deadline();
            self.dial(hop, addresses, |address| Box::pin(udp::exchange(address, request, deadline))).await?.0
        } else {
            let has_tls = tls.is_some();
            let max_bytes = stream::max_bytes(request) + if has_tls { tls::OVERHEAD_BYTES } else { 0 };
            let (tcp, address) =
                self.dial(hop, addresses, |address| stream::connect(address, max_bytes, has_tls)).await?;

            let deadline = self.deadline();
            let talk = async {
                // The state of a handshake is large, and checks without TLS should not have to copy it.
                let connection: Box<dyn stream::Connection> = match tls {
                    Some(config) => {
                        let (stream, expiry) = Box::pin(tls::connect(config, &hop.endpoint, address.ip(), tcp)).await?;
                        self.note_expiry(hop, expiry);
                        self.has_handshake = true;
                        Box::new(stream)
                    }
                    None => Box::new(tcp),
                };
                if hop.transport.is_http() {
                    http1::exchange(connection, hop, request, &plan.agent).await
                } else {
                    stream::exchange(connection, request).await
                }
            };
            timeout_at(deadline, talk).await.map_err(|_| plan.too_late())??
        };

        reply.seed = plan.seed;
        reply.remove_marks();
        if let Some(secret) = &plan.secret {
            secret.hide(&mut reply, request);
        }
        Ok(reply)
    }

    /// The certificate of another host counts too, because its end fails the check.
    fn note_expiry(&mut self, hop: &Hop, expiry: Option<Expiry>) {
        let Some(mut expiry) = expiry else { return };
        if hop.has_left_host {
            expiry.kind = CertificateKind::OtherHost;
        }
        self.expiry = Some(self.expiry.map_or(expiry, |earlier| earlier.min(expiry)));
    }

    async fn tls_config(&mut self, transport: Transport) -> Result<Option<TlsConfig>, HostReason> {
        if !transport.has_tls() {
            return Ok(None);
        }
        let Plan { prober, timing, .. } = *self.plan;
        let config = self.pause(timeout(timing.timeout, prober.authorities.config(transport))).await;
        config.unwrap_or(Err(HostReason::Busy)).map(Some)
    }

    /// At another host, this takes the first address that accepts a connection, as other clients do.
    async fn dial<T, F: Future<Output = Result<T, Verdict>>>(
        &mut self,
        hop: &Hop,
        addresses: &[SocketAddr],
        connect: impl Fn(SocketAddr) -> F,
    ) -> Result<(T, SocketAddr), Verdict> {
        let deadline = self.deadline();
        let too_late = self.plan.too_late();
        let connect = |address| {
            let connecting = timeout_at(deadline, connect(address));
            async move { connecting.await.unwrap_or(Err(too_late)).map(|connected| (connected, address)) }
        };

        let ([own], false) = (addresses, hop.has_left_host) else {
            let within = deadline.saturating_duration_since(Instant::now());
            return stagger::dial(addresses, ADDRESSES_PER_FAMILY, within, connect).await.map_err(deciding_error);
        };

        let connected = tokio::select! {
            biased;
            connected = connect(*own) => connected,
            () = self.plan.skip() => Err(too_late),
        };
        self.is_reached = connected.is_ok();
        connected
    }

    fn deadline(&self) -> Instant {
        self.began + self.paused + self.plan.timing.timeout
    }

    /// Stops the service's clock during a step of this machine.
    async fn pause<T>(&mut self, step: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let result = step.await;
        self.paused += began.elapsed();
        result
    }
}
