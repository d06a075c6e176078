//! The oracle knows the true state: which followers were up and could reach their supers, and what was committed and
//! acknowledged.
//!
//! It applies the committed log to a state of its own, compares every replica with it, and checks each settlement
//! against the true state. The first violation ends the run.

mod agreement;
mod claims;
mod conditions;
mod followers;
mod keys;
mod list;
mod liveness;
mod outages;
mod payouts;
mod pool;
mod promises;
mod rounds;
mod strikes;

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::model::rounds::OpenRound;
use kernel::{NodeId, RoundId, State, Term};

use crate::Micros;
use crate::raft::{Id, Payload};
use crate::world::World;

pub(crate) use claims::Ledger;
pub(crate) use pool::Exchange;

/// Maximum number of applied entries in a log: those between two snapshots, those kept before a snapshot, and a margin
/// for one flush.
const LOG_ENTRIES: u64 = 600;
/// Number of log entries that the oracle stores, with their hashes: more than any replica can be behind. For the same
/// number of seconds, it stores when rounds were opened.
const KEPT: u64 = 20_000;

/// The expected state of the cluster, and the first violation.
#[derive(Debug, Default)]
pub struct Oracle {
    /// The first violation.
    pub(crate) violation: Option<String>,
    /// Leaders by term.
    leaders: BTreeMap<u64, Id>,
    /// The committed log.
    log: BTreeMap<u64, (u64, Arc<Payload>)>,
    /// Entries up to this index are forgotten, because no replica is that far behind.
    dropped: u64,
    /// The state after the last committed entry.
    pub(crate) state: State,
    applied: u64,
    /// The state before each command since the last settlement that may change who is expected up, by its index.
    earlier_states: BTreeMap<u64, State>,
    hashes: BTreeMap<u64, u64>,
    /// Time when a leader opened a round.
    opened_us: BTreeMap<(Term, RoundId), Micros>,
    /// The round in which a member entered the queue.
    queued: BTreeMap<NodeId, RoundId>,
    /// The log index of each member's last goodbye that took effect.
    goodbyes: BTreeMap<NodeId, u64>,
    /// The last round after which a follower was banned.
    banned: BTreeMap<usize, RoundId>,
    /// Time of a follower's death, and the number of rounds since then. If other faults may delay the suspension, the
    /// number is `u32::MAX`.
    dead_rounds: BTreeMap<usize, (Micros, u32)>,
    /// Followers that have not been up with their new key yet, and the round that replaced the old one. Their grace
    /// period delays a suspension.
    awaited: BTreeMap<usize, RoundId>,
    /// The numbers of followers and listed members in the simulation.
    pub(crate) members: BTreeMap<NodeId, usize>,
    list: list::ListHistory,
    former_keys: Vec<NodeId>,
    ledger: Ledger,
    payouts: payouts::Payouts,
    pub(crate) pool: pool::PoolHistory,
    pub(crate) strikes: strikes::StrikeHistory,
    conditions: conditions::ConditionHistory,
    outages: outages::OutageHistory,
    promises: promises::Promises,
    /// Number of current faults of supers.
    pub(crate) active_faults: u32,
    /// Time when a fault of a super last began or ended.
    last_fault_us: Micros,
    /// Times of all settlements.
    settled_us: Vec<Micros>,
    /// Run, term and commit index of each super at the last check. With the real Raft, the applied index replaces the
    /// commit index.
    last_checked: BTreeMap<Id, (u32, u64, u64)>,
}

impl Oracle {
    /// Starts with the state of the new cluster.
    pub(crate) fn begin(&mut self, index: u64, state: &State) {
        (self.applied, self.dropped) = (index, index);
        self.state = state.clone();
    }

    /// Reports a violation. Only the first one is stored.
    pub(crate) fn report_violation(&mut self, violation: String) {
        self.violation.get_or_insert(violation);
    }

    /// Records that a fault of a super began or ended.
    pub(crate) fn record_fault(&mut self, now_us: Micros) {
        self.last_fault_us = self.last_fault_us.max(now_us);
    }

