//! Counts of records, for clients that would otherwise read the whole list.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::problem::Problem;
use api::records::{RecordSummary, RefusalCount};
use axum::extract::State;
use kernel::State as Cluster;
use kernel::model::records::{Batch, Verdict};
use rest::input::{QueryParams, ReadQuery};
use supernode::group::Group;

use crate::App;
use crate::response::{Freshness, ReadResponse};

/// Maximum number of reasons in a summary.
const MAX_REASONS: usize = 100;
/// Number of the latest sealed batches that a summary reads.
const BATCHES: usize = 256;
/// Period over which the rate of records is measured, ms.
const RATE_MS: u64 = 60_000;

pub async fn record_summary(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<RecordSummary>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let group = app.part.group.clone();
    app.capacity.lists.run(app.capacity_timeout(), move || summarize(&group, freshness)).await
}

fn summarize(group: &Group, freshness: Freshness) -> ReadResponse<RecordSummary> {
    let now_ms = group.now_ms();
    let (batches, mut response) = group.read(|state| freshness.read(state, copy_batches)).split();

    response.body.sealed_per_second = sealed_per_second(&batches, now_ms);
    count_refusals(&mut response.body, &batches);
    response
}

/// The latest sealed batches, newest first, and a summary that has only `waiting`.
fn copy_batches(state: &Cluster) -> (Vec<Arc<Batch>>, RecordSummary) {
    let sealed = state.records.batches.values().rev().filter(|batch| batch.sealed.is_some());
    let batches = sealed.take(BATCHES).map(Arc::clone).collect();

    let waiting = state.records.contents.values().map(|contents| contents.records.len() as u64).sum();
    (batches, RecordSummary { waiting, ..RecordSummary::default() })
}

fn sealed_per_second(batches: &[Arc<Batch>], now_ms: u64) -> f64 {
    // With the full number of batches, older ones may be missing. The period then starts at the oldest copied batch.
    let covered_ms = batches.get(BATCHES - 1).map(|oldest| now_ms.saturating_sub(oldest.ordered_ms));
    let period_ms = covered_ms.unwrap_or(RATE_MS).clamp(1, RATE_MS);

    let recent = batches.iter().filter(|batch| now_ms.saturating_sub(batch.ordered_ms) < period_ms);
    let sealed: u32 = recent.map(|batch| batch.count).sum();
    f64::from(sealed) * 1_000.0 / period_ms as f64
}

/// Sets `examined` and `refusals`.
fn count_refusals(summary: &mut RecordSummary, batches: &[Arc<Batch>]) {
    let mut reasons = BTreeMap::<String, u64>::new();
    for verdict in batches.iter().filter_map(|batch| batch.sealed.as_ref()).flat_map(|seal| seal.verdicts()) {
        summary.examined += 1;
        if let Verdict::Refused(reason) = verdict {
            *reasons.entry(reason).or_default() += 1;
        }
    }

    summary.refusals = reasons.into_iter().map(|(reason, records)| RefusalCount { reason, records }).collect();
    summary.refusals.sort_by_key(|refusal| std::cmp::Reverse(refusal.records));
    summary.refusals.truncate(MAX_REASONS);
}
