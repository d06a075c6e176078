//! Reads the records in a super's state. A super knows a record until it expires, and its body until it is sealed.
//!
//! This file looks up single records, and decides what to say of missing ones. `list` builds the pages of a list, and
//! `stream` supplies streams and exports. All three format records from a `BatchSnapshot`.

mod list;
pub mod local_validators;
pub mod sets;
mod stream;
pub mod summary;
pub mod validators;

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use api::action::ActionKind;
use api::kinds::RecordState;
use api::problem::{Code, Problem};
use api::records::{CertificateView, RecordView, RecordsPage, header_text, signature_text};
use api::{hint, op};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::model::records::{Batch, BatchContents};
use kernel::rules::records::absence::Absence;
use kernel::{ClusterId, Digest, Genesis, IdPrefix};
use rest::capacity::{Reservation, blocking};
use rest::input::ReadQuery;
use rest::records::{PageRequest, RecordReader};
use rest::watch::Source;
use rest::{Answer, Route, Served as _};

use crate::App;
use crate::part::SuperApi;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::RetryRecords::route(validators::retry),
        op::AcceptLoss::route(validators::accept_loss),
        op::Validators::route(validators::validators).query::<ReadQuery>(),
        op::AddValidator::route(validators::add),
        op::ImportSets::route(sets::import_sets).query::<sets::ImportSetsQuery>(),
        op::WithdrawSets::route(sets::withdraw_sets),
        op::ReinstateSets::route(sets::reinstate_sets),
        op::ReopenSet::route(sets::reopen_set),
        op::RemoveValidator::route(validators::remove).query::<validators::RemoveQuery>(),
        op::SubmitEvidence::route(validators::evidence),
        op::RecordSummary::route(summary::record_summary).query::<ReadQuery>(),
    ]
}

impl RecordReader for SuperApi {
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let found = blocking(move || {
                group.read(|state| {
                    state.records.index.digests.range(prefix.digests()).map(|(digest, _)| *digest).collect()
                })
            });

            let found: BTreeSet<Digest> = found.await?;
            if found.is_empty() { Err(self.not_found()) } else { Ok(found) }
        })
    }

    fn get(&self, digest: Digest) -> Answer<'_, RecordView> {
        let group = self.part.group.clone();
        Box::pin(async move {
            if group.read(|state| state.batch_of(&digest).is_some_and(|(batch, _)| state.is_withdrawn(batch))) {
                return Err(Problem::of(Code::RecordDeleted));
            }

            let found = blocking(move || {
                let (snapshot, at) = group.read(|state| {
                    let (batch, at) = state.batch_of(&digest)?;
                    Some((BatchSnapshot::of(state, batch), at))
                })?;
                snapshot.views([at]).pop().map(|(_, view)| view)
            });
            let mut found = found.await?;

            // A record with a certificate is sealed, so the super no longer has its body. A validator in this process
            // may have the whole record, and also records that the super has forgotten.
            if found.as_ref().is_none_or(|view| view.certificate.is_some())
                && let Some(whole) = self.local_validators.find(digest).await
            {
                return Ok(whole);
            }

            if let Some(view) = &mut found {
                let failure = view.batch.and_then(|batch| self.part.hub.unsealed().remove(&batch));
                view.unsealed_reason = failure.map(|failure| failure.reason);
            }
            found.ok_or_else(|| self.not_found())
        })
    }

    fn page<'a>(&'a self, request: PageRequest, reservation: &'a mut Reservation) -> Answer<'a, RecordsPage> {
        let group = self.part.group.clone();
        Box::pin(async move {
            let ours = group.read(|state| state.group.cluster.genesis);
            let named = [request.incarnation, request.seek.and_then(|seek| seek.key().earlier)];
            if named.into_iter().flatten().any(|genesis| genesis != ours) {
                return Err(not_on_super("cluster: a super has only records of the current incarnation"));
            }
            if request.filter.body.is_some() {
                return Err(not_on_super("body: a super does not have the bodies of sealed records"));
            }

            reservation.acquire().await?;
            blocking(move || list::list_page(&group, &request)).await
        })
    }

    fn source(&self) -> Box<dyn Source> {
        Box::new(stream::StateSource::new(self.part.group.clone()))
    }
}

