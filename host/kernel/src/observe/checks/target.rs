//! Selects the endpoint at which a super checks a member.
//!
//! Invariant: unless an operator has approved an endpoint, the address is the source of the follower's own connection.

use core::net::IpAddr;
use std::collections::BTreeMap;

use super::expiry::CertificateChanges;
use super::walk::Controls;
use crate::base::limits::REPORT_ADDRESSES;
use crate::model::checks::{
    CertificateChange, CheckColumns, CheckOutcome, Conclusion, Endpoint, Host, HostReason, Ipv6Results, Service,
    Verdict,
};
use crate::model::members::{Absence, Member};
use crate::model::rounds::Indexed;
use crate::{FeatureLevel, Ip, NodeId, Seat, State};

/// The endpoint of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub endpoint: Endpoint,
    /// Whether this is the endpoint that the pool would publish. It may not be if the follower connects to the supers
    /// from several addresses.
    pub is_published: bool,
}

/// The services of a queue, copied from the state when a round opens.
#[derive(Clone, Debug, Default)]
pub struct Targets {
    services: Vec<Option<KnownService>>,
    /// The position of the member to which each address and port belongs.
    holders: BTreeMap<(Host, u16), usize>,
    /// The address that was tried for each position.
    tried: Vec<Option<Ip>>,
    ipv6: Ipv6Results,
    /// `None` outside of rounds.
    certificates: Option<CertificateChanges>,
    pub(super) controls: Controls,
}

#[derive(Clone, Debug)]
struct KnownService {
    endpoint: Endpoint,
    is_approved: bool,
    is_in_pool: bool,
    /// Whether it is a listed member, which every super checks.
    is_listed: bool,
    /// For a name: the address that the cluster has for it, if any. `None` for an address.
    resolved: Option<Option<Ip>>,
    resolved_ipv6: Option<Ip>,
}

impl Targets {
    pub fn of(state: &State, queue: &[NodeId]) -> Self {
        let mut services = Vec::with_capacity(queue.len());
        let mut claims = Vec::new();
        for (position, node) in queue.iter().enumerate() {
            if let Some(member) = state.members.get(node)
                && let Some(endpoint) = member.profile.endpoint()
            {
                claims.push((rank(member), position));
                let publishes_address = matches!(endpoint.host, Host::Name(_));
                services.push(Some(KnownService {
                    resolved: member.profile.service.as_ref().map(|data| data.resolved).filter(|_| publishes_address),
                    resolved_ipv6: member.profile.service.as_ref().and_then(|data| data.resolved_ipv6),
                    endpoint,
                    is_approved: member.profile.approved_endpoint().is_some(),
                    is_in_pool: member.profile.place().is_some(),
                    is_listed: member.is_listed(),
                }));
            } else {
                services.push(None);
            }
        }

        claims.sort_unstable();
        let mut holders = BTreeMap::new();
        for (_, position) in claims {
            if let Some(Some(KnownService { endpoint, .. })) = services.get(position) {
                holders.entry((endpoint.host.clone(), endpoint.service.port)).or_insert(position);
            }
        }

        let tried = vec![None; queue.len()];
        let ipv6 = Ipv6Results::new(queue.len());
        Self { services, holders, tried, ipv6, certificates: None, controls: Controls::of(state, queue) }
    }

    /// Lets the super on this seat report the certificates that will soon expire.
    #[must_use]
    pub fn with_certificates(mut self, state: &State, queue: &[NodeId], seat: Seat) -> Self {
        self.certificates = Some(CertificateChanges::new(state, queue, seat));
        self
    }

    pub(crate) fn certificate_changes(&self) -> Option<Vec<Indexed<CertificateChange>>> {
        self.certificates.as_ref()?.report()
    }

    pub(super) fn is_listed(&self, position: usize) -> bool {
        matches!(self.services.get(position), Some(Some(KnownService { is_listed: true, .. })))
    }

    pub(super) fn note_tried(&mut self, position: usize, ip: Ip) {
        if let Some(tried) = self.tried.get_mut(position) {
            *tried = Some(ip);
        }
    }

    /// Notes the addresses and the certificates of a check.
    pub(crate) fn note_conclusion(&mut self, position: usize, conclusion: &Conclusion) {
        let Some(Some(service)) = self.services.get(position) else { return };
        if let Host::Name(_) = service.endpoint.host {
            self.ipv6.add(position, conclusion, service.resolved_ipv6);
        }
        if let Some(certificates) = &mut self.certificates {
            certificates.add(position, conclusion);
        }

        let passed =
            crate::model::checks::finding::preferred(conclusion.passed.iter().copied(), service.resolved.flatten());
        if let Some(ip) = passed.or(conclusion.address.map(|address| address.ip().into())) {
            self.note_tried(position, ip);
        }
    }

