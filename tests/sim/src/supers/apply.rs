//! Applies committed entries on a super.

use std::sync::Arc;

use kernel::observe::rounds::leader::LeaderRounds;
use kernel::rules::time::clock::StateTime;
use kernel::{Command, LogIndex, Rejection, Reply, RoundId, testing};

use super::{KEPT_ENTRIES, SNAPSHOT_ENTRIES};
use crate::PlantedBug;
use crate::net::PeerMessage;
use crate::raft::{Config, Id, Payload, Role, Snapshot};
use crate::world::World;

impl World {
    /// Proposes the start of the term, after this super was elected as the leader.
    pub(super) fn became_leader(&mut self, id: Id) {
        let (term, leader) = {
            let sup = &mut self.supers[usize::from(id)];
            let node = sup.node;
            (sup.process_mut().expect("it runs").raft.term(), node)
        };
        self.count("leaders");
        self.log_event(|_| format!("super {id} leads term {term}"));
        self.oracle.check_elected(term, id);
        let now_ms = self.stamp(id);
        self.propose(id, Payload::Command(testing::start_term(term, leader, now_ms)));
    }

    /// Applies all committed entries.
    pub(super) fn apply(&mut self, id: Id) {
        loop {
            let sup = &mut self.supers[usize::from(id)];
            let Some(process) = sup.process_mut() else { return };
            // Drop the data of an earlier term, even if this super was elected again.
            let term = process.raft.term();
            if !process.leads() || process.lead.as_ref().is_some_and(|lead| lead.term().0 != term) {
                process.lead = None;
            }
            // The real Raft reports applied entries itself.
            let Some(raft) = process.raft.model() else { return };
            if process.applied >= raft.commit {
                break;
            }
            let index = process.applied + 1;
            let Some(entry) = raft.log.get(index).cloned() else {
                self.load_snapshot(id);
                continue;
            };
            process.applied = index;
            self.oracle.check_committed(index, entry.term, &entry.payload);
            let Some(process) = self.supers[usize::from(id)].process_mut() else { return };
            match &*entry.payload {
                Payload::Command(command) => self.apply_command(id, index, entry.term, command),
                Payload::Config(config) => {
                    process.config = (index, config.clone());
                    self.group_changed(id, config);
                }
            }
            let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
            self.oracle.check_same_state(id, index, state);
        }
        self.compact(id);
    }

    /// Loads the leader's snapshot, because the next entries were purged.
    fn load_snapshot(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let snapshot = process.raft.model().expect("only the model loads snapshots here").log.snapshot.clone();
        assert!(snapshot.index > process.applied, "a gap in the log of super {id}");
        process.applied = snapshot.index;
        process.config = snapshot.config.clone();
        self.replace_state(id, snapshot.state.clone());
    }

    /// Replaces a super's state by that of a snapshot.
    pub(crate) fn replace_state(&mut self, id: Id, state: kernel::State) {
        self.count("snapshots installed");
        self.log_event(|_| format!("super {id} installs a snapshot"));
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.state = state;
        let settled = process.state.rounds.settled;
        self.update_roster(id);
        self.observe(id, |observer, machine| {
            observer.handle_applied(machine);
            observer.handle_settlement(machine, settled);
        });
        self.update_followers(id);
    }

    pub(crate) fn apply_command(&mut self, id: Id, index: u64, term: u64, command: &Command) {
        let now_us = self.now_us;
        self.check_command(index, command);
        let node = self.supers[usize::from(id)].node;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let outcome = process.state.apply(LogIndex(index), command);
        let is_model = process.raft.model().is_some();
        if self.options.bug == PlantedBug::SettledTwice && is_model && id == 1 && outcome.reply.is_ok() {
            settle_again(&mut process.state, index, command);
        }
        process.clock.observe(StateTime::of(&process.state), now_us);
        self.observe(id, |observer, machine| observer.handle_applied(machine));

        let process = self.process_of(id);
        match command {
            Command::Settle(settle) if outcome.reply.is_ok() => {
                process.reports.retain(|(open, ..)| open.round > settle.round);
                self.observe(id, |observer, machine| observer.handle_settlement(machine, settle.round));
                self.update_followers(id);
            }
            Command::Settle(settle) => {
                if let Some(lead) = &mut process.lead {
                    lead.retry_settlement(settle.round, now_us + 50_000);
                }
            }
            Command::StartTerm(lead) if lead.leader == node && outcome.reply.is_ok() => {
                if process.leads() && process.raft.term() == lead.term.0 {
                    process.lead = Some(LeaderRounds::new(lead.term, now_us));
                    process.proposed_group = 0;
                    self.compare_clocks(id);
                    self.propose_supers(id);
                }
            }
            Command::UpdateSupers(_) => self.update_roster(id),
            Command::StartTerm(_)
            | Command::CreateCluster(_)
            | Command::Join(_)
            | Command::Leave(_)
            | Command::ReportOutdated(_)
            | Command::BannedHello(_)
            | Command::Claim(_)
            | Command::Operate(_)
            | Command::OperateIf(_)
            | Command::Owner(_)
            | Command::Approve(_)
            | Command::OperateOnce(_)
            | Command::Restore(_)
            | Command::Chunk(_)
            | Command::Stage(_)
            | Command::Ready(_)
            | Command::Order(_)
            | Command::Seal(_)
            | Command::SealStatement(_)
            | Command::Transfer(_)
            | Command::Evidence(_)
            | Command::ValidatorConnected(_)
            | Command::RenewAttempt(_)
            | Command::AddRecordFacts(_)
            | Command::RecordsReturned(_)
            | Command::SpotChecks(_)
            | Command::RecordBackup(_)
            | Command::ValidatorAhead(_)
            | Command::PolicyReadiness(_)
            | Command::RaiseLevel(_)
            | Command::AdjustTime(_)
            | Command::Unready(_) => {}
        }
        self.answer_proposal(id, index, term, outcome.reply);
    }

