//! Fills a node's gaps. The directory says which records are sealed. If some are missing here, the node asks each
//! validator what it stores, and copies them from any that has them. A node without gaps asks only once an hour.

use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::join_all;
use kernel::model::records::RecordSet;
use kernel::rules::records::copies::{Holdings, WithdrawnClaims};
use kernel::rules::records::retention::deleted_by_all;
use local::retry::RetryDelay;
use store::StoreError;
use tokio::time::{Instant, sleep, sleep_until};
use wire::records::Wanted;

use super::stream::{StreamEnd, StreamReader};
use super::{RecordSync, SyncMode, random_number};

/// The first wait before a gap is tried again. It doubles up to the limit of the node's role: followers are many.
const FIRST_RETRY_DELAY: Duration = Duration::from_millis(250);
const MAX_VALIDATOR_DELAY: Duration = Duration::from_secs(10);
const MAX_FOLLOWER_DELAY: Duration = Duration::from_secs(120);
/// Time between two looks at the validators without a known gap. One may have imported records that were given up.
const SURVEY_INTERVAL: Duration = Duration::from_secs(3_600);
/// Time between two looks at the node's own gaps.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Attempts after a reported gap. The other validators may not have stored that batch yet.
const ATTEMPTS_PER_GAP: u32 = 3;
/// A gap holds back the streams of newer records for this time, or up to twice as long. Most gaps are filled by then,
/// and the streams stay in order.
const GAP_WAIT: Duration = Duration::from_secs(3);

impl RecordSync {
    /// Never returns.
    pub(super) async fn repair(&self) {
        let is_validator = self.mode == SyncMode::Validator;
        let max_delay = if is_validator { MAX_VALIDATOR_DELAY } else { MAX_FOLLOWER_DELAY };
        let mut retry = RetryDelay::new(FIRST_RETRY_DELAY, max_delay);
        let mut reader = StreamReader::new(self);

        // A validator may have missed batches while it was offline. A follower's stream brings those.
        let may_want_back = self.stores.deleted_by_unknown_limits().is_ok_and(|deleted| !deleted.is_empty());
        let mut attempts_due = if may_want_back { ATTEMPTS_PER_GAP } else { u32::from(is_validator) };
        let mut earliest = Instant::now();
        let mut latest = Instant::now() + SURVEY_INTERVAL;
        let mut asked = Vec::new();

        self.directory.clone().wait_for(Option::is_some).await.ok();
        loop {
            if !is_validator {
                self.wait_until_storable().await;
            }

            let validators = self.validators();
            let has_gaps = self.repairable().is_ok_and(|wanted| !wanted.is_empty());
            if !has_gaps && attempts_due == 0 || validators != asked {
                retry.reset();
                earliest = Instant::now();
            }

            let now = Instant::now();
            if now >= latest || now >= earliest && (has_gaps || attempts_due > 0) {
                if self.fill_gaps(&mut reader, &validators).await {
                    retry.reset();
                } else if has_gaps {
                    // The records may have been given up since the last directory.
                    self.stale.notify_one();
                }
                if !is_validator || self.is_current() {
                    attempts_due = attempts_due.saturating_sub(1);
                }

                earliest = Instant::now() + retry.after_failure();
                latest = Instant::now() + SURVEY_INTERVAL;
                // This limits the rate, however often gaps are reported.
                sleep(FIRST_RETRY_DELAY).await;
            }
            asked = validators;

            let next_check = Instant::now() + CHECK_INTERVAL;
            tokio::select! {
                () = self.gap.notified() => {
                    attempts_due = ATTEMPTS_PER_GAP;
                    retry.reset();
                    earliest = Instant::now();
                }
                () = sleep_until(if has_gaps || attempts_due > 0 { earliest.min(next_check) } else { next_check }) => {}
            }
        }
    }

    /// The missing records, without those that a follower's stream is still to bring, or that cannot be stored.
    fn repairable(&self) -> Result<RecordSet, StoreError> {
        let own = self.stores.holdings()?;
        let genesis = self.cluster.genesis;
        let untried = self.stores.deleted_by_unknown_limits()?.intersection(&self.state.lock().offered.stored);
        let mut missing = self.missing(&own).union(&untried);
        if self.mode == SyncMode::Follower && !self.is_current() {
            let state = self.state.lock();
            let newest = self.last_sequence(&own.stored).max(state.skipped_to.unwrap_or(0));
            missing.remove(genesis, newest.saturating_add(1)..=u64::MAX);

            // Earlier incarnations get only the space that the current one leaves, so they wait for its stream.
            if state.current_until_ms.is_none() && state.skipped_to.is_none() {
                missing = missing.within(genesis);
            }
        }
        Ok(missing.ranges().filter(|(genesis, _)| self.can_store(*genesis)).collect())
    }

