//! Counts of members and of records, for clients that would otherwise read whole lists.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::problem::Problem;
use api::view::{HeldMember, MemberSummary, non_empty};
use axum::extract::State;
use kernel::base::id::{NodeId, RoundId};
use kernel::machine::state::State as Cluster;
use kernel::members::Member;
use kernel::policies::decide::Slot;
use kernel::records::certificate::Verdict;
use rest::input::{QueryParams, ReadQuery};
use serde::Serialize;
use utoipa::ToSchema;

use super::App;
use super::node_list::STANDINGS;
use super::response::ReadResponse;

/// Maximum number of held members, and of reasons, in a summary.
const MAX_LISTED: usize = 100;
/// Number of the latest batches that a summary of records reads, in addition to those that wait.
const BATCHES: usize = 256;
/// Period over which the rate of records is measured, ms.
const RATE_MS: u64 = 60_000;

/// Counts the members by standing and by what they are doing, and names those whose moves wait for an operator.
#[utoipa::path(get, path = "/v1/followers/summary", tag = "read", params(ReadQuery), responses((status = 200, body = MemberSummary)))]
pub async fn member_summary(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<MemberSummary>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let empty = MemberSummary {
        standings: STANDINGS.map(|name| (name.into(), 0)).into(),
        shown_standings: STANDINGS.into_iter().chain(["retired", "expelled"]).map(|name| (name.into(), 0)).collect(),
        ..MemberSummary::default()
    };
    let finish =
        |(summary, _): (MemberSummary, RoundId), _: &Cluster| MemberSummary { text: summary.counts.text(), ..summary };
    app.fold_members(freshness, (empty, RoundId(0)), add_member, finish).await
}

/// `held_at` is the round of the members in `held`.
fn add_member((summary, held_at): &mut (MemberSummary, RoundId), node: &NodeId, member: &Member, state: &Cluster) {
    let hot = &member.hot;
    if let Some(count) = summary.shown_standings.get_mut(summary.counts.add(node, member, state)) {
        *count += 1;
    }
    if let Some(count) = summary.standings.get_mut(hot.standing.name()) {
        *count += 1;
    }
    if state.slot(Slot::Ban).row.has_held_moves && hot.held_by.is_some() && hot.held_at >= *held_at {
        if std::mem::replace(held_at, hot.held_at) < hot.held_at {
            summary.held.clear();
        }
        if summary.held.len() < MAX_LISTED {
            let name = non_empty(&member.profile.name);
            summary.held.push(HeldMember { node: node.to_string(), name, strikes: hot.strikes });
        }
    }
}

/// The recent flow of records.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct RecordSummary {
    /// Number of records that are ordered and not sealed yet.
    pub waiting: u64,
    /// Sealed records per second, by the time of their ordering. It covers the last minute, or the latest 256 sealed
    /// batches if they took less time.
    pub sealed_per_second: f64,
    /// Number of records that `refusals` covers: those of the latest 256 sealed batches whose verdicts are still stored.
    pub examined: u64,
    /// The 100 most frequent reasons for which these records were refused, most frequent first.
    pub refusals: Vec<RefusalCount>,
}

/// How often records were refused for one reason.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RefusalCount {
    /// The signing policy's reason.
    pub reason: String,
    /// Number of records.
    pub records: u64,
}

/// Returns how many records wait, how fast they are sealed, and why the latest ones were refused.
#[utoipa::path(get, path = "/v1/records/summary", tag = "records", params(ReadQuery), responses((status = 200, body = RecordSummary)))]
pub async fn record_summary(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<RecordSummary>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let group = app.part.group.clone();
    let read = move || {
        let now_ms = group.now_ms();
        let copy_batches = |state: &Cluster| {
            let sealed = state.batches.values().rev().filter(|batch| batch.sealed.is_some());
            let waiting = state.contents.values().map(|contents| contents.records.len() as u64).sum();
            let batches: Vec<_> = sealed.take(BATCHES).map(Arc::clone).collect();
            (batches, RecordSummary { waiting, ..RecordSummary::default() })
        };
        let (batches, mut response) = group.read(|state| freshness.read(state, copy_batches)).split();
        let summary = &mut response.body;

        let covered_ms = batches.get(BATCHES - 1).map(|oldest| now_ms.saturating_sub(oldest.ordered_ms));
        let period_ms = covered_ms.unwrap_or(RATE_MS).clamp(1, RATE_MS);
        let recent = batches.iter().filter(|batch| now_ms.saturating_sub(batch.ordered_ms) < period_ms);
        let sealed: u32 = recent.map(|batch| batch.count).sum();
        summary.sealed_per_second = f64::from(sealed) * 1_000.0 / period_ms as f64;

        let mut reasons = BTreeMap::<String, u64>::new();
        for verdict in batches.iter().filter_map(|batch| batch.sealed.as_ref()).flat_map(|seal| seal.verdicts()) {
            summary.examined += 1;
            if let Verdict::Refused(reason) = verdict {
                *reasons.entry(reason).or_default() += 1;
            }
        }
        summary.refusals = reasons.into_iter().map(|(reason, records)| RefusalCount { reason, records }).collect();
        summary.refusals.sort_by_key(|refusal| std::cmp::Reverse(refusal.records));
        summary.refusals.truncate(MAX_LISTED);
        response
    };
    app.capacity.lists.run(app.capacity_timeout(), read).await
}
