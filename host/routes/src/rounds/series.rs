//! Rounds as time series for plots: of the network, and of one member.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use api::action::ActionKind;
use api::hint;
use api::members::ReportedView;
use api::problem::{Code, Problem};
use api::rounds::{NodeRound, NodeRounds, RoundBucket, RoundSeries};
use axum::extract::State;
use kernel::model::rounds::{Condition, Presence};
use kernel::{MemberNumber, NodeId, RoundId, RoundRecord};
use rest::access::Caller;
use rest::input::{QueryParams, ReadLevel};
use rest::list_query;
use rest::paging::{self, HISTORY_PAGE, MAX_PAGE_ITEMS, history_links};
use serde::Deserialize;
use store::{Page, Seek, Since, Store, StoreError};
use supernode::group::Group;
use supernode::round_keys::PositionFinder;
use utoipa::IntoParams;

use crate::App;
use crate::members::no_member;
use crate::path::PathParam;
use crate::response::ReadResponse;

/// Maximum number of rounds in a series. A day has 8,640 rounds of the default length.
const MAX_SERIES_ROUNDS: u64 = 10_000;
/// Largest `step` for the rounds of one member.
const MAX_NODE_STEP: u32 = 1_000_000;

/// Parameters of a series.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SeriesQuery {
    /// Number of rounds per bucket; the default is 1. `step` times `limit` must be at most 10,000.
    #[param(minimum = 1, maximum = 10000)]
    pub step: Option<u16>,
    /// Maximum number of buckets, 1 to 1000; the default is 100.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
    /// How fresh the data must be; the default is `linearizable`.
    pub read: Option<ReadLevel>,
}

impl SeriesQuery {
    pub(crate) fn window(&self) -> Result<Window, Problem> {
        let step = u64::from(self.step.unwrap_or(1));
        let limit = paging::limit(self.limit, HISTORY_PAGE)? as u64;
        if !(1..=MAX_SERIES_ROUNDS).contains(&(step * limit)) {
            let detail = format!("step: {step} times the limit {limit} is not from 1 to {MAX_SERIES_ROUNDS}");
            let hint = hint!["change `step` or `limit`; ", ActionKind::GetRounds, " has older rounds"];
            return Err(Problem::new(Code::BadQuery, detail).hint(hint));
        }

        Ok(Window { step, limit })
    }
}

/// The latest `limit` buckets of `step` rounds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    step: u64,
    limit: u64,
}

impl Window {
    /// The number of a round's bucket. The borders are fixed, so that a plot keeps its shape when rounds are added.
    pub(crate) const fn bucket_of(self, round: RoundId) -> u64 {
        round.0.div_ceil(self.step)
    }

    /// Calls `visit` with the bucket number and the record of each round in the window, oldest first. The records lack
    /// the columns with one value per member.
    pub(crate) fn read(self, store: &Store, mut visit: impl FnMut(u64, RoundRecord)) -> Result<(), StoreError> {
        let last = store.rounds(None, 1)?.items.last().map_or(RoundId(0), |record| record.round);
        let mut after = RoundId(self.bucket_of(last).saturating_sub(self.limit) * self.step);

        while after < last {
            let records = store.rounds(Some(Seek::After(after)), MAX_PAGE_ITEMS.into())?.items;
            after = records.last().map_or(last, |record| record.round);
            for record in records.into_iter().take_while(|record| record.round <= last) {
                visit(self.bucket_of(record.round), record);
            }
        }
        Ok(())
    }
}

pub async fn round_series(
    State(app): State<App>,
    QueryParams(query): QueryParams<SeriesQuery>,
) -> Result<ReadResponse<RoundSeries>, Problem> {
    let window = query.window()?;
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    app.history(freshness, move |store| read_buckets(store, window), |buckets, _| RoundSeries { buckets }).await
}

fn read_buckets(store: &Store, window: Window) -> Result<Vec<RoundBucket>, StoreError> {
    let mut buckets = BTreeMap::<u64, RoundBucket>::new();
    window.read(store, |bucket, record| buckets.entry(bucket).or_default().add(&record))?;
    Ok(buckets.into_values().collect())
}

