//! Finds the work that the network has stopped doing, such as paying points or sealing records.
//!
//! The status route and the summary of the network's health both use `RecordsState`, so they agree.

use std::collections::BTreeSet;
use std::fmt;

use api::status::{Stoppage, tolerated_failures};
use kernel::State;
use kernel::model::policies::Slot;
use supernode::alerts::Health;

/// Only the leader knows which batches are stuck. Without its report, a batch counts as stuck after this wait, ms.
const STUCK_MS: u64 = 60_000;
/// A signing policy works if it has accepted a record in this many of the latest batches. Otherwise anybody could lower
/// the verdict on the network with one bad record.
const LATEST_BATCHES: usize = 3;

/// Whether records are sealed, as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RecordsState {
    Ok,
    NoSpareValidator,
    NoValidators,
    LostHistory,
    NoMajority,
    NoPolicy,
    FailingPolicy,
    TooFewConnected,
    TooFewSigning,
    Stuck { batch: u64 },
}

impl RecordsState {
    pub(crate) fn of(state: &State, health: &Health) -> Self {
        let has_leader_report = health.leaders_validators.is_some();
        let stuck = match health.stuck_batches.first() {
            Some(batch) => Some(*batch),
            None if health.leads || has_leader_report => None,
            None => overdue_batch(state),
        };
        let connected = health.leaders_validators.as_ref().map_or_else(|| health.connected_validators(), BTreeSet::len);
        let validators = state.records.validators.set.len();

        // The first state that applies is reported.
        if state.has_lost_records() {
            Self::LostHistory
        } else if validators > 0 && !has_leader_report && health.lost_majority().is_some() {
            Self::NoMajority
        } else if let Some(batch) = stuck {
            Self::Stuck { batch }
        } else if validators == 0 {
            Self::NoValidators
        } else if state.slot(Slot::Signing).row.active.is_none() {
            Self::NoPolicy
        } else if connected < health.quorum {
            Self::TooFewConnected
        } else if health.signing_validators() < health.quorum {
            Self::TooFewSigning
        } else if is_signing_broken(state) {
            Self::FailingPolicy
        } else if state.quorum() == validators {
            Self::NoSpareValidator
        } else {
            Self::Ok
        }
    }
}

/// The field `records` of the status.
impl fmt::Display for RecordsState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => f.write_str("ok"),
            Self::NoSpareValidator => f.write_str("tolerates no failure"),
            Self::NoValidators => f.write_str("no validators"),
            Self::LostHistory => f.write_str("lost history"),
            Self::NoMajority => f.write_str("no majority of the supers"),
            Self::NoPolicy => f.write_str("no policy"),
            Self::FailingPolicy => f.write_str("failing policy"),
            Self::TooFewConnected => f.write_str("too few validators connected"),
            Self::TooFewSigning => f.write_str("too few validators can sign"),
            Self::Stuck { batch } => write!(f, "stuck({batch})"),
        }
    }
}

/// The oldest unsealed batch, if it has waited longer than `STUCK_MS`.
fn overdue_batch(state: &State) -> Option<u64> {
    let oldest = state.records.batches.get(state.records.contents.keys().next()?)?;
    let is_overdue = state.rounds.settled_ms.saturating_sub(oldest.ordered_ms) > STUCK_MS;
    is_overdue.then_some(oldest.number)
}

/// Whether the active signing policy has failed recently, and accepted no record in its latest sealed batches.
fn is_signing_broken(state: &State) -> bool {
    let Some(failure) = state.recent_failure(Slot::Signing) else { return false };
    if state.slot(Slot::Signing).row.active != Some(failure.policy) {
        return false;
    }

    let batches = state.records.batches.values().rev().take_while(|batch| batch.policy == failure.policy);
    let mut seals = batches.filter_map(|batch| batch.sealed.as_ref()).take(LATEST_BATCHES);
    // An accepted record has the code 0.
    !seals.any(|seal| seal.codes.contains(&0))
}

/// The work that the network does not do. A network without validators is not meant to seal records.
pub(crate) fn stoppages(state: &State, health: &Health) -> Vec<Stoppage> {
    let mut all = Vec::new();

    let reward = &state.slot(Slot::Reward).row;
    if health.stopped_pay.is_some() || reward.faults_in_a_row.is_some() {
        all.push(Stoppage::Pay);
    } else if reward.active.is_some() && state.is_pay_idle() {
        all.push(Stoppage::IdlePay);
    }

    match RecordsState::of(state, health) {
        RecordsState::Ok | RecordsState::NoSpareValidator | RecordsState::NoValidators => {}
        RecordsState::FailingPolicy => all.push(Stoppage::Signing),
        RecordsState::LostHistory
        | RecordsState::NoMajority
        | RecordsState::NoPolicy
        | RecordsState::TooFewConnected
        | RecordsState::TooFewSigning
        | RecordsState::Stuck { .. } => {
            all.push(Stoppage::Sealing);
        }
    }

    // A single super never tolerates a failure. The operator chose that, so it is no stoppage.
    let (voters, answering) = health.voters();
    let working = answering.map(|answering| answering.saturating_sub(health.idle_voters()));
    if voters > 1 && tolerated_failures(voters, working) == 0 {
        all.push(Stoppage::Failover);
    }
    all
}
