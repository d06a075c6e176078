//! Requests to the group: commands, reads and membership changes.

use std::collections::BTreeSet;

use kernel::model::rounds::SignedPartialReport;
use kernel::rules::group::divergence::Comparison;
use kernel::{Command, NodeId, State};
use raft::Group;

use super::Notification;
use super::notifications::CommandPurpose;
use crate::PlantedBug;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::supers::ProcessState;
use crate::world::World;

/// Probability of a read at each check of the operator, in basis points.
const READ_BP: u64 = 3_000;

/// The membership change that the operator wants.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MembershipChange {
    /// Make this super a voter.
    Add(Id),
    /// Remove this super.
    Remove(Id),
}

impl World {
    fn group(&self, id: Id) -> Option<&Group> {
        self.supers[usize::from(id)]
            .process_ref()
            .and_then(|process| process.raft.real())
            .and_then(|replica| replica.group())
    }

    /// Submits a command to the group through a super's own replica.
    pub(crate) fn submit(&mut self, id: Id, command: Command, purpose: CommandPurpose) {
        let run_number = self.supers[usize::from(id)].run_number;
        let Some(group) = self.group(id).cloned() else { return };
        let notify_tx = self.real.as_ref().expect("it is real").notify_tx.clone();
        if self.options.bug == PlantedBug::EarlyAnswer && matches!(purpose, CommandPurpose::Request(_)) {
            // A deliberate bug: answers from the local state before the command is committed.
            let process = self.supers[usize::from(id)].process_ref().expect("it runs");
            let mut state: State = process.state.clone();
            let answer = Box::new(Ok(state.apply(kernel::LogIndex(process.applied + 1), &command).reply));
            let _ = notify_tx.send(Notification::Answered { id, run_number, purpose, answer });
        }
        tokio::spawn(async move {
            let answer = Box::new(group.propose(command).await);
            // Fails only if the simulation has ended.
            let _ = notify_tx.send(Notification::Answered { id, run_number, purpose, answer });
        });
    }

    /// Lets the leader's replica compare the states behind the reports of a round, as the program does before it settles
    /// the round. No super of a simulation may have a wrong state, so none may be suspected of it.
    pub(crate) fn compare_states(&mut self, id: Id, reports: &[SignedPartialReport]) {
        let Some(Ok(comparison)) = self.group(id).map(|group| group.compare_states(reports)) else { return };
        if !matches!(&comparison, Comparison::Confirmed { differing } if differing.is_empty()) {
            self.oracle.report_violation(format!("super {id} doubts the state of a super: {comparison:?}"));
        }
    }

    /// The voters, as known to a super's replica.
    pub(crate) fn replica_voters(&self, id: Id) -> BTreeSet<Id> {
        let members = self.group(id).and_then(|group| group.members().ok()).unwrap_or_default();
        members
            .iter()
            .filter(|member| member.voter)
            .filter_map(|member| self.by_key.get(&member.key).copied())
            .collect()
    }

    /// Stores the membership change that the operator wants. [`World::operate_group`] carries it out.
    pub(crate) fn request_change(&mut self, wanted: MembershipChange) {
        self.log_event(|_| format!("the operator wants {wanted:?}"));
        self.real.as_mut().expect("it is real").wanted = Some(wanted);
    }

    pub(crate) fn has_wanted_change(&self) -> bool {
        self.real.as_ref().is_some_and(|real| real.wanted.is_some())
    }

    /// Reads from a random super, and continues a membership change.
    pub(crate) fn operate_group(&mut self) {
        self.read_from_random_super();
        let Some(leader) = self.leader() else { return };
        let real = self.real.as_ref().expect("it is real");
        let (Some(wanted), false) = (real.wanted, real.changing) else { return };
        let Some(group) = self.group(leader).cloned() else { return };
        let Ok(members) = group.members() else { return };
        let (MembershipChange::Add(id) | MembershipChange::Remove(id)) = wanted;
        let key = self.supers[usize::from(id)].node;
        let member = members.iter().find(|member| member.key == key);
        let is_done = match wanted {
            MembershipChange::Add(_) => member.is_some_and(|member| member.voter),
            MembershipChange::Remove(_) => member.is_none(),
        };
        if is_done {
            self.real.as_mut().expect("it is real").wanted = None;
            self.count("groups changed");
            self.oracle.record_fault(self.now_us);
            if let MembershipChange::Remove(id) = wanted {
                self.schedule_shutdown(id);
            }
            return;
        }
        let is_learner = member.is_some();
        self.oracle.record_fault(self.now_us);
        let real = self.real.as_mut().expect("it is real");
        real.changing = true;
        let notify_tx = real.notify_tx.clone();
        tokio::spawn(async move {
            let result = change(&group, wanted, key, is_learner).await;
            let _ = notify_tx.send(Notification::MembershipChanged { description: format!("{wanted:?}: {result}") });
        });
    }

    /// Sometimes does a linearizable read on a random super.
    fn read_from_random_super(&mut self) {
        let id = self.random.below(self.supers.len() as u64) as Id;
        if !self.random.chance_bp(READ_BP) {
            return;
        }
        if !matches!(self.supers[usize::from(id)].process_state, ProcessState::Up(_)) {
            return;
        }
        let Some(group) = self.group(id).filter(|group| group.read(State::is_created)).cloned() else { return };
        let real = self.real.as_ref().expect("it is real");
        let (notify_tx, acknowledged) = (real.notify_tx.clone(), real.acknowledged);
        let is_local = self.options.bug == PlantedBug::LocalRead;
        tokio::spawn(async move {
            if is_local || group.linearizable().await.is_ok() {
                let read_round = group.read(|state| state.rounds.settled);
                let _ = notify_tx.send(Notification::Read { id, read_round, acknowledged });
            }
        });
    }
}

async fn change(group: &Group, wanted: MembershipChange, key: NodeId, is_learner: bool) -> String {
    let changed = match wanted {
        MembershipChange::Add(id) if !is_learner => group.add(key, crate::net::address(id)).await,
        MembershipChange::Add(_) => group.promote(key).await,
        MembershipChange::Remove(_) => group.remove(key).await,
    };
    changed.map_or_else(|error| error.to_string(), |replica| format!("replica {replica}"))
}
