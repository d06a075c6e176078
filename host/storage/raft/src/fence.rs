//! Keeps supers of old releases out of a group whose leader raises the feature level without asking them.
//!
//! An old super would apply the raise, continue with its own rules, and so store a wrong state. Its messages name a
//! lower level, or none. A *fenced* replica refuses such supers. A replica is fenced from the moment at which
//! - it starts with a stored cluster below [`FeatureLevel::OLDEST_LIVE`],
//! - it is about to raise a cluster to that level,
//! - it follows a fenced leader, or
//! - its cluster has passed that level, which the previous release does not support.
//!
//! Invariant: no entry reaches an old super from a replica that is fenced or below that level. Such a replica addresses
//! its messages to [`NO_REPLICA`], which every old release refuses, and names the receiver in another field.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use kernel::FeatureLevel;
use tonic::Status;
use wire::pb::Route;

use crate::machine::Machine;

const NO_REPLICA: u64 = u64::MAX;

/// The problem of an old super, as the others show it.
pub(crate) const OLD_RELEASE: &str =
    "it runs a release before 0.16.0; stop it, replace its program, and start it again with its data";
/// The problem of a fenced super, as an old one shows it.
pub(crate) const NEW_RELEASE: &str =
    "it runs release 0.16.0 or later, and refuses supers of older releases; upgrade all supers";

#[derive(Debug)]
pub(crate) struct Fence {
    machine: Machine,
    started_below_live: bool,
    /// Whether the log is marked as fenced.
    is_set: AtomicBool,
    /// The state's level when it was last read.
    level: AtomicU32,
}

impl Fence {
    /// The fence of a replica that starts. `is_stored` says whether its log is marked as fenced.
    pub(crate) fn new(machine: Machine, is_stored: bool) -> Self {
        // This is not stored, so that an operator who has upgraded one super too early can return to the old release.
        let started_below_live =
            machine.read(|state| state.is_created() && state.settings.level < FeatureLevel::OLDEST_LIVE);
        Self { machine, started_below_live, is_set: is_stored.into(), level: 0.into() }
    }

    /// Whether the state has reached [`FeatureLevel::OLDEST_LIVE`]. Until then, this replica only replicates.
    pub(crate) fn is_live(&self) -> bool {
        self.level() >= FeatureLevel::OLDEST_LIVE
    }

    fn level(&self) -> FeatureLevel {
        let known = FeatureLevel(self.level.load(Ordering::Acquire));
        // In a live group, no heartbeat may wait while entries are applied.
        let is_live = known >= FeatureLevel::OLDEST_LIVE;
        let state = if is_live { self.machine.try_lock_state() } else { Some(self.machine.lock_state()) };
        let Some(state) = state else { return known };

        self.level.fetch_max(state.settings.level.0, Ordering::AcqRel);
        state.settings.level
    }

    #[cfg(test)]
    pub(crate) fn forget_level(&self) {
        self.level.store(0, Ordering::Release);
    }

    fn is_up(&self) -> bool {
        self.started_below_live || self.is_set.load(Ordering::Acquire) || self.level() > FeatureLevel::OLDEST_LIVE
    }

    /// Sets the fence for good, because an old super may still run after a restart of this one.
    pub(crate) async fn set(&self) -> io::Result<()> {
        if !self.is_set.load(Ordering::Acquire) {
            self.machine.log().store_fence().await?;
            self.is_set.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Takes over the fence of the leader that has sent a message.
    pub(crate) async fn follow(&self, leader: Route) -> io::Result<()> {
        if leader.fenced_to.is_some() { self.set().await } else { Ok(()) }
    }

    pub(crate) fn refuses(&self, sender: Route) -> bool {
        FeatureLevel(sender.level) < FeatureLevel::OLDEST_LIVE && self.is_up()
    }

    /// The route for a message of this replica.
    pub(crate) fn protect(&self, route: Route) -> Route {
        if self.is_up() || !self.is_live() {
            return Route { to: NO_REPLICA, fenced_to: Some(route.to), ..route };
        }
        route
    }
}

/// The replica for which a message is meant.
pub(crate) fn receiver(route: Route) -> u64 {
    route.fenced_to.unwrap_or(route.to)
}

/// Whether an old release has refused a message. Its answer repeats the id of the replica, and has no code of its own.
pub(crate) fn is_from_old_release(refusal: &Status) -> bool {
    refusal.message().ends_with(&NO_REPLICA.to_string())
}
