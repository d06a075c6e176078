//! The outages of the last day in a few groups. Every visitor reads this, so its cost does not grow with history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::members::{Cause, CauseCount, OutageGroup, RecentOutages};
use api::period::Period;
use kernel::State;
use kernel::model::members::{OutageKind, OutageRow};
use kernel::rules::members::outages::together;
use store::{Store, StoreError};
use supernode::outages::{OutageReader, view};

const RECENT_MS: u64 = 24 * 3_600_000;
/// The most stored outages that are read for one answer.
const MAX_ENDED: usize = 20_000;
const MAX_GROUPS: usize = 10;
const MAX_CAUSES: usize = 3;
const MAX_NAMED: usize = 5;

/// [`RecentOutages`] without the present names of the nodes.
#[derive(Debug)]
pub struct Recent {
    since_ms: u64,
    groups: Vec<GroupSummary>,
    groups_total: u64,
}

/// Outages that began together.
#[derive(Debug)]
struct GroupSummary {
    /// The group without its `outages`.
    figures: OutageGroup,
    /// The outages that the group names.
    named: Vec<OutageRow>,
}

impl Recent {
    /// Blocks the thread.
    pub fn read(reader: &OutageReader, store: &Store) -> Result<Self, StoreError> {
        let now_ms = reader.now_ms;
        let period = Period { from_ms: now_ms.saturating_sub(RECENT_MS), ..Period::ALL };
        let page = reader.page(store, period, None, MAX_ENDED + reader.unstored_count())?;
        let since_ms = match page.items.first() {
            // The day has more outages than were read, so the answer covers a shorter time.
            Some(oldest) if page.previous.is_some() => oldest.stored_ms,
            _ => period.from_ms,
        };

        let mut groups = group_recent(page.items, period);
        let groups_total = groups.len() as u64;
        sort_by_importance(&mut groups, now_ms);

        let mut summaries: Vec<_> = groups.into_iter().take(MAX_GROUPS).map(summarise).collect();
        summaries.sort_by_key(|summary| Reverse(summary.figures.from_ms));
        Ok(Self { since_ms, groups: summaries, groups_total })
    }

    pub fn into_view(self, state: &State) -> RecentOutages {
        let mut groups = Vec::new();
        for GroupSummary { figures, named } in self.groups {
            let outages = named.iter().map(|row| view(row, state)).collect();
            groups.push(OutageGroup { outages, ..figures });
        }
        RecentOutages { since_ms: self.since_ms, groups, groups_total: self.groups_total }
    }
}

/// Groups the outages that began together. Maintenance gets groups of its own.
fn group_recent(mut rows: Vec<OutageRow>, period: Period) -> Vec<Vec<OutageRow>> {
    // An outage that began before the period and has not ended is left out: the page already lists its node as not up.
    rows.retain(|row| row.outage.until_ms.is_some() || period.contains(row.outage.from_ms));

    let (planned, others): (Vec<_>, Vec<_>) =
        rows.into_iter().partition(|row| row.outage.kind == OutageKind::Maintenance);
    [others, planned].into_iter().flat_map(|rows| together::group(rows, |row| row.outage.round)).collect()
}

/// Puts the largest groups into the first half of the [`MAX_GROUPS`] places, and sorts the rest by their downtime.
fn sort_by_importance(groups: &mut [Vec<OutageRow>], now_ms: u64) {
    // Ten nodes that were down for long must not hide the hundred that failed for a minute.
    groups.sort_by_cached_key(|rows| Reverse((rows.len(), lost_ms(rows, now_ms))));
    if let Some(after_largest) = groups.get_mut(MAX_GROUPS / 2..) {
        after_largest.sort_by_cached_key(|rows| Reverse(lost_ms(rows, now_ms)));
    }
}

fn lost_ms(rows: &[OutageRow], now_ms: u64) -> u64 {
    rows.iter().map(|row| row.outage.duration_ms(now_ms).min(RECENT_MS)).sum()
}

fn summarise(mut rows: Vec<OutageRow>) -> GroupSummary {
    let mut causes = count_causes(&rows);
    let other_causes = causes.iter().skip(MAX_CAUSES).map(|cause| cause.count).sum();
    causes.truncate(MAX_CAUSES);

    let outages = || rows.iter().map(|row| &row.outage);
    let lasting = outages().filter(|outage| outage.until_ms.is_none()).count() as u64;
    let figures = OutageGroup {
        from_ms: outages().map(|outage| outage.from_ms).min().unwrap_or(0),
        until_ms: outages().filter_map(|outage| outage.until_ms).max().filter(|_| lasting == 0),
        nodes: rows.iter().map(|row| row.number).collect::<BTreeSet<_>>().len() as u64,
        lasting,
        doubtful: 2 * outages().filter(|outage| outage.kind == OutageKind::Doubtful).count() > rows.len(),
        maintenance: outages().all(|outage| outage.kind == OutageKind::Maintenance),
        causes,
        other_causes,
        outages: Vec::new(),
    };

    rows.sort_by(|a, b| (&a.name, a.number).cmp(&(&b.name, b.number)));
    rows.dedup_by_key(|row| row.number);
    rows.truncate(MAX_NAMED);
    GroupSummary { figures, named: rows }
}

/// Counts the outages with similar causes, the most frequent cause first.
fn count_causes(rows: &[OutageRow]) -> Vec<CauseCount> {
    let mut by_likeness = BTreeMap::new();
    for row in rows {
        let cause = &row.outage.cause;
        let entry = by_likeness.entry(cause.likeness());
        entry.or_insert_with(|| CauseCount { text: Cause::of_outage(cause).text, count: 0 }).count += 1;
    }

    let mut causes: Vec<CauseCount> = by_likeness.into_values().collect();
    causes.sort_by_key(|cause| Reverse(cause.count));
    causes
}
