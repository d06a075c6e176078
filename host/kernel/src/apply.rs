//! Applies a command of the log, which is the only way to change the state of a cluster.
//!
//! `apply` is total: it never fails, waits, logs or reads a clock. A rejection is a reply. `apply` reads only the state
//! and the command. Settings are in the state, and time is a field that the leader sets.

use crate::{Command, Effects, Feature, LogIndex, Mode, Outcome, Rejection, Reply, State};

pub mod idempotency;
pub mod level;
pub mod operate;
pub mod repeats;
pub mod tags;

impl State {
    /// Applies one command of the log. Every command has an outcome.
    pub fn apply(&mut self, index: LogIndex, command: &Command) -> Outcome {
        let mut outcome = self.apply_together(index, command);
        self.write_shared(&mut outcome.writes);
        outcome
    }

    /// Like [`State::apply`], for a command that is stored together with others. Its writes lack the shared rows,
    /// which the caller adds once, after the last command, with [`State::write_shared`].
    pub fn apply_together(&mut self, index: LogIndex, command: &Command) -> Outcome {
        self.execute(Effects::new(index, Mode::Stored), command)
    }

    pub(crate) fn execute(&mut self, mut effects: Effects, command: &Command) -> Outcome {
        // A simulation gets its commands from a state that has checked them, and changes their amounts.
        let authentic = if effects.mode == Mode::Simulated { Ok(()) } else { self.authenticate(command, &mut effects) };
        self.execute_authentic(effects, authentic.map(|()| command))
    }

    /// The part of `apply` after the proof of a signed request is checked.
    pub(crate) fn execute_authentic(&mut self, mut effects: Effects, command: Result<&Command, Rejection>) -> Outcome {
        let reply = command.and_then(|command| self.dispatch(command, &mut effects));
        self.group.note_applied(effects.index);

        for (old_owner, new_owner) in self.members.store_changes(&mut effects) {
            self.inherit_usage(old_owner, new_owner);
        }
        self.store_changes(&mut effects);
        effects.into_outcome(reply)
    }

    fn dispatch(&mut self, command: &Command, effects: &mut Effects) -> Result<Reply, Rejection> {
        effects.author = command.author().filter(|_| self.has(Feature::NamedOperators)).cloned();
        let is_created = self.is_created();

        match command {
            Command::CreateCluster(create) if !is_created => self.create_cluster(create),
            Command::CreateCluster(_) => Err(Rejection::AlreadyFounded),
            _ if !is_created => Err(Rejection::ClusterNotCreated),
            Command::StartTerm(start) => self.start_term(start, effects),
            Command::Join(join) => self.join(join, effects),
            Command::Leave(leave) => self.leave(leave),
            Command::ReportOutdated(outdated) => self.mark_outdated(outdated),
            Command::BannedHello(node) => Ok(self.note_banned_hello(*node)),
            Command::Settle(settle) => self.settle(settle, effects),
            Command::Claim(claim) => self.claim(claim, effects),
            Command::Owner(request) => self.apply_owner_request(request, effects),
            Command::Approve(approval) => self.approve(approval, effects),
            Command::Operate(operate) => self.operate(operate, effects),
            Command::Chunk(chunk) => self.store_chunk(chunk),
            Command::Stage(stage) => self.stage(stage, effects),
            Command::Ready(ready) => self.mark_ready(*ready, effects),
            Command::Unready(unready) => self.mark_unready(unready, effects),
            Command::UpdateSupers(supers) => self.update_supers(supers, effects),
            Command::OperateIf(conditional) => self.operate_if(conditional.tag, &conditional.operate, effects),
            Command::Restore(restore) => self.restore(restore, effects),
            Command::Order(order) => self.order(order, effects),
            Command::Seal(seal) => self.seal(seal, effects),
            Command::SealStatement(seal) => self.seal_statement(seal, effects),
            Command::Transfer(transfer) => self.transfer(transfer, effects),
            Command::Evidence(evidence) => self.apply_evidence(evidence, effects),
            Command::ValidatorConnected(connected) => self.mark_connected(*connected),
            Command::AddRecordFacts(facts) => self.add_record_facts(facts, effects),
            Command::RecordsReturned(records) => self.note_returned_records(records, effects),
            Command::RenewAttempt(renewal) => self.renew_attempt(renewal, effects),
            Command::PolicyReadiness(readiness) => self.store_readiness(readiness, effects),
            Command::RaiseLevel(raise) => self.raise_level(raise.level, raise.now_ms, effects),
            Command::AdjustTime(adjust) => self.adjust_time(adjust, effects),
            Command::SpotChecks(checks) => self.store_spot_checks(checks, effects),
            Command::RecordBackup(backup) => self.record_backup(*backup),
            Command::ValidatorAhead(ahead) => self.note_validator_ahead(ahead, effects),
            Command::OperateOnce(once) => self.operate_once(once, effects),
        }
    }
}