list_query! {
    /// Parameters of the rounds of one member.
    pub struct NodeRoundsQuery {
        ..page,
        /// Only rounds whose number is a multiple of this one; the default is 1.
        #[param(minimum = 1, maximum = 1000000)]
        pub step: Option<u32>,
    }
}

impl NodeRoundsQuery {
    fn step(&self) -> Result<NonZeroU64, Problem> {
        let step = self.step.unwrap_or(1);
        let valid = NonZeroU64::new(step.into()).filter(|_| step <= MAX_NODE_STEP);
        valid.ok_or_else(|| Problem::new(Code::BadQuery, format!("step: {step} is not from 1 to {MAX_NODE_STEP}")))
    }
}

pub async fn node_rounds(
    State(app): State<App>,
    caller: Caller,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<NodeRoundsQuery>,
) -> Result<ReadResponse<NodeRounds>, Problem> {
    // The cost of each round grows with the number of members, so pages are short.
    let limit = query.limit(HISTORY_PAGE)?.min(HISTORY_PAGE.into());
    let seek = query.seek::<RoundId>()?;
    let step = query.step()?;

    let freshness = app.await_freshness(query.level()).await?;
    let number = app.read(freshness, move |state| {
        state.members.get(&node).map(|member| member.profile.number).ok_or_else(|| no_member(&node, state))
    });
    let number = number.await?.body?;

    let group = app.part.group.clone();
    let public_inputs = app.part.public_inputs;
    app.history(
        freshness,
        move |store| MemberHistory::read(&group, store, number, store.sampled_rounds(seek, limit, step)?),
        move |MemberHistory { mut rounds, page, since }, state| {
            if !caller.sees_readings(&node, public_inputs, state) {
                for round in &mut rounds {
                    round.reported = ReportedView::default();
                }
            }
            NodeRounds { rounds, links: history_links(&page, seek.as_ref(), since, state) }
        },
    )
    .await
}

/// A page of a member's rounds, with what its links need.
struct MemberHistory {
    rounds: Vec<NodeRound>,
    page: Page<RoundRecord, RoundId>,
    since: Option<Since>,
}

impl MemberHistory {
    fn read(
        group: &Group,
        store: &Store,
        number: MemberNumber,
        page: Page<RoundRecord, RoundId>,
    ) -> Result<Self, StoreError> {
        let mut positions = PositionFinder::new(number);
        let mut rounds = Vec::new();
        for head in &page.items {
            // History may have deleted the round meanwhile.
            let Some(record) = store.round_of_members(head.round, &[number])? else { continue };
            rounds.push(read_node_round(group, store, &record, number, &mut positions)?);
        }

        let since = store.rounds_since()?;
        Ok(Self { rounds, page, since })
    }
}

fn read_node_round(
    group: &Group,
    store: &Store,
    record: &RoundRecord,
    number: MemberNumber,
    positions: &mut PositionFinder,
) -> Result<NodeRound, StoreError> {
    // The record's columns and the settlement's measurements list the members in different orders.
    let column_index = record.members.binary_search(&number).ok();
    let facts = record.facts_of(number);

    let settlement_position = if column_index.is_some() { positions.find(group, store, record)? } else { None };
    let measured = match settlement_position {
        Some(position) => store.measurements(record.index, position)?,
        None => None,
    };
    let measured = measured.as_ref();
    let check = measured.and_then(|measured| measured.check);

    Ok(NodeRound {
        round: record.round.0,
        time_ms: record.now_ms,
        suspect: record.guard_result.is_suspect(),
        queued: column_index.is_some(),
        condition: facts.map_or(Condition::Out, |facts| facts.condition).name(),
        observation: facts.map(|facts| facts.observation.name()),
        presence: column_index.and_then(|at| Presence::from_code(*record.presence.get(at)?).name()),
        failed_check: record.has_failed_check(number),
        points: column_index.and_then(|at| record.points.get(at).copied()),
        rtt_us: measured.and_then(|measured| measured.rtt_us),
        check_outcome: check.map(|check| check.verdict.outcome.name()),
        check_duration_us: check.map(|check| check.duration_us).filter(|us| *us > 0),
        reported: ReportedView::of(measured.and_then(|measured| measured.reported.as_ref())),
    })
}
