//! The pool: the checked endpoints that may get traffic.
//!
//! Only trusted rounds change a member's result here. While checks are enforced, an origin or a check that breaks for
//! everybody makes rounds suspect, so the pool keeps its members instead of becoming empty.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::CheckMode;
use super::service::Endpoint;
use crate::members::{Member, QueueState};
use crate::{NodeId, State};

/// A member in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry<'a> {
    pub node: &'a NodeId,
    pub member: &'a Member,
    pub endpoint: Endpoint,
}

impl State {
    /// The members that were up and passed in the last trusted round that could observe them, in order of key. Left out are
    /// those that are suspended, leaving, or in maintenance now or in the next round. Empty while checks are off.
    pub fn pool(&self) -> Vec<PoolEntry<'_>> {
        if self.check_mode() == CheckMode::Off {
            return Vec::new();
        }
        let is_eligible = |member: &Member| {
            member.hot.queue_state == QueueState::Queued
                && member.hot.trusted_up
                && member.hot.standing.is_paid()
                && member.profile.has_passed()
                && member.retirement().is_none()
                && !self.expects_maintenance(member, 1)
        };
        let eligible = self.queued().filter(|(_, member)| is_eligible(member));
        let entries = eligible
            .filter_map(|(node, member)| Some(PoolEntry { node, member, endpoint: member.profile.endpoint()? }));
        // When an endpoint passes to another member, both can have a passed check for a round.
        let mut listed = BTreeSet::new();
        entries.filter(|entry| listed.insert((entry.endpoint.host.clone(), entry.endpoint.service.port))).collect()
    }
}
