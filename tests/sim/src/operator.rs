//! The operator adds and removes supers, one membership change at a time. At least three supers remain, except
//! while a super with a damaged file is replaced.

use std::collections::BTreeSet;

use kernel::{Operation, testing};

use crate::raft::{Config, Id, Payload};
use crate::real::MembershipChange;
use crate::supers::ProcessState;
use crate::world::{Event, World};
use crate::{MS, Micros, S};

/// Interval between two checks of the group.
const CHECK_INTERVAL_US: Micros = 500 * MS;
/// Maximum number of machines in a run.
const MACHINES: usize = 12;

/// State of the operator.
#[derive(Debug, Default)]
pub(crate) struct Operator {
    target_voters: Option<BTreeSet<Id>>,
    /// Removed supers, with the time when they are shut down.
    shutdowns: Vec<(Micros, Id)>,
    /// Time when the operator last accepted a loss of members as real.
    accepted_us: Micros,
    /// The super with a flipped bit, until it is shut down.
    pub(crate) damaged: Option<Id>,
}

impl World {
    /// Starts adding a super, or removing the given one.
    pub(crate) fn change_group(&mut self, adds: bool, removed: Id) {
        let Some(leader) = self.leader() else { return };
        let mut voters = self.voters_of(leader);
        if self.is_group_changing() {
            return;
        }
        let mut change = MembershipChange::Remove(removed);
        if (adds || voters.len() <= 3) && voters.len() < 5 && self.supers.len() < MACHINES {
            let new = self.new_machine();
            self.restart(new);
            voters.insert(new);
            change = MembershipChange::Add(new);
        } else if voters.len() > 3 && voters.contains(&removed) {
            voters.remove(&removed);
        } else {
            return;
        }
        self.log_event(|_| format!("target group: {voters:?}"));
        if self.real.is_some() {
            return self.request_change(change);
        }
        self.operator.target_voters = Some(voters);
    }

    fn is_group_changing(&self) -> bool {
        self.operator.target_voters.is_some() || self.has_wanted_change() || self.operator.damaged.is_some()
    }

    /// Whether the group can lose this super, and there is a machine to replace it.
    pub(crate) fn can_replace(&self, id: Id) -> bool {
        let voters = self.leader().map(|leader| self.voters_of(leader)).unwrap_or_default();
        !self.is_group_changing() && voters.len() >= 3 && voters.contains(&id) && self.supers.len() < MACHINES
    }

    /// The voters, as known to a super.
    pub(crate) fn voters_of(&self, id: Id) -> BTreeSet<Id> {
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        match process.raft.model() {
            Some(raft) => raft.config.1.voters.clone(),
            None => self.replica_voters(id),
        }
    }

    /// Schedules the shutdown of a removed super.
    pub(crate) fn schedule_shutdown(&mut self, id: Id) {
        self.operator.shutdowns.push((self.now_us + 5 * S, id));
    }

    /// After faults have stopped, a remaining loss of members is real, so the operator accepts it.
    fn accept_losses(&mut self) {
        let now_us = self.now_us;
        let needs_accept = u64::from(self.oracle.state.rounds.suspect_rounds) >= self.plan.settings.suspect_rounds;
        let is_due =
            now_us > self.plan.faults_end_us + 15 * self.interval_us && now_us > self.operator.accepted_us + 5 * S;
        let Some(leader) = self.leader().filter(|_| needs_accept && is_due) else { return };
        self.operator.accepted_us = now_us;
        self.count("losses accepted");
        let accept = testing::operate(Operation::AcceptRound, "", self.oracle.state.clock.stamp_ms);
        self.propose(leader, Payload::Command(accept));
    }

    /// Checks the group and continues a membership change.
    pub(crate) fn run_operator(&mut self) {
        let now_us = self.now_us;
        self.schedule(now_us + self.plan.slowdown() * CHECK_INTERVAL_US, Event::Operator);
        for (_, id) in self.operator.shutdowns.extract_if(.., |(at_us, _)| *at_us <= now_us).collect::<Vec<_>>() {
            self.log_event(|_| format!("super {id} shuts down"));
            self.crash(id, false, false);
            self.supers[usize::from(id)].process_state = ProcessState::Retired;
            self.operator.damaged.take_if(|damaged| *damaged == id);
        }
        self.watch_followers();
        self.accept_losses();
        // Planning a sync takes long, and this scenario never changes its list.
        if !self.is_shipped() || !self.is_list_complete() {
            self.keep_list();
        }
        if self.options.closes_payouts {
            self.run_payouts();
        }
        if self.real.is_some() {
            if self.leader().is_some_and(|leader| self.voters_of(leader).len() == 2) {
                self.change_group(true, 0);
            }
            return self.operate_group();
        }
        let Some(wanted) = self.operator.target_voters.clone() else { return };
        let Some(leader) = self.leader() else { return };
        let process = self.supers[usize::from(leader)].process_ref().expect("it leads");
        let raft = process.raft.model().expect("a group of the model");
        let (index, config) = raft.config.clone();
        if index > process.applied || config.outgoing.is_some() {
            return;
        }
        if config.voters == wanted {
            self.operator.target_voters = None;
            self.count("groups changed");
            self.oracle.record_fault(now_us);
            let removed: Vec<Id> = (0..self.supers.len() as Id).filter(|id| !wanted.contains(id)).collect();
            self.operator.shutdowns.extend(removed.into_iter().map(|id| (now_us + 5 * S, id)));
            return;
        }
        let new: BTreeSet<Id> = wanted.difference(&config.voters).copied().collect();
        let learners: BTreeSet<Id> = new.clone();
        let next = if config.learners != learners {
            Config { learners, ..config }
        } else if new.iter().all(|id| raft.is_caught_up(*id)) {
            Config { voters: wanted, outgoing: Some(config.voters), learners: BTreeSet::new() }
        } else {
            return;
        };
        self.oracle.record_fault(now_us);
        self.propose(leader, Payload::Config(next));
        self.drive(leader);
    }
}
