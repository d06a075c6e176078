//! The questions that an [`Observer`](super::Observer) asks about the world outside of the kernel.

use std::sync::Arc;

use crate::model::checks::PartialChecks;
use crate::model::rounds::OpenRound;
use crate::observe::checks::walk::CheckPlan;
use crate::observe::rounds::link::Doubts;
use crate::{Ip, NodeId, State};

/// The machine on which a super runs: its clocks, its replica and its streams.
pub trait Machine {
    type Checks: RoundChecks;

    /// Reads the applied state, which may have advanced between two calls.
    fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T;

    /// Whether this replica votes. Its own log shows a removal before the state does.
    fn is_voter(&self) -> bool;

    /// The time on a monotonic clock, µs. Its zero does not matter.
    fn now_us(&self) -> u64;

    /// The cluster's time, ms since 1970.
    fn now_ms(&self) -> u64;

    /// The followers that have a stream to this super.
    fn followers(&self) -> impl Iterator<Item = NodeId>;

    /// The address from which a follower's stream comes.
    fn source(&self, node: &NodeId) -> Option<Ip>;

    /// The longest time for which a follower's open ping or its answer has waited within this machine, µs.
    fn stream_lag_us(&self, node: &NodeId) -> u64;

    /// The time over which this super's followers spread their reconnects, ms.
    fn spread_ms(&self) -> u64;

    /// Number of all handshakes that the listener has rejected because of load.
    fn rejected_handshakes(&self) -> u64;

    /// Whether this machine has a route to an address, over an interface that is up.
    fn has_route(&self, to: Ip) -> bool;

    /// When the last message of each validator arrived, on the clock of [`Machine::now_us`].
    fn validator_messages_us(&self) -> Vec<u64>;

    /// Random bytes that no member can predict; `None` if there are none, which the driver must report.
    fn secret(&mut self) -> Option<[u8; 16]>;

    /// Starts to check the members' services. Dropping the result cancels the checks.
    fn start_checks(
        &mut self,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
    ) -> Self::Checks;

    /// Ends the checks at once. Those without a result are void.
    fn finish_checks(&self, checks: Self::Checks) -> (PartialChecks, Doubts);
}

/// The running checks of a round. They need I/O, so the driver carries them out. The report waits for them.
pub trait RoundChecks {
    /// Until when the report may wait, µs.
    fn deadline_us(&self) -> u64;

    /// Whether every check has its result.
    fn is_complete(&self, now_us: u64) -> bool;
}