    /// Checks that each term has only one leader.
    pub(crate) fn check_elected(&mut self, term: u64, id: Id) {
        let leader = *self.leaders.entry(term).or_insert(id);
        if leader != id {
            self.report_violation(format!("supers {leader} and {id} lead term {term}"));
        }
    }

    /// Checks that a leader opens each round only once per term.
    pub(crate) fn check_opened(&mut self, open: &OpenRound, now_us: Micros) {
        if self.opened_us.insert((open.term, open.round), now_us).is_some() {
            self.report_violation(format!("round {} was opened twice in term {}", open.round, open.term));
        }
    }

    /// Forgets old entries that no replica needs.
    fn forget(&mut self) {
        self.dropped = self.applied.saturating_sub(KEPT).max(self.dropped);
        self.log = self.log.split_off(&self.dropped);
        self.hashes = self.hashes.split_off(&self.dropped);
        let now_us = self.opened_us.values().copied().max().unwrap_or_default();
        self.opened_us.retain(|_, opened_us| *opened_us + KEPT * crate::S > now_us);
    }

    /// Checks a committed entry of one replica: all replicas must have the same entry at this index.
    pub(crate) fn check_committed(&mut self, index: u64, term: u64, payload: &Arc<Payload>) {
        if index <= self.dropped {
            return;
        }
        if index <= self.applied && !self.log.contains_key(&index) {
            self.report_violation(format!(
                "entry {index} was applied by one replica, but not by replicas that applied later entries"
            ));
        }
        let (first_term, first) = self.log.entry(index).or_insert_with(|| (term, payload.clone()));
        if *first_term != term || !Arc::ptr_eq(first, payload) && **first != **payload {
            let first_term = *first_term;
            self.report_violation(format!(
                "entry {index} was committed in term {first_term}, and with other content in term {term}"
            ));
        }
    }
}

impl Oracle {
    /// Whether the committed entry at this index is a command.
    pub(crate) fn has_command(&self, index: u64) -> bool {
        self.log.get(&index).is_some_and(|(_, payload)| matches!(&**payload, Payload::Command(_)))
    }
}

impl World {
    /// The supers in the newest directory.
    pub(crate) fn roster(&self) -> Arc<[Id]> {
        self.oracle.state.group.seats.iter().filter_map(|row| self.by_key.get(&row.holder.node).copied()).collect()
    }

    /// Checks the invariants that hold after every event.
    pub(crate) fn check_invariants(&mut self) {
        for (id, sup) in self.supers.iter().enumerate() {
            let Some(process) = sup.process_ref() else { continue };
            let id = id as Id;
            let Some(raft) = process.raft.model() else {
                let term = process.raft.term();
                let before = self.oracle.last_checked.insert(id, (sup.run_number, term, process.applied));
                let has_decreased = |(run_number, last_term, applied)| {
                    run_number == sup.run_number && (term < last_term || process.applied < applied)
                };
                if before.is_some_and(has_decreased) {
                    self.oracle.report_violation(format!("super {id}: its term or applied index decreased"));
                }
                continue;
            };
            let before = self.oracle.last_checked.insert(id, (sup.run_number, raft.term, raft.commit));
            let count = process.applied.saturating_sub(raft.log.last() - raft.log.len() as u64);
            if count > LOG_ENTRIES {
                self.oracle.report_violation(format!("super {id} stores {count} applied entries"));
            }
            let is_consistent = process.applied <= raft.commit
                && raft.commit <= raft.log.last()
                && raft.log.durable() <= raft.log.last();
            if !is_consistent {
                let indexes = (process.applied, raft.commit, raft.log.durable(), raft.log.last());
                self.oracle.report_violation(format!(
                    "super {id}: inconsistent indexes (applied, committed, on disk, last): {indexes:?}"
                ));
            }
            let has_decreased = before.is_some_and(|(run_number, term, commit)| {
                raft.term < term || run_number == sup.run_number && raft.commit < commit
            });
            if has_decreased {
                self.oracle.report_violation(format!("super {id}: its term or commit index decreased"));
            }
        }
    }
}