    /// `None` if there is nothing to report.
    pub(super) fn ipv6_results(&self) -> Option<Ipv6Results> {
        if self.ipv6.is_empty() { None } else { Some(self.ipv6.clone()) }
    }

    /// The addresses for these results. If there are too many, those come first that bring a member into the pool.
    pub(super) fn tried_addresses(&self, results: &CheckColumns) -> Option<Vec<Indexed<Ip>>> {
        let priority = |at: usize, ip: Ip| {
            let service = self.services.get(at)?.as_ref()?;
            let verdict = results.get(at)?.verdict;
            let is_about_address = [HostReason::AddressNotAllowed.code(), HostReason::NoRoute.code()];
            match verdict.outcome {
                CheckOutcome::Passed if service.resolved == Some(None) => Some(0_u8),
                CheckOutcome::Passed if service.resolved.flatten().is_some_and(|known| known != ip) => Some(2),
                CheckOutcome::Passed if service.is_approved || service.endpoint.host == Host::Ip(ip) => None,
                CheckOutcome::Passed if !service.is_in_pool => Some(0),
                CheckOutcome::Failed => Some(1),
                CheckOutcome::Passed => Some(2),
                CheckOutcome::Unknown if is_about_address.contains(&verdict.reason) => Some(3),
                CheckOutcome::Unknown => None,
            }
        };

        let mut found = Vec::new();
        for (at, tried) in self.tried.iter().enumerate() {
            if let Some(ip) = *tried
                && let Some(priority) = priority(at, ip)
            {
                found.push((priority, at as u32, ip));
            }
        }
        if found.is_empty() {
            return None;
        }

        found.sort_unstable();
        found.truncate(REPORT_ADDRESSES);
        found.sort_unstable_by_key(|(_, index, _)| *index);
        Some(found.into_iter().map(|(_, index, value)| Indexed { index, value }).collect())
    }

    /// The target for the member at a position of the queue, whose connection comes from `source`. A listed member has none.
    ///
    /// # Errors
    /// The verdict, if there is nothing to dial.
    pub fn select(&self, position: usize, source: Option<IpAddr>) -> Result<Target, Verdict> {
        let Some(Some(KnownService { endpoint: published, is_approved, .. })) = self.services.get(position) else {
            return Err(HostReason::NoService.into());
        };
        // No two members have the same approved endpoint.
        if *is_approved {
            return Ok(Target { is_published: true, endpoint: published.clone() });
        }

        let host = Host::Ip(source.ok_or(HostReason::NoService)?.into());
        let holder = self.holders.get(&(host.clone(), published.service.port));
        if holder.is_some_and(|holder| *holder != position) {
            return Err(HostReason::EndpointTaken.into());
        }

        Ok(Target { is_published: host == published.host, endpoint: Endpoint { host, ..published.clone() } })
    }
}

impl State {
    /// The endpoint for a check that a member asks for, with the service in its config and from the address `source`.
    ///
    /// # Errors
    /// The verdict, if there is nothing to dial.
    pub fn trial_endpoint(
        &self,
        node: &NodeId,
        service: Option<&Service>,
        source: IpAddr,
    ) -> Result<Endpoint, Verdict> {
        let member = self.members.get(node).ok_or(HostReason::NoService)?;
        let service =
            service.filter(|service| service.check().is_ok()).and_then(|it| it.as_declared_at(FeatureLevel::NEWEST));
        let declared = || Some(Endpoint { host: Host::Ip(source.into()), service: service? });
        if let Some(approved) = member.profile.approved_endpoint() {
            return Ok(approved.clone());
        }

        let endpoint = declared().ok_or(HostReason::NoService)?;
        let has_it = |member: &Member| member.profile.endpoint().is_some_and(|own| own.shares_address(&endpoint));
        let queued = self.on_host(&endpoint.host).into_iter().filter(|(_, member)| member.hot.queue_state.is_queued());
        let others = queued.filter(|(other, member)| *other != node && has_it(member));
        match others.map(|(_, other)| rank(other)).min() {
            Some(other) if !has_it(member) || other < rank(member) => Err(HostReason::EndpointTaken.into()),
            Some(_) | None => Ok(endpoint),
        }
    }
}

/// Of several members with the same address and port, the one with the lowest rank has them. An approval counts first.
/// Next, a member that is gone must not block its successor on the same machine. Then the earlier declaration wins.
fn rank(member: &Member) -> impl Ord + use<> {
    let profile = &member.profile;
    let is_gone = member.hot.absence == Absence::Counted;
    (profile.approved_endpoint().is_none(), is_gone, profile.service.as_ref().map(|data| data.since), profile.number)
}
