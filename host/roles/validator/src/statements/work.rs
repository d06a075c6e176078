//! The progress of a validator's checks, which outlives connections and leaders. Its checkpoint and its refusal also outlive
//! the process.

use std::io;
use std::io::ErrorKind;
use std::path::PathBuf;

use api::restore::lost_history_hint;
use api::status::AlertCode;
use compiler::replay::ReplayPolicies;
use kernel::base::envelope::STATEMENT_TYPE;
use kernel::base::plain;
use kernel::replay::audit::{Checkpoint, Cosigner, Refusal, RefusalState, Stop};
use kernel::{ClusterId, Digest, LogIndex, RoundId};
use local::files;
use net::keys::NodeKey;
use policy::Engine;
use store::{StoreError, pack_checkpoint, unpack_checkpoint, unpack_command, unpack_state};
use tokio::sync::watch;
use tonic::{Code, Status};
use wire::pb;
use wire::statements::{AuditReport, AuditStart, read_row};

use super::own_records::OwnRecords;
use super::{Progress, StatementSigner};

const CHECKPOINT_FILE: &str = "statements.checkpoint";
const REFUSAL_FILE: &str = "statements.refusal";
const RETRY_HINT: &str = "this validator retries within five minutes";

/// Why an attempt ended.
pub(super) enum Interruption {
    /// A call to the leader failed.
    Call(Status),
    /// The kernel does not continue.
    Stopped(Stop),
    /// A failure on this machine.
    Local(String),
    /// The validator has refused a round before the cluster was restored.
    EarlierRefusal,
}

impl Interruption {
    pub(super) fn undecodable(cause: &str) -> Self {
        Self::Local(format!("cannot decode the supers' history ({cause}); do they run a newer release?"))
    }
}

impl From<Stop> for Interruption {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

impl From<StoreError> for Interruption {
    fn from(error: StoreError) -> Self {
        let cause = if let StoreError::Damaged { what, .. } = &error { what.clone() } else { error.to_string() };
        Self::undecodable(&cause)
    }
}

pub(super) struct Work {
    key: NodeKey,
    cluster: ClusterId,
    engine: Engine,
    records: OwnRecords,
    /// Whether the last page ended early, at an outline with a record that this validator lacks.
    lacks_record: bool,
    folder: Option<PathBuf>,
    accepted: RoundId,
    /// The checkpoint that is stored.
    checkpoint: Option<Checkpoint>,
    /// The refusal that is stored.
    refusal: Option<Refusal>,
    is_loaded: bool,
    running: Option<Box<(Cosigner, ReplayPolicies)>>,
    report: AuditReport,
    progress: watch::Sender<Progress>,
}

impl Work {
    pub(super) fn new(signer: StatementSigner) -> Self {
        let StatementSigner { dialer, cluster, engine, records, folder, accepted, progress, .. } = signer;
        Self {
            key: dialer.key,
            cluster,
            engine,
            records: OwnRecords(records),
            lacks_record: false,
            folder,
            accepted,
            checkpoint: None,
            refusal: None,
            is_loaded: false,
            running: None,
            report: AuditReport::default(),
            progress,
        }
    }

    pub(super) const fn report(&self) -> &AuditReport {
        &self.report
    }

    pub(super) fn position(&self) -> Option<pb::AuditRoundsRequest> {
        let meta = &self.running.as_ref()?.0.state().meta();
        let takes_outlines = !self.lacks_record;
        Some(pb::AuditRoundsRequest { applied: meta.applied.0, settled: meta.settled.0, takes_outlines })
    }

    /// Reads the files, unless that was done. Returns the log index of the checkpoint; 0 = none.
    pub(super) fn load(&mut self) -> Result<u64, Interruption> {
        if !self.is_loaded {
            let checkpoint: Option<Checkpoint> = self.read(CHECKPOINT_FILE, unpack_checkpoint)?;
            self.checkpoint = checkpoint.filter(|stored| stored.statement.cluster == self.cluster);
            self.refusal = self.read(REFUSAL_FILE, unpack_checkpoint)?;
            self.is_loaded = true;

            if let Some(Checkpoint { statement, .. }) = &self.checkpoint {
                self.report.checked = statement.round;
                self.report.settlement = Some(statement.settlement);
                self.progress.send_modify(|progress| progress.checked = statement.round);
            }
        }

        match self.refusal.as_ref().map(|refusal| refusal.state(&self.cluster, self.accepted)) {
            Some(RefusalState::Final) => return Err(Interruption::EarlierRefusal),
            Some(RefusalState::Ended) => self.end_refusal()?,
            Some(RefusalState::Open) if self.report.problem.is_none() => self.show_stored_refusal(""),
            Some(RefusalState::Open) | None => {}
        }
        Ok(self.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.statement.index.0))
    }

