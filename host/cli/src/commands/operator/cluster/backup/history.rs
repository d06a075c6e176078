//! Asks the validators whether a folder has the cluster's history: see [`kernel::supers::backup::inventory`].

use std::convert::Infallible;

use commands::progress::waiting_line;
use commands::records::backup_copy::RecordSource;
use kernel::records::record_set::RecordSet;
use kernel::records::sealed_batch::SealedBatch;
use kernel::supers::backup::inventory::NewestBatch;

pub(super) const OTHER_HISTORY: &str = "the cluster has sealed other records under the numbers that the folder has";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum History {
    Same,
    Other,
    /// No validator has sent one of the batches, for these causes.
    Unknown(Vec<String>),
}

/// Fetches one batch for each of the folder's `newest`.
pub(super) async fn compare(source: RecordSource<'_>, newest: &[NewestBatch]) -> History {
    let _line = waiting_line("comparing the folder with the cluster".into());
    let all: RecordSet = newest.iter().map(|batch| (batch.genesis, batch.sequences.clone())).collect();
    let wanted = all.intersection(&source.due.records);

    let mut is_other = false;
    let mut take = |batches: &[SealedBatch]| -> Result<(), Infallible> {
        is_other |= batches.iter().any(|batch| newest.iter().all(|own| own.root != batch.certificate.attestation.root));
        Ok(())
    };
    let Ok(causes) = source.copy(wanted, &mut take).await;

    match causes {
        _ if is_other => History::Other,
        causes if causes.is_empty() => History::Same,
        causes => History::Unknown(causes),
    }
}
