//! Finds out whether a folder has the cluster's history: see [`kernel::restore::backup::inventory`].

use std::collections::BTreeSet;
use std::convert::Infallible;

use commands::progress::progress_bar;
use commands::records::saved::ranges::incarnations;
use commands::restore::backup_copy::{RecordSource, records_of};
use kernel::model::records::{RecordSet, SealedBatch};
use kernel::restore::backup::inventory::NewestBatch;
use kernel::{Digest, Genesis};

pub(super) const OTHER_HISTORY: &str = "the folder has records of another history, which the cluster has lost";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum History {
    Same,
    Other,
    /// See [`Outcome::Behind`](kernel::restore::backup::inventory::Outcome::Behind).
    Behind,
    /// No validator has sent a batch of these incarnations.
    Unknown {
        incarnations: BTreeSet<Genesis>,
        causes: Vec<String>,
    },
}

/// Fetches the cluster's batch for each of the folder's `newest`.
pub(super) async fn compare(source: RecordSource<'_>, newest: &[NewestBatch]) -> History {
    let roots: BTreeSet<Digest> = newest.iter().map(|batch| batch.root).collect();
    let all: RecordSet = newest.iter().map(|batch| (batch.genesis, batch.sequences.clone())).collect();
    let wanted = all.intersection(&source.due.records);

    let bar = progress_bar("records compared", wanted.len());
    let mut unanswered = wanted.clone();
    let mut is_other = false;
    let mut take = |batches: &[SealedBatch]| -> Result<(), Infallible> {
        is_other |= batches.iter().any(|batch| !roots.contains(&batch.certificate.attestation.root));
        let records = records_of(batches);
        bar.inc(records.len());
        unanswered = std::mem::take(&mut unanswered).without(&records);
        Ok(())
    };
    let Ok(causes) = source.copy(wanted, &mut take).await;

    if is_other {
        History::Other
    } else if unanswered.is_empty() {
        History::Same
    } else {
        History::Unknown { incarnations: incarnations(&unanswered), causes }
    }
}