    fn read<T>(&self, name: &str, unpack: fn(&[u8]) -> Option<T>) -> Result<Option<T>, Interruption> {
        let Some(folder) = &self.folder else { return Ok(None) };
        let failed = |why: &str| Interruption::Local(format!("cannot read {name}: {why}"));
        match std::fs::read(folder.join(name)) {
            Ok(bytes) => {
                unpack(&bytes).map(Some).ok_or_else(|| failed("it is damaged; delete it to start like a new validator"))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&error.to_string())),
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), Interruption> {
        let written = self.folder.as_ref().map_or(Ok(()), |folder| files::replace_file(&folder.join(name), bytes));
        written.map_err(|error| cannot_write(name, &error))
    }

    fn store_refusal(&mut self, refusal: Refusal) -> Result<(), Interruption> {
        if self.refusal.as_ref() != Some(&refusal) {
            self.write(REFUSAL_FILE, &pack_checkpoint(&refusal)?)?;
            self.refusal = Some(refusal);
        }
        Ok(())
    }

    fn end_refusal(&mut self) -> Result<(), Interruption> {
        match self.folder.as_ref().map(|folder| std::fs::remove_file(folder.join(REFUSAL_FILE))) {
            Some(Err(error)) if error.kind() != ErrorKind::NotFound => Err(cannot_write(REFUSAL_FILE, &error)),
            Some(_) | None => {
                self.refusal = None;
                Ok(())
            }
        }
    }

    pub(super) fn start(&mut self, start: AuditStart) -> Result<(), Interruption> {
        let Some((index, row)) = start.state else { return Ok(()) };
        let state = unpack_state(index, &row)?;
        let checkpoint = self.checkpoint.clone();
        let cosigner = Cosigner::start(self.cluster.clone(), state, start.sealed, checkpoint, self.accepted)?;
        if self.report.problem.is_none() {
            tracing::info!(from_round = cosigner.first_round().0, "checking rounds for statements");
        }
        self.running = Some(Box::new((cosigner, ReplayPolicies::new(self.engine.clone()).keeping_components())));
        Ok(())
    }

    /// Checks rounds and signs their statements. Returns a component that is needed to continue.
    pub(super) fn check(&mut self, page: pb::AuditRounds) -> Result<Option<Digest>, Interruption> {
        // Only a successful step puts the cosigner back, so none is used after a difference.
        let Some(mut running) = self.running.take() else { return Ok(None) };
        let (cosigner, policies) = &mut *running;

        let applied = self.apply_page(cosigner, policies, page);
        self.sign(cosigner)?;

        let missing = match (applied, policies.take_missing()) {
            (Ok(()), _) => None,
            (Err(Interruption::Stopped(Stop::PolicyUnavailable { .. })), Some(component)) => Some(component),
            (Err(interruption), _) => return Err(interruption),
        };
        self.running = Some(running);
        Ok(missing)
    }

    fn apply_page(
        &mut self,
        cosigner: &mut Cosigner,
        policies: &mut ReplayPolicies,
        page: pb::AuditRounds,
    ) -> Result<(), Interruption> {
        self.lacks_record = false;
        for round in page.rounds {
            let row = read_row(round.settlement.unwrap_or_default());
            let settlement = unpack_command(&row)?;
            cosigner.announce(row.0, &settlement)?;

            for row in round.commands {
                let index = LogIndex(row.index);
                let Some(command) = self.records.command(row, cosigner.state().records.counters.batch + 1)? else {
                    self.lacks_record = true;
                    return Ok(());
                };
                cosigner.apply(index, &command, policies)?;
            }

            if round.complete {
                cosigner.apply(row.0, &settlement, policies)?;
            }
            self.note_progress(cosigner)?;
        }
        Ok(())
    }

