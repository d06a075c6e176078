//! The outages of the last day in a few groups. Every visitor reads this, so its cost does not grow with history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::period::Period;
use api::view::{Cause, CauseCount, OutageGroup, RecentOutages};
use kernel::State;
use kernel::members::outages::{OutageKind, OutageRow, together};
use store::{Store, StoreError};
use supernode::outages::{OutageReader, view};

const RECENT_MS: u64 = 24 * 3_600_000;
const MAX_ENDED: usize = 20_000;
const MAX_GROUPS: usize = 10;
const MAX_CAUSES: usize = 3;
const MAX_NAMED: usize = 5;

/// [`RecentOutages`] without the present names of the nodes.
#[derive(Debug)]
pub struct Recent {
    since_ms: u64,
    groups: Vec<(OutageGroup, Vec<OutageRow>)>,
    groups_total: u64,
}

impl Recent {
    /// Blocks the thread.
    pub fn read(reader: &OutageReader, store: &Store) -> Result<Self, StoreError> {
        let now_ms = reader.now_ms;
        let period = Period { from_ms: now_ms.saturating_sub(RECENT_MS), ..Period::ALL };
        let page = reader.page(store, period, None, MAX_ENDED + reader.unstored_count())?;
        let since_ms = page.previous.and(page.items.first()).map_or(period.from_ms, |oldest| oldest.stored_ms);

        // Older outages that last are no news. The page names their nodes among those that are not up.
        let is_news = |row: &OutageRow| row.outage.until_ms.is_some() || period.contains(row.outage.from_ms);
        let (planned, others): (Vec<_>, Vec<_>) =
            page.items.into_iter().filter(is_news).partition(|row| row.outage.kind == OutageKind::Maintenance);
        let mut groups: Vec<_> =
            [others, planned].into_iter().flat_map(|rows| together::group(rows, |row| row.outage.round)).collect();
        let groups_total = groups.len() as u64;

        let lost_ms =
            |rows: &[OutageRow]| rows.iter().map(|row| row.outage.duration_ms(now_ms).min(RECENT_MS)).sum::<u64>();
        // Ten nodes that were down for long must not hide the hundred that failed for a minute.
        groups.sort_by_cached_key(|rows| Reverse((rows.len(), lost_ms(rows))));
        if let Some(after_largest) = groups.get_mut(MAX_GROUPS / 2..) {
            after_largest.sort_by_cached_key(|rows| Reverse(lost_ms(rows)));
        }

        let mut groups: Vec<_> = groups.into_iter().take(MAX_GROUPS).map(summarise).collect();
        groups.sort_by_key(|(group, _)| Reverse(group.from_ms));
        Ok(Self { since_ms, groups, groups_total })
    }

    pub fn into_view(self, state: &State) -> RecentOutages {
        let named = |(group, rows): (OutageGroup, Vec<OutageRow>)| OutageGroup {
            outages: rows.iter().map(|row| view(row, state)).collect(),
            ..group
        };
        let groups = self.groups.into_iter().map(named).collect();
        RecentOutages { since_ms: self.since_ms, groups, groups_total: self.groups_total }
    }
}

/// The figures of a group, and the outages that it names.
fn summarise(mut rows: Vec<OutageRow>) -> (OutageGroup, Vec<OutageRow>) {
    let outages = || rows.iter().map(|row| &row.outage);
    let mut causes = BTreeMap::new();
    for outage in outages() {
        let new = || CauseCount { text: Cause::of_outage(&outage.cause).text, count: 0 };
        causes.entry(outage.cause.likeness()).or_insert_with(new).count += 1;
    }

    let mut causes: Vec<CauseCount> = causes.into_values().collect();
    causes.sort_by_key(|cause| Reverse(cause.count));
    let other_causes = causes.iter().skip(MAX_CAUSES).map(|cause| cause.count).sum();
    causes.truncate(MAX_CAUSES);

    let lasting = outages().filter(|outage| outage.until_ms.is_none()).count() as u64;
    let group = OutageGroup {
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
    (group, rows)
}
