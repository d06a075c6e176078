//! The routes that store sealed batches from an export, and that accept the keys which were saved with it.
#![allow(unused_qualifications, reason = "the macros that describe routes generate full paths")]

use std::collections::BTreeSet;
use std::sync::Arc;

use api::action::ActionKind;
use api::directory::{self, Directory, ImportedSets};
use api::envelope::Envelope;
use api::hint;
use api::json::to_json;
use api::problem::{Code, Problem};
use api::records::{ImportRefusal, ImportedRecords, RecordRange, RefusedBatch};
use axum::Json;
use axum::extract::{Request, State};
use kernel::LogIndex;
use kernel::model::records::{EarlierSets, ProofScope, RecordSet, SealedBatch};
use rest::capacity::blocking;
use rest::input::body;
use rest::parameters::envelope_body;
use rest::store_failed;
use store::{Records, SealResult, StoreError};
use trust::{SavedKeys, SetError, Signers};
use wire::records::{MESSAGE_BYTES, read_import};

use crate::routes::RecordsApp;
use crate::sync::{RecordSync, SyncMode};

pub async fn import_records(State(app): State<RecordsApp>, request: Request) -> Result<Json<ImportedRecords>, Problem> {
    let body = body(request, MESSAGE_BYTES).await?;
    let batches = read_import(&body).map_err(|error| Problem::new(Code::BadPayload, error.to_string()))?;
    let sync = storing_sync(&app)?;

    let knows_all = |directory: &Directory| batches.iter().all(|batch| can_decide(batch, directory));
    let directory = directory_after(&app, &sync, knows_all).await?;
    let result = blocking(move || store_proven(&sync, &directory, batches)).await?.map_err(store_failed)?;

    // A client that reads only the numbers must not take this for a success.
    if let Some(RefusedBatch { records, reason }) = result.refused.first() {
        let detail = format!("the records {} to {} are not imported: {reason}", records.first, records.last);
        return Err(Problem::new(Code::NotImported, detail).with("result", to_json(&result)));
    }
    Ok(Json(result))
}

pub async fn import_keys(State(app): State<RecordsApp>, request: Request) -> Result<Json<ImportedSets>, Problem> {
    let envelope: Envelope = envelope_body(request, directory::BYTES, Code::BadJson).await?;
    let sync = storing_sync(&app)?;
    let before = directory_after(&app, &sync, |_| true).await?;
    let keys = SavedKeys::open(&envelope, &before)?;

    sync.imported_keys().send_replace(Some(keys.envelope.clone()));
    let saved = trust::record_facts(&keys.directory).sets;
    let after = directory_after(&app, &sync, |directory| {
        trust::sets_missing_in(&keys.directory, directory) == 0 && has_limits_of(directory, &saved)
    })
    .await?;
    if trust::sets_missing_in(&keys.directory, &after) > 0 {
        let detail =
            format!("the supers have not accepted the keys, which the super {} has signed", keys.signer.short());
        return Err(Problem::new(Code::NotImported, detail).hint(hint![
            "import on a validator of the set, while the supers have a leader. If the backup does not know that \
                 super, first run ",
            ActionKind::ImportKeys,
            " on a super"
        ]));
    }

    let changed = trust::sets_missing_in(&keys.directory, &before) as u64;
    Ok(Json(views::imported_sets(changed, &trust::earlier_sets(&before), &trust::earlier_sets(&after), &saved)))
}

/// Whether the saved tenures and decisions would change nothing more in a directory.
fn has_limits_of(directory: &Directory, saved: &[EarlierSets]) -> bool {
    let known = trust::earlier_sets(directory);
    !known.iter().any(|known| saved.iter().any(|saved| saved.genesis == known.genesis && saved.has_new_limits(known)))
}

fn storing_sync(app: &RecordsApp) -> Result<RecordSync, Problem> {
    app.part.readable()?.filter(|sync| sync.mode() != SyncMode::OnRequest).ok_or_else(|| {
        Problem::new(Code::NotReady, "this node stores no records").hint(
            "import them on a validator, or on a follower with records.keep = \"all\" once the cluster has validators",
        )
    })
}

/// The node's directory, after a short wait for one that suffices.
async fn directory_after(
    app: &RecordsApp,
    sync: &RecordSync,
    suffices: impl Fn(&Directory) -> bool,
) -> Result<Arc<Directory>, Problem> {
    sync.look_up(|directory| suffices(directory).then_some(())).await;
    app.part.directory.borrow().clone().ok_or_else(|| {
        Problem::new(Code::NotReady, "this node has not received the keys of the validators")
            .hint("check that a super runs, and retry")
    })
}

/// Whether the directory is new enough to accept or refuse a batch.
fn can_decide(batch: &SealedBatch, directory: &Directory) -> bool {
    use ImportRefusal::{OtherCluster, UnknownPlace, UnknownSet};
    !matches!(signers_of(batch, directory), Err(OtherCluster | UnknownPlace | UnknownSet))
}

