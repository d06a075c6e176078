//! What the state stores about a member's service, and how hellos and operators change it.

use minicbor::{Decode, Encode};

use super::{Endpoint, Host, Service};
use crate::checks::certificate::ExpiringCertificate;
use crate::checks::damping::Damping;
use crate::checks::failure::Failure;
use crate::checks::pool::PoolPlace;
use crate::checks::spot::SpotCheck;
use crate::members::{Member, Profile};
use crate::operator::operate::Decision;
use crate::{ChangeSubject, Effects, Feature, Ip, NodeId, Rejection, Reply, RoundId, State, legacy};

/// The stored data of a member's service.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct ServiceData {
    /// From the member's last hello.
    #[n(0)]
    pub declared: Option<Service>,
    /// From an operator. It replaces the declared service.
    #[n(1)]
    pub approved: Option<Endpoint>,
    /// The last settled round when the endpoint last changed.
    #[n(2)]
    pub since: RoundId,
    /// Its failed checks since it last passed.
    #[n(9)]
    pub failure: Option<Failure>,
    /// Number of failures that [patience](crate::checks::failure::PATIENCE_ROUNDS) has excused since it last passed steadily.
    #[n(4)]
    pub patience_used: u8,
    /// Its place in the pool.
    #[n(6)]
    pub place: Option<PoolPlace>,
    /// While it has no place: the one at which this endpoint passed last.
    #[n(10)]
    pub withdrawn: Option<PoolPlace>,
    /// Its recent failures, for which it may have to wait for the pool. `None` below feature level 12.
    #[n(15)]
    pub damping: Option<Damping>,
    /// If the endpoint has a name: an address at which it passed its last check. Load balancers get this instead of the name.
    #[n(12)]
    pub resolved: Option<Ip>,
    /// Likewise, an address of IPv6. `None` below feature level 8.
    #[n(13)]
    pub resolved_ipv6: Option<Ip>,
    /// Its last check outside of the rounds, until they take over.
    #[n(14)]
    pub spot: Option<SpotCheck>,
    /// `None` below feature level 13.
    #[n(16)]
    pub certificate: Option<ExpiringCertificate>,
    /// `None` from feature level 12 on.
    #[n(11)]
    pub(crate) backoff: Option<legacy::backoff::Backoff>,
    // The remaining fields are `None` from feature level 7 on.
    #[n(3)]
    pub(crate) has_passed: Option<bool>,
    #[n(5)]
    pub(crate) legacy_failure: Option<legacy::common_cause::Failure>,
    #[n(7)]
    pub(crate) relapses: Option<legacy::pool::Relapses>,
    #[n(8)]
    pub(crate) former_place: Option<(Ip, RoundId)>,
}

impl ServiceData {
    /// The same service, as if it had never been checked.
    pub(in crate::checks) fn without_results(&self) -> Self {
        Self { declared: self.declared.clone(), approved: self.approved.clone(), since: self.since, ..Self::default() }
    }

    /// Whether it passed its last check that had a result; `None` before the first.
    pub(crate) fn last_result(&self) -> Option<bool> {
        if self.has_passed.is_some() {
            return self.has_passed;
        }
        if self.failure.is_some() {
            return Some(false);
        }
        self.last_place().map(|_| true)
    }

    /// Its place in the pool, or else the one that it has lost.
    pub(crate) fn last_place(&self) -> Option<PoolPlace> {
        self.place.or(self.withdrawn)
    }
}

impl Profile {
    /// The endpoint that the pool publishes: the approved one, or the declared service at its address.
    pub fn endpoint(&self) -> Option<Endpoint> {
        let data = self.service.as_deref()?;
        if let Some(approved) = &data.approved {
            return Some(approved.clone());
        }
        Some(Endpoint { host: Host::Ip(self.service_ip()), service: data.declared.clone()? })
    }

    /// The address of the declared service: that at which it is in the pool, or else that of the last hello.
    pub(crate) fn service_ip(&self) -> Ip {
        self.place().and_then(|place| place.ip).unwrap_or(self.ip)
    }

    /// Whether its endpoint has this address, and not another one or a name.
    pub fn is_endpoint_at(&self, ip: Ip) -> bool {
        self.endpoint().is_some_and(|endpoint| endpoint.host == Host::Ip(ip))
    }

    pub(crate) fn place(&self) -> Option<PoolPlace> {
        self.service.as_deref()?.place
    }

    /// The service of its last hello.
    pub fn declared_service(&self) -> Option<&Service> {
        self.service.as_deref()?.declared.as_ref()
    }

    /// The endpoint that an operator approved.
    pub fn approved_endpoint(&self) -> Option<&Endpoint> {
        self.service.as_deref()?.approved.as_ref()
    }