impl SuperApi {
    fn not_found(&self) -> Problem {
        Problem::of(match self.part.group.read(|state| absence(state, None)) {
            Absence::NeverSealed => Code::UnknownRecord,
            Absence::Deleted => Code::RecordDeleted,
            Absence::Unreachable => Code::UnknownRecordHere,
        })
    }
}

/// The error for a query that only other roles can answer.
fn not_on_super(why: &str) -> Problem {
    Problem::new(Code::BadQuery, why).hint(hint![
        "ask a follower or a validator; ",
        ActionKind::ListValidators,
        " shows the validators"
    ])
}

/// What a super can say of a record that its state lacks, in its own incarnation or in all. It asks no validator.
fn absence(state: &kernel::State, incarnation: Option<Genesis>) -> Absence {
    // The validators may have more records of an earlier incarnation than the restored backup knew.
    if incarnation.is_none() && state.records.validators.earlier.is_some() {
        return Absence::Unreachable;
    }

    // The counts mostly decide, which spares a pass over all batches.
    let given_up = state.given_up_records();
    match state.records.counters.sequence.saturating_sub(state.records.index.digests.len() as u64) {
        0 => return Absence::NeverSealed,
        forgotten_count if forgotten_count > given_up.len() => return Absence::Unreachable,
        _ => {}
    }

    let genesis = state.group.cluster.genesis;
    let mut forgotten_records = state.sealed_records().within(genesis);
    for batch in batches_with_records(state) {
        forgotten_records.remove(genesis, batch.sequences());
    }
    Absence::of(forgotten_records, &given_up, &[])
}

/// The batches whose records have not expired, oldest first.
fn batches_with_records(state: &kernel::State) -> impl DoubleEndedIterator<Item = &Arc<Batch>> {
    state.records.batches.values().filter(|batch| !batch.records.is_empty())
}

/// A copy of a batch in a super's state. It exists so that the state is not locked while the batch is formatted.
struct BatchSnapshot {
    cluster: ClusterId,
    batch: Arc<Batch>,
    contents: Option<Arc<BatchContents>>,
}

impl BatchSnapshot {
    fn of(state: &kernel::State, batch: &Arc<Batch>) -> Self {
        let contents = state.records.contents.get(&batch.number).map(Arc::clone);
        Self { cluster: state.group.cluster.clone(), batch: Arc::clone(batch), contents }
    }

    /// The batch's records at these positions, each with its position.
    fn views(&self, positions: impl IntoIterator<Item = u32>) -> Vec<(u32, RecordView)> {
        // The proofs hash the whole batch, which is wasted if a filter has left no position.
        let proofs = LazyCell::new(|| self.batch.proofs(&self.cluster));

        let mut views = Vec::new();
        for at in positions {
            let Some(entry) = self.batch.records.get(at as usize) else { continue };
            let record = self.contents.as_ref().and_then(|contents| contents.records.get(at as usize));
            let record = record.map(|submitted| &submitted.record);
            let proof = (*proofs).as_ref().and_then(|proofs| proofs.proof(at));

            let view = RecordView {
                digest: entry.digest.to_string(),
                author: entry.author.to_string(),
                sequence: self.batch.sequence(at),
                state: proof.as_ref().map_or(RecordState::Ordered, |proof| RecordState::of(&proof.verdict)).into(),
                batch: proof.is_none().then_some(self.batch.number),
                unsealed_reason: None,
                ordered_ms: self.batch.ordered_ms,
                header: record.and_then(header_text),
                body: record.map(|record| STANDARD.encode(record.body())),
                signature: record.and_then(signature_text),
                certificate: proof.as_ref().map(CertificateView::of),
            };
            views.push((at, view));
        }
        views
    }
}