/// The keys that must have signed a batch.
fn signers_of(batch: &SealedBatch, directory: &Directory) -> Result<Signers, ImportRefusal> {
    let cluster = batch.certificate.attestation.cluster.to_string();
    if !directory.has_incarnation(&cluster) {
        return Err(ImportRefusal::OtherCluster);
    }

    // Log indexes are not signed. One that the log has not reached would make this node ignore the seals up to it.
    if cluster == directory.cluster && batch.log_index.0 > directory.version {
        return Err(ImportRefusal::UnknownPlace);
    }
    trust::signers_of(directory, &ProofScope::of_batch(&batch.certificate)).map_err(|error| match error {
        SetError::Unknown(_) => ImportRefusal::UnknownSet,
        SetError::Withdrawn(_) => ImportRefusal::WithdrawnSet,
        SetError::OutsideTenure(..) | SetError::AfterEnd { .. } => ImportRefusal::OutsideTenure,
    })
}

fn prove(batch: &SealedBatch, directory: &Directory) -> Result<(), ImportRefusal> {
    let Signers { keys, quorum } = signers_of(batch, directory)?;
    batch.check(&keys, quorum).map_err(|_| ImportRefusal::BadCertificate)
}

/// Stores each batch that the directory proves.
fn store_proven(
    sync: &RecordSync,
    directory: &Directory,
    batches: Vec<SealedBatch>,
) -> Result<ImportedRecords, StoreError> {
    let mut result = ImportedRecords::default();
    let mut proven = Vec::new();
    for batch in batches {
        match prove(&batch, directory) {
            Ok(()) => proven.push(batch),
            Err(reason) => result.refused.push(refusal(&batch, reason)),
        }
    }

    proven.iter_mut().for_each(SealedBatch::withhold_refused);
    proven.sort_by_key(|batch| (batch.genesis(), batch.log_index));

    let mut new = RecordSet::default();
    let mut accepted = RecordSet::default();
    for batches in proven.chunk_by_mut(|one, next| one.genesis() == next.genesis()) {
        link(batches, batches.first().and_then(|batch| sync.stores().get(batch.genesis())).as_deref())?;
        for (batch, sealed) in batches.iter().zip(sync.store(batches)?) {
            match sealed {
                SealResult::New => new.insert(batch.genesis(), batch.sequences()),
                SealResult::AlreadyStored | SealResult::Pruned => accepted.insert(batch.genesis(), batch.sequences()),
                SealResult::Conflict => result.refused.push(refusal(batch, ImportRefusal::Conflict)),
            }
        }
    }

    // A follower would otherwise delete records a moment after it has reported them as stored.
    sync.stores().retention().apply(sync.stores())?;
    let holdings = sync.stores().holdings()?;
    let beyond_limits = accepted.clone().union(&new).without(&holdings.stored);

    result.already_stored = accepted.without(&new).without(&beyond_limits).len();
    result.imported = new.without(&beyond_limits).len();
    result.beyond_limits = beyond_limits.len();
    result.deleted = RecordRange::all_of(&holdings.deleted.without(&holdings.stored).union(&beyond_limits));
    Ok(result)
}

fn refusal(batch: &SealedBatch, reason: ImportRefusal) -> RefusedBatch {
    let (first, last) = batch.sequences().into_inner();
    RefusedBatch { records: RecordRange { genesis: batch.genesis().to_string(), first, last }, reason }
}

/// Sets the previous seals, which an export does not have. The batches are of one incarnation, in the order of their
/// seals. One whose predecessor by number is unknown here gets a previous seal that shows a gap.
fn link(batches: &mut [SealedBatch], store: Option<&Records>) -> Result<(), StoreError> {
    let numbers: BTreeSet<u64> = batches.iter().map(SealedBatch::number).chain([0]).collect();
    let mut last = LogIndex(0);
    for batch in batches {
        let before = batch.number().saturating_sub(1);
        batch.previous = LogIndex(batch.log_index.0.saturating_sub(1));
        if numbers.contains(&before) || store.map_or(Ok(false), |store| store.has_batch(before))? {
            batch.previous = last.max(store.map_or(Ok(last), |store| store.seal_before(batch.log_index))?);
        }
        last = batch.log_index;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use store::{Disk, KEEP_SIGNED_ROOTS};

    use super::*;
    use crate::testing::{GENESIS, batch};

    #[test]
    fn a_batch_follows_the_one_before_it_unless_its_predecessor_is_missing() {
        let sealed = |number: u64| SealedBatch { log_index: LogIndex(10 * number), ..batch(GENESIS, number, 1) };
        let store = Records::open(&Disk::memory(), GENESIS).unwrap();
        store.seal(&[sealed(3)], KEEP_SIGNED_ROOTS).unwrap();
        let mut batches = [1, 2, 4, 7, 8].map(sealed);
        link(&mut batches, Some(&store)).unwrap();
        assert_eq!(batches.map(|batch| batch.previous.0), [0, 10, 30, 69, 70]);
    }
}