    fn answer_proposal(&mut self, id: Id, index: u64, term: u64, reply: Result<Reply, Rejection>) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let Some((proposed_term, to, number)) = process.proposals.remove(&index) else { return };
        // If another leader replaced the entry, the requester gets no answer and retries.
        if proposed_term == term {
            self.send_peer(id, to, &PeerMessage::Answer(number, Box::new(reply)));
        }
    }

    /// Handles a committed membership change.
    fn group_changed(&mut self, id: Id, config: &Config) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if !process.leads() {
            return;
        }
        if config.outgoing.is_some() {
            // A previous leader may have proposed another change, which is already in the log.
            if process.raft.model().is_some_and(|raft| raft.config.1 == *config) {
                let config = Config { outgoing: None, ..config.clone() };
                self.propose(id, Payload::Config(config));
            }
        } else if !config.votes(id) {
            self.log_event(|_| format!("super {id} left the group"));
            let process = self.supers[usize::from(id)].process_mut().expect("it runs");
            process.raft.model_mut().expect("only the model of Raft changes its members here").role = Role::Replica;
        } else {
            self.propose_supers(id);
        }
    }

    /// As the leader, proposes the list of supers if the state has an old one.
    pub(super) fn propose_supers(&mut self, id: Id) {
        let now_ms = self.stamp(id);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let (config_index, config) = process.config.clone();
        // The real Raft does this itself.
        if process.raft.model().is_none()
            || process.lead.is_none()
            || !process.leads()
            || config.outgoing.is_some()
            || process.proposed_group >= config_index.max(1)
        {
            return;
        }
        // The initial membership has index 0, but 0 in `proposed_group` means none.
        process.proposed_group = config_index.max(1);
        let supers: Vec<_> = config.voters.iter().map(|id| self.supers[usize::from(*id)].holder()).collect();
        let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
        let is_known = supers.len() == state.group.seats.len()
            && supers.iter().all(|new| state.group.seats.iter().any(|row| row.holder.node == new.node));
        if !is_known {
            self.propose(id, Payload::Command(testing::update_supers(config_index, supers, now_ms)));
        }
    }

    pub(super) fn update_roster(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        let seats = process.state.group.seats.iter();
        let roster: Arc<[Id]> = seats.filter_map(|row| self.by_key.get(&row.holder.node).copied()).collect();
        self.supers[usize::from(id)].process_mut().expect("it runs").roster = roster;
    }

    fn compact(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let index = process.applied;
        let Some(raft) = process.raft.model_mut() else { return };
        if index < raft.log.snapshot.index + SNAPSHOT_ENTRIES as u64 {
            return;
        }
        // A snapshot may only contain entries that are on the disk.
        let Some(term) = raft.log.term(index).filter(|_| raft.log.durable() >= index) else { return };
        let length = raft.log.len() as u64;
        let snapshot = Snapshot { index, term, config: process.config.clone(), state: process.state.clone() };
        raft.log.compact(Arc::new(snapshot), KEPT_ENTRIES);
        self.count("snapshots made");
        let bytes = self.oracle.state_bytes();
        let largest = self.counts.entry("largest state, bytes").or_default();
        *largest = (*largest).max(bytes);
        let longest = self.counts.entry("longest log").or_default();
        *longest = (*longest).max(length);
    }
}

/// The deliberate bug [`PlantedBug::SettledTwice`]: applies the settlement again.
fn settle_again(state: &mut kernel::State, index: u64, command: &Command) {
    if let Command::Settle(settle) = command
        && settle.round.0 % 50 == 7
    {
        state.rounds.for_test().settled = RoundId(settle.round.0 - 1);
        let _ = state.apply(LogIndex(index), command);
    }
}
