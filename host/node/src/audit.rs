//! Reads a store's history for an audit.
//!
//! The audit begins with the creation of the cluster, or else at the oldest *keyframe*, a stored copy of the state.
//! [`kernel::replay::audit`] applies all later commands again, and so *derives* a state. It compares the results with the
//! stored rows, with each later keyframe, and at last with the stored state. The first *difference* ends the audit.

use std::collections::VecDeque;

use compiler::replay::ReplayPolicies;
use kernel::model::points::{Payout, Statement};
use kernel::replay::audit::summary::Summary;
use kernel::replay::audit::{Auditor, Difference, Stop, Totals};
use kernel::{ClusterId, Command, LogIndex, RoundId, State};
use policy::Engine;
use store::{HistoryRows, Store, StoreError, unpack_command};
use views::name_of;

/// Bytes of commands that are read at a time.
const READ_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct AuditResult {
    /// The cluster of the store.
    pub cluster: ClusterId,
    /// The audit took the state after this round as given; 0 = the audit began with the creation of the cluster.
    pub trusted_until: RoundId,
    /// The last settled round in the store.
    pub last_round: RoundId,
    /// The work up to the end, or up to the difference.
    pub totals: Totals,
    /// Number of members in the derived state.
    pub members: usize,
    /// Number of wallets in the derived state.
    pub wallets: usize,
    /// The first round in which a policy could not run here, with the cause.
    pub first_skipped: Option<String>,
    /// The first difference.
    pub difference: Option<Box<Difference>>,
    /// The name of the node in `difference`.
    pub name: Option<String>,
    /// What happened to the points, up to the end or up to the difference.
    pub summary: Summary,
    /// The cluster's time where the audit ended, ms since 1970.
    pub to_ms: u64,
    /// All payouts up to that time, also those from before the audit began.
    pub payouts: Vec<Payout>,
    /// The last sealed statement, if history has it.
    pub statement: Option<Statement>,
}

/// Why an audit has no result.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// A row is damaged, or the disk failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// History has neither a keyframe nor the creation of the cluster.
    #[error("history has no state from which its commands can be replayed")]
    NoStart,
    /// This release cannot continue.
    #[error(transparent)]
    Stopped(#[from] Stop),
}

/// Audits all history of a store that no node is writing to. `progress` gets the numbers of finished and of all rounds.
///
/// # Errors
/// [`AuditError`]. A difference is no error.
pub fn audit(store: &Store, engine: Engine, progress: &mut dyn FnMut(u64, u64)) -> Result<AuditResult, AuditError> {
    let stored = store.load()?;
    let mut keyframes = VecDeque::from(store.replay_starts()?);
    let start = keyframe(store, keyframes.pop_front().ok_or(AuditError::NoStart)?)?;

    let mut policies = ReplayPolicies::new(engine);
    // Later components are in the commands that uploaded them.
    for digest in start.policies.components.keys() {
        if let Some(bytes) = store.past_component(*digest)? {
            policies.add_component(bytes);
        }
    }

    let rows = store.history_rows(start.group.applied)?;
    let summary = Summary::new(&start);
    let mut replay =
        Replay { store, summary, auditor: Auditor::new(start), policies, rows, keyframes, first_skipped: None };
    let difference = match replay.run(&stored, progress) {
        Ok(()) => None,
        Err(AuditError::Stopped(Stop::Difference(difference))) => Some(difference),
        Err(error) => return Err(error),
    };

    let derived = replay.auditor.state();
    let sealed = derived.ledger.statement.map(|link| store.sealed_statement(link, link.round)).transpose()?.flatten();
    Ok(AuditResult {
        summary: replay.summary,
        to_ms: derived.clock.stamp_ms,
        payouts: derived.ledger.payouts.values().cloned().collect(),
        statement: sealed.map(|sealed| sealed.statement),
        cluster: stored.group.cluster.clone(),
        trusted_until: replay.auditor.trusted_until().min(stored.rounds.settled),
        last_round: stored.rounds.settled,
        totals: replay.auditor.totals(),
        members: derived.members.len(),
        wallets: derived.ledger.wallets.len(),
        first_skipped: replay.first_skipped,
        name: difference.as_ref().and_then(|found| name_of(derived, &found.node?)),
        difference,
    })
}

fn keyframe(store: &Store, index: LogIndex) -> Result<State, AuditError> {
    store.state_at(index)?.ok_or(AuditError::NoStart)
}

struct Replay<'a> {
    store: &'a Store,
    auditor: Auditor,
    summary: Summary,
    policies: ReplayPolicies,
    rows: HistoryRows,
    /// Keyframes that are not compared yet.
    keyframes: VecDeque<LogIndex>,
    first_skipped: Option<String>,
}

impl Replay<'_> {
    fn run(&mut self, stored: &State, progress: &mut dyn FnMut(u64, u64)) -> Result<(), AuditError> {
        let first = self.auditor.state().rounds.settled;
        loop {
            let state = self.auditor.state();
            progress(state.rounds.settled.since(first), stored.rounds.settled.since(first));

            let round = state.rounds.settled.next();
            let packed = self.store.packed_round(state.group.applied, round, READ_BYTES)?.ok_or(AuditError::NoStart)?;
            let settlement =
                packed.settlement.map(|row| unpack_command(&row).map(|command| (row.0, command))).transpose()?;

            if let Some((index, command)) = &settlement {
                self.auditor.announce(*index, command)?;
            }
            for row in &packed.commands {
                self.apply(row.0, &unpack_command(row)?, None)?;
            }

            // A round with many commands takes several reads.
            if !packed.is_complete {
                continue;
            }
            match settlement {
                Some((index, command)) => self.apply(index, &command, Some(round))?,
                None => return self.compare_end(stored),
            }
        }
    }

    fn compare_end(&self, stored: &State) -> Result<(), AuditError> {
        self.auditor.compare_state(stored)?;
        for payout in self.auditor.state().ledger.payouts.values() {
            self.auditor.compare_payout(payout, &self.store.all_payout_rows(payout.number)?)?;
        }
        Ok(())
    }

    fn apply(&mut self, index: LogIndex, command: &Command, settled: Option<RoundId>) -> Result<(), AuditError> {
        let mut outcome = self.auditor.apply(index, command, &mut self.policies);
        // If a policy cannot run here, the audit continues with the decisions that history has.
        if let Err(stop @ Stop::PolicyUnavailable { .. }) = &outcome {
            self.first_skipped = Some(stop.to_string());
            self.auditor.skip_policies();
            outcome = self.auditor.apply(index, command, &mut self.policies);
        }

        let outcome = outcome?;
        let is_derived = settled.is_none_or(|round| self.auditor.has_derived(round));
        self.summary.add(command, &outcome, self.auditor.state(), is_derived);

        self.auditor.compare_rows(self.rows.take(index, settled)?, outcome)?;
        if let Some(index) = self.keyframes.pop_front_if(|next| *next <= index) {
            self.auditor.compare_state(&keyframe(self.store, index)?)?;
        }
        Ok(())
    }
}
