//! The route that stores sealed batches from an export.
#![allow(unused_qualifications, reason = "the macros that describe routes generate full paths")]

use std::collections::BTreeSet;

use api::problem::{Code, Problem};
use api::view::ImportedRecords;
use axum::Json;
use axum::extract::{Request, State};
use kernel::LogIndex;
use kernel::records::sealed_batch::SealedBatch;
use rest::capacity::blocking;
use rest::input::body;
use rest::store_failed;
use store::{Records, SealResult, StoreError};
use wire::records::{MESSAGE_BYTES, read_import};

use crate::routes::RecordsApp;
use crate::sync::{AcceptError, RecordSync, SyncMode};

/// Stores sealed records from an export, after checking their certificates.
///
/// `pingward record import` sends this request for each part of a file. Other nodes then copy the records from a
/// validator that has imported them. Importing records again changes nothing.
#[utoipa::path(post, path = "/v1/records/import", tag = "records",
    request_body(description = "Whole sealed batches in CBOR, as validators stream them; at most 10 MiB", content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 200, body = ImportedRecords), (status = 403, description = "ask_a_node: supers store no records"),
        (status = 409, description = "not_imported"), (status = 503, description = "not_ready")))]
pub async fn import_records(State(app): State<RecordsApp>, request: Request) -> Result<Json<ImportedRecords>, Problem> {
    let body = body(request, MESSAGE_BYTES).await?;
    let batches = read_import(&body).map_err(|error| Problem::new(Code::BadPayload, error.to_string()))?;
    let no_store = || {
        Problem::new(Code::NotReady, "this node stores no records").hint(
            "import them on a validator, or on a follower with records.keep = \"all\" once the cluster has validators",
        )
    };
    let sync = app.part.readable()?.filter(|sync| sync.mode() != SyncMode::OnRequest).ok_or_else(no_store)?;
    check_places(&sync, &batches).await?;
    let stores = sync.stores().clone();
    let linked = blocking(move || {
        let mut batches = batches;
        batches.sort_by_key(|batch| (batch.genesis(), batch.log_index));
        for batches in batches.chunk_by_mut(|one, next| one.genesis() == next.genesis()) {
            link(batches, batches.first().and_then(|batch| stores.get(batch.genesis())).as_deref())?;
        }
        Ok(batches)
    });
    let batches: Vec<SealedBatch> = linked.await?.map_err(store_failed)?;
    let counts: Vec<u64> = batches.iter().map(|batch| batch.records.len() as u64).collect();
    let mut imported = ImportedRecords::default();
    for (result, count) in sync.accept(batches).await.map_err(not_imported)?.into_iter().zip(counts) {
        match result {
            SealResult::New => imported.imported += count,
            SealResult::Pruned => imported.beyond_limits += count,
            SealResult::AlreadyStored | SealResult::Conflict => imported.already_stored += count,
        }
    }
    Ok(Json(imported))
}

/// Log indexes are not signed. One that the log has not reached would make this node ignore the seals up to it.
async fn check_places(sync: &RecordSync, batches: &[SealedBatch]) -> Result<(), Problem> {
    let current = batches.iter().filter(|batch| batch.genesis() == sync.stores().current().genesis());
    let Some(last) = current.map(|batch| batch.log_index).max() else { return Ok(()) };
    sync.look_up(|directory| (directory.version >= last.0).then_some(())).await.ok_or_else(|| {
        Problem::new(Code::NotImported, format!("no super confirms that the log has reached the place {last}"))
            .hint("check that a super runs, and that the file is an unchanged export")
    })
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

fn not_imported(error: AcceptError) -> Problem {
    let problem = Problem::new(Code::NotImported, error.to_string());
    match error {
        AcceptError::Store(error) => store_failed(error),
        AcceptError::Panicked => Problem::of(Code::Internal),
        AcceptError::OtherCluster(_) => problem.hint("import the file into the cluster that sealed its records"),
        AcceptError::UnknownSet { .. } => problem.hint(
            "the restored backup is older than these records: add a validator that has signed them, or restore a newer backup",
        ),
        AcceptError::Proof { .. } | AcceptError::Conflict { .. } => problem,
    }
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