    /// Applies a change that may move the endpoint. A moved endpoint counts as not checked.
    pub(crate) fn change_service(&mut self, settled: RoundId, change: impl FnOnce(&mut Ip, &mut ServiceData)) {
        let before = self.endpoint();
        let mut data = self.service.take().unwrap_or_default();
        change(&mut self.ip, &mut data);
        self.service = Some(data).filter(|data| data.declared.is_some() || data.approved.is_some());

        let after = self.endpoint();
        // Another spelling may repair a service, but the first sync after an upgrade must not empty the pool.
        let is_same_service =
            after.as_ref().zip(before.as_ref()).is_some_and(|(one, other)| one.is_same_service(other));
        let keeps_place = is_same_service && self.place().is_some();
        if after != before
            && !keeps_place
            && let Some(data) = &mut self.service
        {
            data.since = settled;
            data.spot = None;
            data.place = None;
            if !is_same_service {
                data.withdrawn = None;
                data.certificate = None;
            }
            data.resolved = None;
            data.resolved_ipv6 = None;
            data.has_passed = None;
        }
    }

    /// Changes its place in the pool. That may move the endpoint, to an address that the open rounds do not expect.
    pub(crate) fn move_place(&mut self, settled: RoundId, change: impl FnOnce(&mut ServiceData)) {
        let before = self.endpoint();
        if let Some(data) = &mut self.service {
            change(data);
        }
        if self.endpoint() != before
            && let Some(data) = &mut self.service
        {
            data.since = settled;
            data.spot = None;
        }
    }
}

impl State {
    /// Checks that an endpoint is valid, approved for no other member, and not the server of another claimed one.
    pub(crate) fn check_endpoint(&self, node: &NodeId, endpoint: &Endpoint) -> Result<(), Rejection> {
        let validity = endpoint.check().and_then(|()| endpoint.service.check_level(self.meta.level));
        validity.map_err(|error| Rejection::Malformed { what: format!("endpoint: {error}") })?;

        let place = endpoint.place();
        for (other, member) in self.rivals_for(endpoint) {
            if other != node && self.holds_endpoint(member, endpoint, &place) {
                return Err(Rejection::EndpointTaken { node: *other });
            }
        }
        Ok(())
    }

    /// Whether the member's approved endpoint keeps others from `endpoint`. `place` is [`Endpoint::place`] of `endpoint`.
    fn holds_endpoint(&self, member: &Member, endpoint: &Endpoint, place: &str) -> bool {
        let Some(own) = member.profile.approved_endpoint() else { return false };

        // One server can be several members, each with its own path.
        let conflicts =
            if self.has(Feature::SharedAddresses) { own.key() == endpoint.key() } else { own.shares_address(endpoint) };
        if conflicts && !member.is_dropped() {
            return true;
        }

        let is_released = member.is_dropped() && self.has(Feature::ReleasedUrls);
        member.is_claimed() && !is_released && own.place() == place
    }

    /// The members whose endpoint can conflict with this one, in order of key.
    pub(in crate::checks) fn rivals_for(&self, endpoint: &Endpoint) -> Vec<(&NodeId, &Member)> {
        if self.has(Feature::SharedAddresses) { self.at_place(&endpoint.place()) } else { self.on_host(&endpoint.host) }
    }

    /// Approves an endpoint for a member, or withdraws the approval.
    pub(crate) fn approve_endpoint(
        &mut self,
        node: &NodeId,
        endpoint: Option<&Endpoint>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if let Some(endpoint) = endpoint {
            self.check_endpoint(node, endpoint)?;
        }

        let settled = self.meta.settled;
        let no_member = self.no_member(node);
        let member = self.members.get_mut(node).ok_or(no_member)?;
        if member.is_listed() {
            return Err(Rejection::Malformed {
                what: "the node: its list has its URL; change it there, and sync the list".into(),
            });
        }

        let before = member.profile.approved_endpoint();
        if before == endpoint {
            return Ok(Reply::Done);
        }

        decision.log_change(ChangeSubject::Endpoint(*node), describe(before), describe(endpoint), effects);
        member.profile.change_service(settled, |_, data| data.approved = endpoint.cloned());
        effects.store_profile(*node, member);
        Ok(Reply::Done)
    }
}

/// An endpoint as the change log shows it.
fn describe(endpoint: Option<&Endpoint>) -> String {
    match endpoint {
        Some(endpoint) if endpoint.service.name.is_empty() => endpoint.to_string(),
        Some(endpoint) => format!("{endpoint} as {}", endpoint.service.name),
        None => String::new(),
    }
}
