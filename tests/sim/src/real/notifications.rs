//! Handles notifications from real replicas.

use std::sync::Arc;

use kernel::{Command, Rejection, Reply, RoundId};
use raft::{Group, GroupError, Leadership};

use crate::raft::{Id, Payload};
use crate::world::World;

/// A notification from a process.
#[derive(Debug)]
pub(crate) enum Notification {
    /// The replica was opened, or failed to open.
    Opened {
        id: Id,
        run_number: u32,
        group: Box<Result<Group, String>>,
    },
    /// Entries were applied. `membership_index` is the index of the last membership entry.
    /// `installed`: the replica installed a snapshot instead.
    Applied {
        id: Id,
        run_number: u32,
        index: u64,
        membership_index: u64,
        installed: bool,
    },
    LeadershipChanged {
        id: Id,
        run_number: u32,
        leadership: Leadership,
    },
    /// The replica stopped with an error.
    Failed {
        id: Id,
        run_number: u32,
        error: String,
    },
    /// The result of a command.
    Answered {
        id: Id,
        run_number: u32,
        purpose: CommandPurpose,
        answer: Box<Result<Result<Reply, Rejection>, GroupError>>,
    },
    /// A linearizable read returned `read_round` as the last settled round. The settlement of the round `acknowledged`
    /// was acknowledged before the read.
    Read {
        id: Id,
        read_round: RoundId,
        acknowledged: RoundId,
    },
    /// A membership change ended.
    MembershipChanged {
        description: String,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum CommandPurpose {
    /// Settles a round.
    Round(RoundId),
    /// A follower waits for the answer to this request.
    Request(u64),
    /// No one waits for an answer.
    Nothing,
}

impl CommandPurpose {
    /// The purpose of a command that no follower requested.
    pub(crate) fn of(command: &Command) -> Self {
        if let Command::Settle(settle) = command { Self::Round(settle.round) } else { Self::Nothing }
    }
}

impl World {
    pub(crate) fn handle_notification(&mut self, notification: Notification) {
        let is_current = |id: Id, run_number: u32, world: &Self| {
            let sup = &world.supers[usize::from(id)];
            sup.run_number == run_number && sup.process_ref().is_some()
        };
        match notification {
            Notification::Opened { id, run_number, group } => match *group {
                Ok(group) if is_current(id, run_number, self) => self.handle_opened(id, run_number, group),
                // The process was killed while the replica opened.
                Ok(group) => drop(tokio::spawn(async move { group.kill().await })),
                Err(error) if is_current(id, run_number, self) => self.handle_failure(id, &error),
                Err(_) => {}
            },
            Notification::Applied { id, run_number, index, membership_index, installed } => {
                self.update_digest([11, id.into(), index << 1 | u64::from(installed)]);
                self.check_applied_index(id, index, is_current(id, run_number, self));
                if is_current(id, run_number, self) {
                    self.handle_applied(id, index, membership_index, installed);
                    self.drive(id);
                }
            }
            Notification::LeadershipChanged { id, run_number, leadership } => {
                self.update_digest([12, id.into(), leadership.term.0 << 1 | u64::from(leadership.ready)]);
                if is_current(id, run_number, self) {
                    self.handle_leadership(id, leadership);
                    self.drive(id);
                }
            }
            Notification::Failed { id, run_number, error } => {
                if is_current(id, run_number, self) {
                    self.handle_failure(id, &error);
                }
            }
            Notification::Answered { id, run_number, purpose, answer } => {
                self.handle_group_answer(id, run_number, purpose, *answer)
            }
            Notification::Read { id, read_round, acknowledged } => {
                self.update_digest([14, id.into(), read_round.0]);
                self.count("reads");
                if read_round < acknowledged {
                    let violation = format!(
                        "a read on super {id} returned round {read_round} after round {acknowledged} was acknowledged"
                    );
                    self.oracle.report_violation(violation);
                }
            }
            Notification::MembershipChanged { description } => {
                self.log_event(|_| description);
                self.real.as_mut().expect("this simulation runs real Raft replicas").changing = false;
            }
        }
    }

    fn handle_opened(&mut self, id: Id, run_number: u32, group: Group) {
        self.update_digest([13, id.into(), run_number.into()]);
        self.real.as_ref().expect("this simulation runs real Raft replicas").serve(id, run_number, &group);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        process.raft.real_mut().expect("this simulation runs real Raft replicas").opened(group);
        self.log_event(|_| format!("super {id} is open"));
    }

    fn handle_leadership(&mut self, id: Id, leadership: Leadership) {
        let node = self.supers[usize::from(id)].node;
        // A new leader is first reported as not ready. Ignore the second notification, so that it counts once.
        if leadership.leader != Some(node) || leadership.ready {
            return;
        }
        self.count("leaders");
        self.log_event(|_| format!("super {id} leads term {}", leadership.term));
        self.oracle.check_elected(leadership.term.0, id);
    }

    /// Reads newly applied entries from the store and checks them.
    fn handle_applied(&mut self, id: Id, index: u64, membership_index: u64, installed: bool) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if process.config.0 < membership_index {
            process.config.0 = membership_index;
            self.count("memberships applied");
        }
        if installed {
            return self.handle_installed(id);
        }
        loop {
            let process = self.supers[usize::from(id)].process_mut().expect("it runs");
            if process.applied >= index || self.oracle.violation.is_some() {
                break;
            }
            process.applied += 1;
            let at = process.applied;
            let command = process.raft.real().expect("this simulation runs real Raft replicas").entry(at);
            match command {
                Err(error) => return self.handle_failure(id, &error.to_string()),
                Ok(Some(command)) => self.apply_entry(id, at, command),
                Ok(None) if self.oracle.has_command(at) => {
                    return self
                        .oracle
                        .report_violation(format!("super {id} skipped entry {at}, which others have applied"));
                }
                Ok(None) => {}
            }
        }
        self.compare(id);
    }

    fn apply_entry(&mut self, id: Id, at: u64, command: Command) {
        let payload = Arc::new(Payload::Command(command));
        // The store keeps no terms, so pass term 0. Comparing the commands is enough: equal commands have equal effects.
        self.oracle.check_committed(at, 0, &payload);
        if let Payload::Command(command) = &*payload {
            self.apply_command(id, at, 0, command);
        }
        let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
        self.oracle.check_same_state(id, at, state);
    }

    /// Copies the state of an installed snapshot from the replica.
    fn handle_installed(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let replica = process.raft.real().expect("this simulation runs real Raft replicas");
        // Both reads see the same entry, because nothing runs between them.
        let (applied, state) = (replica.applied(), replica.read(Clone::clone));
        let Some(state) = state else { return };
        let applied = match applied {
            Ok(applied) => applied,
            Err(error) => return self.handle_failure(id, &error.to_string()),
        };
        process.applied = applied;
        self.replace_state(id, state);
        let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
        self.oracle.check_same_state(id, applied, state);
    }

    /// Compares the replica's state in memory with the one computed from its log.
    fn compare(&mut self, id: Id) {
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        let replica = process.raft.real().expect("this simulation runs real Raft replicas");
        let is_same = replica
            .applied()
            .is_ok_and(|applied| applied == process.applied)
            .then(|| replica.read(|state| state.canonical_bytes() == process.state.canonical_bytes()))
            .flatten();
        if is_same == Some(false) {
            let at = process.applied;
            self.oracle.report_violation(format!("super {id} has a wrong state at entry {at}"));
        }
    }

    fn handle_group_answer(
        &mut self,
        id: Id,
        run_number: u32,
        purpose: CommandPurpose,
        answer: Result<Result<Reply, Rejection>, GroupError>,
    ) {
        self.update_digest([15, id.into(), u64::from(answer.is_ok())]);
        let answer = answer.ok();
        if answer.is_none() {
            self.count("commands without an answer");
            self.handle_missing_answer(id, run_number, purpose);
        }
        if let CommandPurpose::Round(round) = purpose
            && answer.as_ref().is_some_and(Result::is_ok)
        {
            let real = self.real.as_mut().expect("this simulation runs real Raft replicas");
            real.acknowledged = real.acknowledged.max(round);
            if self.oracle.state.rounds.settled < round {
                self.oracle.report_violation(format!("round {round} was acknowledged but is not settled"));
            }
        }
        let sup = &self.supers[usize::from(id)];
        if let CommandPurpose::Request(number) = purpose
            && sup.run_number == run_number
            && matches!(sup.process_state, crate::supers::ProcessState::Up(_))
        {
            self.handle_answer(id, number, answer);
            self.drive(id);
        }
    }

    fn handle_missing_answer(&mut self, id: Id, run_number: u32, purpose: CommandPurpose) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        if let CommandPurpose::Round(round) = purpose
            && sup.run_number == run_number
            && let Some(process) = sup.process_mut()
            && let Some(lead) = &mut process.lead
        {
            // It is unknown whether the settlement was committed. If not, the leader settles the round again.
            lead.retry_settlement(round, now_us + 50_000);
        }
    }
}
