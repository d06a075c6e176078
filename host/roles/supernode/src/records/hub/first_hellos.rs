//! After its start, a super changes no set of validators until it knows whether it runs on an old disk.
//!
//! A change would end the set with a tenure that lacks the lost batches. A validator's hello reveals such batches, and
//! the set then ends without a limit.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use kernel::{NodeId, Operation};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Hub;
use crate::audit_reports::FIRST_REPORT_WITHIN;
use crate::group::GroupError;

/// The validators that have not sent a hello to this process.
#[derive(Default)]
pub(super) struct FirstHellos {
    /// When the wait ends, and the set when the group first worked. Later validators can know no lost history.
    awaited: OnceLock<(Instant, BTreeSet<NodeId>)>,
    received: watch::Sender<BTreeSet<NodeId>>,
}

impl FirstHellos {
    /// Only the first call counts.
    fn start(&self, validators: BTreeSet<NodeId>) {
        self.awaited.get_or_init(|| (Instant::now() + FIRST_REPORT_WITHIN, validators));
    }

    /// Call this once the group has compared the hello with its history.
    pub(super) fn add(&self, validator: NodeId) {
        // Only the first seconds matter, so the set stays small.
        if self.awaited.get().is_none_or(|(_, awaited)| awaited.contains(&validator)) {
            self.received.send_if_modified(|received| received.insert(validator));
        }
    }

    async fn wait(&self) {
        let Some((deadline, awaited)) = self.awaited.get() else { return };
        let mut received = self.received.subscribe();
        let _some_are_down = timeout_at(*deadline, received.wait_for(|received| awaited.is_subset(received))).await;
    }
}

impl Hub {
    /// Begins the wait for the validators' hellos. The state must be current.
    pub(crate) fn note_working_group(&self) {
        self.inner.first_hellos.start(self.inner.group.read(|state| state.records.validators.keys()));
    }

    /// Waits until this super may change the set of validators.
    ///
    /// # Errors
    /// The group has not worked since this super's start.
    pub async fn wait_for_first_hellos(&self) -> Result<(), GroupError> {
        if self.inner.first_hellos.awaited.get().is_none() {
            self.inner.group.linearizable().await?;
            self.note_working_group();
        }
        self.inner.first_hellos.wait().await;
        Ok(())
    }

    /// Like [`Self::wait_for_first_hellos`], if the operation can end the set.
    pub async fn wait_before(&self, operation: &Operation) -> Result<(), GroupError> {
        if self.inner.group.read(|state| state.may_end_set(operation)) {
            self.wait_for_first_hellos().await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const FIRST: NodeId = NodeId([1; 32]);
    const SECOND: NodeId = NodeId([2; 32]);

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_with_the_last_hello() {
        let hellos = FirstHellos::default();
        hellos.add(FIRST);
        hellos.start([FIRST, SECOND].into());

        let began = Instant::now();
        tokio::join!(hellos.wait(), async {
            tokio::time::sleep(Duration::from_secs(4)).await;
            hellos.add(SECOND);
        });
        assert_eq!(began.elapsed(), Duration::from_secs(4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_missing_validator_delays_only_the_first_seconds() {
        let hellos = FirstHellos::default();
        hellos.start([FIRST, SECOND].into());
        hellos.add(FIRST);

        let began = Instant::now();
        hellos.wait().await;
        hellos.start([SECOND].into());
        hellos.wait().await;
        assert_eq!(began.elapsed(), FIRST_REPORT_WITHIN);
    }
}
