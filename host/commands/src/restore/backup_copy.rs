//! Copies sealed records from the validators through a super, for `cluster backup`.
//!
//! Each batch must have a quorum's signatures by the keys in the backup's own state. A cluster that is restored from that
//! state therefore accepts it without a keys file. A batch that the state contradicts is refused too.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use api::directory::{Directory, ValidatorEntry};
use api::op;
use kernel::model::records::{ProofScope, RecordSet, SealedBatch};
use kernel::restore::backup::inventory::DueRecords;
use tokio::time::{Instant, sleep};
use trust::Signers;
use wire::records::{MESSAGE_BYTES, read_import};

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::text::{field, short};

/// Proxies limit the length of a URL, often to 8 KiB.
const RANGES_PER_REQUEST: usize = 64;
/// A page has some megabytes, and then one more batch of any size.
const MAX_PAGE_BYTES: usize = 2 * MESSAGE_BYTES;
/// How long a copy waits for missing records. Under traffic, the newest seals have not reached the validators yet.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Stores proven batches. An error ends the copy.
pub type StoreBatches<'a, E> = dyn FnMut(&[SealedBatch]) -> Result<(), E> + 'a;

/// Where a backup gets its records, and what its state says about them.
#[derive(Clone, Copy, Debug)]
pub struct RecordSource<'a> {
    pub api: &'a ApiClient,
    pub directory: &'a Directory,
    pub due: &'a DueRecords,
}

impl RecordSource<'_> {
    /// Passes the `wanted` records to `store`, one page at a time. Returns sentences that say why records are left out.
    ///
    /// # Errors
    /// Only those of `store`.
    pub async fn copy<E>(self, wanted: RecordSet, store: &mut StoreBatches<'_, E>) -> Result<Vec<String>, E> {
        let Self { api, directory, due } = self;
        let fetch = async |validator: &str, records: &RecordSet| fetch_page(api, validator, records).await;
        Copier { directory, due, missing: wanted, causes: BTreeMap::new() }.run(fetch, store).await
    }
}

async fn fetch_page(api: &ApiClient, validator: &str, records: &RecordSet) -> Result<Vec<SealedBatch>, Failure> {
    let ranges: Vec<String> =
        records.ranges().map(|(genesis, range)| format!("{genesis}:{}-{}", range.start(), range.end())).collect();
    let call = op::BackupRecords.with(&format!("validator={validator}&records={}", ranges.join(",")));

    let mut bytes = Vec::new();
    let mut append = |piece: &[u8]| {
        bytes.extend_from_slice(piece);
        if bytes.len() > MAX_PAGE_BYTES { Err(Failure::plain("the super's answer is too long")) } else { Ok(()) }
    };
    api.download(call, &mut append).await?;
    read_import(&bytes).map_err(|error| Failure::plain(error.to_string()))
}

struct Copier<'a> {
    directory: &'a Directory,
    due: &'a DueRecords,
    missing: RecordSet,
    /// By validator, why its last turn has left records missing.
    causes: BTreeMap<String, String>,
}

impl Copier<'_> {
    async fn run<E>(
        mut self,
        mut fetch: impl AsyncFnMut(&str, &RecordSet) -> Result<Vec<SealedBatch>, Failure>,
        store: &mut StoreBatches<'_, E>,
    ) -> Result<Vec<String>, E> {
        let directory = self.directory;
        let mut deadline = Instant::now() + ARRIVAL_TIMEOUT;

        while !self.missing.is_empty() {
            if directory.validators.set.is_empty() {
                return Ok(vec!["the cluster has no validators".into()]);
            }

            let is_last_try = Instant::now() >= deadline;
            let missing_before = self.missing.len();
            for validator in &directory.validators.set {
                self.copy_from(validator, &mut fetch, store).await?;
            }

            if self.missing.len() < missing_before {
                deadline = Instant::now() + ARRIVAL_TIMEOUT;
            } else if is_last_try {
                return Ok(self.causes.into_values().collect());
            } else {
                sleep(RETRY_INTERVAL).await;
            }
        }
        Ok(Vec::new())
    }

    /// Asks one validator for each missing record.
    async fn copy_from<E>(
        &mut self,
        validator: &ValidatorEntry,
        fetch: &mut impl AsyncFnMut(&str, &RecordSet) -> Result<Vec<SealedBatch>, Failure>,
        store: &mut StoreBatches<'_, E>,
    ) -> Result<(), E> {
        self.set_cause(validator, "it does not store them");
        let mut unanswered = self.missing.clone();

        while !unanswered.is_empty() {
            let asked: RecordSet = unanswered.ranges().rev().take(RANGES_PER_REQUEST).collect();
            let page = match fetch(validator.node.as_str(), &asked).await {
                Ok(page) => page,
                Err(failure) => {
                    self.set_cause(validator, &failure.message);
                    break;
                }
            };

            // A wrong batch counts as an answer too, because it would otherwise hide the older ones behind it.
            let answered = records_of(&page).intersection(&asked);
            unanswered = unanswered.without(if answered.is_empty() { &asked } else { &answered });

            let proven = self.take_proven(validator, page);
            if !proven.is_empty() {
                store(&proven)?;
            }
        }
        Ok(())
    }

    /// The batches of a page that are missing and valid. They then no longer count as missing.
    fn take_proven(&mut self, validator: &ValidatorEntry, page: Vec<SealedBatch>) -> Vec<SealedBatch> {
        let mut proven = Vec::new();
        for mut batch in page {
            if let Err(why) = prove(&batch, self.directory) {
                self.set_cause(validator, &format!("its batch {} is invalid: {why}", batch.number()));
            } else if self.due.has_sealed(&batch) == Some(false) {
                self.set_cause(
                    validator,
                    &format!("its batch {} is not the one that the supers have sealed", batch.number()),
                );
            } else if self.missing.overlaps(batch.genesis(), &batch.sequences()) {
                self.missing.remove(batch.genesis(), batch.sequences());
                batch.withhold_refused();
                proven.push(batch);
            }
        }
        proven
    }

    fn set_cause(&mut self, validator: &ValidatorEntry, cause: &str) {
        let name = if validator.name.is_empty() { short(&validator.node) } else { validator.name.clone() };
        self.causes.insert(validator.node.clone(), field(&format!("{name}: {cause}")));
    }
}

fn prove(batch: &SealedBatch, directory: &Directory) -> Result<(), String> {
    let signers = trust::signers_of(directory, &ProofScope::of_batch(&batch.certificate));
    let Signers { keys, quorum } = signers.map_err(|error| error.to_string())?;
    batch.check(&keys, quorum).map_err(|error| error.to_string())
}

/// The records of some batches.
pub fn records_of(batches: &[SealedBatch]) -> RecordSet {
    batches.iter().map(|batch| (batch.genesis(), batch.sequences())).collect()
}
