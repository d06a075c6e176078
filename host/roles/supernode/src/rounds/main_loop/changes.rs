//! The changes of the cluster and of this node that the main loop waits for.

use std::sync::Arc;

use futures_util::Stream;
use futures_util::stream::unfold;
use kernel::ClusterEvent;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use tokio_util::sync::CancellationToken;

use crate::early_warnings::LatestWarnings;
use crate::group::{Applied, Leadership};

/// A change that wakes the main loop.
pub(super) enum Wakeup {
    Draining,
    Leadership(Leadership),
    Applied(Applied),
    Event(Arc<ClusterEvent>),
    /// The loop was too slow, and has lost some events.
    EventsMissed,
    Warnings,
}

/// Where the changes come from, the most urgent first.
pub(super) struct WakeupSources {
    pub(super) draining: CancellationToken,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) applied: watch::Receiver<Applied>,
    pub(super) events: broadcast::Receiver<Arc<ClusterEvent>>,
    pub(super) warnings: LatestWarnings,
}

impl WakeupSources {
    /// The changes, until the group ends. The stream stays registered with the sources between two polls, so the loop
    /// does not register again for each ping.
    pub(super) fn into_stream(self) -> impl Stream<Item = Wakeup> {
        unfold(self, |mut sources| async move { Some((sources.next().await?, sources)) })
    }

    async fn next(&mut self) -> Option<Wakeup> {
        tokio::select! {
            biased;
            () = self.draining.cancelled() => Some(Wakeup::Draining),
            changed = self.leadership.changed() => {
                changed.ok().map(|()| Wakeup::Leadership(*self.leadership.borrow_and_update()))
            }
            changed = self.applied.changed() => changed.ok().map(|()| Wakeup::Applied(*self.applied.borrow_and_update())),
            event = self.events.recv() => match event {
                Ok(event) => Some(Wakeup::Event(event)),
                Err(RecvError::Lagged(_)) => Some(Wakeup::EventsMissed),
                Err(RecvError::Closed) => None,
            },
            Ok(()) = self.warnings.changed() => Some(Wakeup::Warnings),
        }
    }
}
