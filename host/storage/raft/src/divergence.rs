//! Applies the rules of [`kernel::rules::group::divergence`] to this replica: excludes it if a majority has another state,
//! and limits what it does as the leader in a dispute.

use std::collections::BTreeSet;

use kernel::model::rounds::SignedPartialReport;
use kernel::rules::group::divergence::{Comparison, StateCheck};
use kernel::{NodeId, State};
use parking_lot::{Mutex, MutexGuard};
use store::Exclusion;

use crate::group::{Group, GroupError};

/// The [`StateCheck`] of a replica. Its state machine, its proposers and its connections share it.
#[derive(Debug)]
pub(crate) struct SharedCheck {
    check: Mutex<StateCheck>,
    /// The keys of the voters, as they are once a change in progress is finished.
    voters: Mutex<BTreeSet<NodeId>>,
}

impl SharedCheck {
    pub(crate) fn new(state: &State) -> Self {
        Self { check: Mutex::new(StateCheck::new(state)), voters: Mutex::default() }
    }

    /// A caller that also needs the state must lock the state first.
    pub(crate) fn lock(&self) -> MutexGuard<'_, StateCheck> {
        self.check.lock()
    }

    pub(crate) fn set_voters(&self, voters: BTreeSet<NodeId>) {
        *self.voters.lock() = voters;
    }

    pub(crate) fn allows_snapshot(&self) -> bool {
        self.lock().allows_snapshot(&self.voters.lock())
    }
}

impl Group {
    /// Compares this leader's state with the reports of the round that it is about to settle. If a majority has another
    /// state, this super is excluded.
    pub fn compare_states(&self, reports: &[SignedPartialReport]) -> Result<Comparison, GroupError> {
        let core = self.inner.core()?;
        let comparison = self.read(|state| core.machine.state_check().lock().compare_as_leader(state, reports));
        if let Comparison::Outvoted { round } = comparison {
            core.introducer.progress.exclude(Exclusion::WrongState { round: round.0 });
        }
        Ok(comparison)
    }

    /// Whether this super has found, as leader, that the states differ and that none has a majority.
    pub fn is_disputed(&self) -> bool {
        self.inner.core().is_ok_and(|core| core.machine.state_check().lock().is_disputed())
    }

    /// The exclusion of this super, if the reason is that its state differs from that of the majority.
    pub fn divergence(&self) -> Option<Exclusion> {
        self.exclusion().filter(|why| matches!(why, Exclusion::WrongState { .. }))
    }

    /// Changes the state in memory without a command, as a fault of the machine would.
    #[cfg(any(test, feature = "testing"))]
    pub fn damage_state(&self, damage: impl FnOnce(&mut State)) {
        if let Some(core) = self.inner.core.get() {
            core.machine.damage_state(damage);
        }
    }
}