    /// Asks the validators what they store, and copies what is missing here. Returns whether anything was.
    async fn fill_gaps(&self, reader: &mut StreamReader<'_>, validators: &[PeerAddress]) -> bool {
        let skipped_to = self.state.lock().skipped_to;
        let mut answers: Vec<_> =
            validators.iter().zip(join_all(validators.iter().map(|to| self.holdings_of(to))).await).collect();
        let answered = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        let withdrawn = self.withdrawn_anywhere(answered, validators.len());
        self.note_offers(answers.iter().map(|(_, answer)| answer.as_ref().ok()), &withdrawn);

        // The directory from before its start does not show a validator what the others have sealed since.
        let has_answer = answers.iter().any(|(_, answer)| answer.is_ok());
        let is_informed = has_answer || validators.is_empty() || matches!(self.directory.has_changed(), Ok(true));

        answers.rotate_left(random_number().checked_rem(validators.len()).unwrap_or(0));
        let mut has_copied = false;
        for (to, answer) in answers {
            match answer {
                Ok(holdings) => has_copied |= self.copy_from(reader, to, &holdings.copies(&withdrawn)).await,
                Err(why) => tracing::debug!(validator = %to, why = why.to_string(), "no list of stored records"),
            }
        }

        let mut state = self.state.lock();
        state.is_current |= self.mode == SyncMode::Validator && is_informed;
        if state.skipped_to == skipped_to {
            state.skipped_to = None;
        }
        has_copied
    }

    /// The records that this node or one of these validators keeps for a withdrawn set.
    fn withdrawn_anywhere<'a>(&self, answers: impl Iterator<Item = &'a Holdings>, asked: usize) -> WithdrawnClaims {
        let tenures = self.withdrawn_tenures();
        let others = WithdrawnClaims::of(answers, asked, &tenures);
        // A store that cannot be read reports nothing. The task that reopens it logs the failure.
        let own = WithdrawnClaims::of(&self.stores.holdings(), 1, &tenures).confirmed;
        WithdrawnClaims { named: others.named.union(&own), confirmed: others.confirmed.union(&own) }
    }

    /// Remembers the holdings of the other validators; `None` for one that gave no answer.
    fn note_offers<'a>(&self, answers: impl Iterator<Item = Option<&'a Holdings>>, withdrawn: &WithdrawnClaims) {
        let unknown = Holdings::default();
        let mut offered = Holdings::default();
        let mut deleted = Vec::new();
        for holdings in answers.map(|answer| answer.unwrap_or(&unknown)) {
            offered.stored = offered.stored.union(&holdings.copies(withdrawn));
            deleted.push(holdings.deleted.clone());
        }

        // The limits of the others excuse nothing that this validator should have.
        if self.mode != SyncMode::Validator {
            offered.deleted = deleted_by_all(deleted);
        }

        let given_up = self.listed(|validators| &validators.given_up);
        let mut state = self.state.lock();
        state.returned = given_up.intersection(&offered.stored);
        state.withdrawn = withdrawn.named.clone().without(&offered.stored);
        state.offered = offered;
    }

    /// Copies the missing records among those that a validator stores. Returns whether it has copied any.
    async fn copy_from(&self, reader: &mut StreamReader<'_>, to: &PeerAddress, stored: &RecordSet) -> bool {
        let mut has_copied = false;
        while let Some(wanted) = self.repairable().ok().map(|all| all.intersection(stored)).filter(|it| !it.is_empty())
        {
            let end = reader.read(to, &Wanted::Only(wanted)).await;
            has_copied |= reader.has_new;
            if end != StreamEnd::Resized && !reader.has_new {
                break;
            }
        }
        has_copied
    }

    /// Lets the readers of this node pass the gaps that last. Never returns.
    pub(super) async fn pass_gaps(&self) {
        loop {
            let store = Arc::clone(self.stores.current());
            let feed = self.feed.clone();
            let newest = store.newest_seal();
            sleep(GAP_WAIT).await;
            // Readers get a backlog in order, although it arrives with its newest batch first.
            if self.is_copying_backlog() {
                continue;
            }

            let passed = tokio::task::spawn_blocking(move || {
                store.skip_to(newest?)?;
                feed.publish([], store.complete_to()?);
                Ok::<_, StoreError>(())
            });
            if let Ok(Err(error)) = passed.await {
                tracing::debug!(%error, "cannot pass a gap in the stored records");
            }
        }
    }
}
