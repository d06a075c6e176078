//! What a member stores about its service.

use minicbor::{Decode, Encode};

use super::Profile;
use crate::model::checks::damping::legacy::Backoff;
use crate::model::checks::pool::legacy::Relapses;
use crate::model::checks::{Damping, Endpoint, ExpiringCertificate, Failure, Host, PoolPlace, Service, SpotCheck};
use crate::{Ip, RoundId};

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
    /// Number of failures that [patience](crate::model::checks::failure::PATIENCE_ROUNDS) has excused since it last passed steadily.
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
    pub(crate) backoff: Option<Backoff>,
    // The remaining fields are `None` from feature level 7 on.
    #[n(3)]
    pub(crate) has_passed: Option<bool>,
    #[n(5)]
    pub(crate) legacy_failure: Option<crate::model::checks::failure::legacy::Failure>,
    #[n(7)]
    pub(crate) relapses: Option<Relapses>,
    #[n(8)]
    pub(crate) former_place: Option<(Ip, RoundId)>,
}

impl ServiceData {
    /// The same service, as if it had never been checked.
    pub(crate) fn without_results(&self) -> Self {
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

    pub(crate) fn place(&self) -> Option<PoolPlace> {
        self.service.as_deref()?.place
    }

    /// The endpoint that an operator approved.
    pub fn approved_endpoint(&self) -> Option<&Endpoint> {
        self.service.as_deref()?.approved.as_ref()
    }
}