    fn note_progress(&mut self, cosigner: &Cosigner) -> Result<(), Interruption> {
        let state = cosigner.state();
        let settled = state.rounds.settled;
        if settled < cosigner.first_round() || settled <= self.report.checked {
            return Ok(());
        }

        self.report.checked = settled;
        self.report.settlement = Some(state.rounds.settled_digest);
        self.progress.send_modify(|progress| progress.checked = settled);
        match &self.refusal {
            Some(refusal) if settled <= refusal.round => return Ok(()),
            Some(_) => self.end_refusal()?,
            None => {}
        }

        self.report.is_difference = false;
        self.progress.send_replace(Progress { checked: settled, alert: None, has_result: true });
        if self.report.problem.take().is_some() {
            tracing::info!(round = settled.0, "checking rounds for statements again");
        }
        Ok(())
    }

    fn sign(&mut self, cosigner: &Cosigner) -> Result<(), Interruption> {
        if let Some(checkpoint) = cosigner.checkpoint().filter(|new| Some(*new) != self.checkpoint.as_ref()) {
            self.write(CHECKPOINT_FILE, &pack_checkpoint(checkpoint)?)?;
            self.checkpoint = Some(checkpoint.clone());
        }

        let signed = cosigner.statements().map(|due| (due.clone(), self.key.sign(STATEMENT_TYPE, &due.payload())));
        self.report.signatures = signed.collect();
        Ok(())
    }

    pub(super) fn add_component(&mut self, digest: Digest, bytes: Vec<u8>) -> Result<(), Interruption> {
        if self.running.as_mut().is_some_and(|running| running.1.add_component(bytes.into()) != digest) {
            return Err(Interruption::Local(format!("the leader does not send the component {digest}")));
        }
        Ok(())
    }

    pub(super) fn interrupt(&mut self, interruption: Interruption) {
        match interruption {
            Interruption::Call(status) => {
                // The streams to the supers report lost connections.
                tracing::debug!(code = ?status.code(), why = status.message(), "call for statements failed");
                if status.code() == Code::OutOfRange {
                    self.running = None;
                }
                return;
            }
            Interruption::Stopped(stop) => match Refusal::of(&stop, &self.cluster, self.accepted) {
                Some(refusal) => {
                    self.show_problem(stop.to_string(), refusal.is_difference, &self.refusal_hint());
                    if let Err(Interruption::Local(why)) = self.store_refusal(refusal) {
                        tracing::error!(why, "a restore of the cluster would end this refusal");
                    }
                }
                None if matches!(stop, Stop::NewerLevel(_)) => {
                    self.show_problem(stop.to_string(), false, "upgrade this validator");
                }
                None => self.show_problem(stop.to_string(), false, RETRY_HINT),
            },
            Interruption::Local(problem) => self.show_problem(problem, false, RETRY_HINT),
            Interruption::EarlierRefusal => self.show_stored_refusal(", and the cluster was restored since"),
        }
        self.running = None;
    }

    /// This is no refusal yet, because a restore ends the checkpoint.
    pub(super) fn show_lost_rounds(&mut self) {
        if self.report.problem.is_none() {
            let problem = format!("it has checked round {}, which the supers no longer have", self.report.checked);
            self.show_problem(problem, false, &format!("the supers' operator must {}", lost_history_hint()));
        }
    }

    fn show_stored_refusal(&mut self, remark: &str) {
        if let Some(Refusal { round, is_difference, .. }) = self.refusal {
            let found = if is_difference { "a difference in" } else { "a gap in history after" };
            self.show_problem(
                format!("it has found {found} round {round}{remark}"),
                is_difference,
                &self.refusal_hint(),
            );
        }
    }

    /// A validator signs no round twice, so it accepts nothing below its checkpoint.
    fn refusal_hint(&self) -> String {
        let least = self.checkpoint.as_ref().map(|own| format!(", at least {},", own.statement.round.next()));
        format!(
            "ask the supers' operator for the cause; to accept their results, set statements.accept_until_round to the \
             current round{} and restart this validator",
            least.unwrap_or_default()
        )
    }

    fn show_problem(&mut self, problem: String, is_difference: bool, hint: &str) {
        if self.report.problem.as_ref() != Some(&problem) {
            tracing::error!(problem, hint, "not signing statements");
        }

        let code = if is_difference { AlertCode::StatementRefused } else { AlertCode::StatementUnchecked };
        let alert = Some(code.alert(format!("this validator signs no statements: {}", plain::line(&problem)), hint));
        self.progress.send_replace(Progress { checked: self.report.checked, alert, has_result: true });
        self.report.problem = Some(problem);
        self.report.is_difference = is_difference;
    }
}

fn cannot_write(name: &str, error: &io::Error) -> Interruption {
    Interruption::Local(format!("cannot write {name}: {error}"))
}
