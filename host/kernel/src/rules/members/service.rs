//! What the state stores about a member's service, and how hellos and operators change it.

use crate::model::checks::{Endpoint, Host, Service};
use crate::model::members::service::ServiceData;
use crate::model::members::{Member, Profile};
use crate::{ChangeSubject, Decision, Effects, Feature, Ip, NodeId, Rejection, Reply, RoundId, State};

impl Profile {
    /// Whether its endpoint has this address, and not another one or a name.
    pub fn is_endpoint_at(&self, ip: Ip) -> bool {
        self.endpoint().is_some_and(|endpoint| endpoint.host == Host::Ip(ip))
    }

    /// The service of its last hello.
    pub fn declared_service(&self) -> Option<&Service> {
        self.service.as_deref()?.declared.as_ref()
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
        let validity = endpoint.check().and_then(|()| endpoint.service.check_level(self.settings.level));
        validity.map_err(|error| Rejection::malformed(format!("endpoint: {error}")))?;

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
    pub(crate) fn rivals_for(&self, endpoint: &Endpoint) -> Vec<(&NodeId, &Member)> {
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

        let settled = self.rounds.settled;
        let no_member = self.no_member(node);
        let member = self.members.get_mut(node).ok_or(no_member)?;
        if member.is_listed() {
            return Err(Rejection::malformed("the node: its list has its URL; change it there, and sync the list"));
        }

        let before = member.profile.approved_endpoint();
        if before == endpoint {
            return Ok(Reply::Done);
        }

        decision.log_change(ChangeSubject::Endpoint(*node), describe(before), describe(endpoint), effects);
        member.profile.change_service(settled, |_, data| data.approved = endpoint.cloned());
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
