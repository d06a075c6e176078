//! Reads outages as one list: the rows of history, and after them those that are still in the state.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeBounds as _};

use api::json::non_empty;
use api::members::{NodeOutage, OutageView};
use api::period::Period;
use kernel::model::members::{Member, Outage, OutageRow};
use kernel::model::time::ClusterTime;
use kernel::{LogIndex, MemberNumber, NodeId, RoundId, State};
use store::{Direction, OutageKey, Page, Seek, Store, StoreError};
use views::{Diagnosis, Evidence};
use wire::message::LATEST_OUTAGES;

/// Most rows that one page looks at.
const MAX_ROWS_READ: usize = 100_000;
/// Up to this many members, following their own rows is faster than a scan.
const MAX_FOLLOWED: usize = 50;
/// An outage of the state has no log index yet. It gets this one plus its first round.
const UNSTORED: u64 = 1 << 62;
const END: OutageKey = OutageKey { index: LogIndex(u64::MAX), number: MemberNumber(0) };

/// The members whose outages are wanted.
#[derive(Debug)]
pub struct Selection {
    /// Each with the index of its newest row. `None` = all, also those that the cluster has forgotten.
    members: Option<BTreeMap<MemberNumber, LogIndex>>,
    unstored: BTreeMap<OutageKey, OutageRow>,
}

impl Selection {
    /// Without `has_filter`, all members must be added.
    pub fn new(has_filter: bool) -> Self {
        Self { members: has_filter.then(BTreeMap::new), unstored: BTreeMap::new() }
    }

    pub fn add(&mut self, node: &NodeId, member: &Member) {
        if let Some(members) = &mut self.members {
            let last_row = member.profile.outages.as_ref().and_then(|outages| outages.last_row);
            members.extend(last_row.map(|index| (member.profile.number, index)));
        }

        for outage in member.profile.open_outages().into_iter().flat_map(|outages| outages.open()) {
            let OutageKey { index, number } = unstored_key(outage.round, member.profile.number);
            let name = member.profile.name.clone();
            let row =
                OutageRow { index, number, node: *node, name, outage: outage.clone(), previous: None, stored_ms: 0 };
            self.unstored.insert(OutageKey::of(&row), row);
        }
    }

    pub fn into_reader(self, state: &State) -> OutageReader {
        OutageReader { selection: self, clock: (*state.clock).clone(), now_ms: state.rounds.settled_ms }
    }
}

const fn unstored_key(round: RoundId, number: MemberNumber) -> OutageKey {
    OutageKey { index: LogIndex(UNSTORED.saturating_add(round.0)), number }
}

/// Has all that it needs of the state, which is therefore not locked while the disk is read.
#[derive(Debug)]
pub struct OutageReader {
    selection: Selection,
    clock: ClusterTime,
    /// The time of the last settlement, ms since 1970.
    pub now_ms: u64,
}

impl OutageReader {
    pub fn of_member(node: &NodeId, member: &Member, state: &State) -> Self {
        let mut selection = Selection::new(true);
        selection.add(node, member);
        selection.into_reader(state)
    }

    /// The number of outages that are still in the state. They are the last ones of the list.
    pub fn unstored_count(&self) -> usize {
        self.selection.unstored.len()
    }

    /// Up to [`LATEST_OUTAGES`], the newest first. Blocks the thread.
    pub fn latest(&self, store: &Store) -> Result<Vec<Outage>, StoreError> {
        Ok(self.page(store, Period::ALL, None, LATEST_OUTAGES)?.items.into_iter().rev().map(|row| row.outage).collect())
    }

    /// A page of the outages that overlap a period. Blocks the thread.
    pub fn page(
        &self,
        store: &Store,
        period: Period,
        seek: Option<Seek<OutageKey>>,
        limit: usize,
    ) -> Result<Page<OutageRow, OutageKey>, StoreError> {
        let has_others = seek.is_some_and(|seek| seek.key().index > LogIndex(0));
        let seek = seek.unwrap_or(Seek::Before(END));
        let direction = seek.direction();
        let unstored = self.selection.unstored.range(rest::paging::ranges(Some(seek)).0).map(|(_, row)| row);
        let unstored = direction.take(unstored.filter(|row| overlaps(row, period)), limit + 1);

        let mut rows = Vec::new();
        let mut rows_read = 0;
        let mut stopped_at = None;
        self.visit_stored(store, seek, period, limit, &mut |mut row| {
            let key = OutageKey::of(&row);
            row.outage.rewind(self.clock.ordered_ms(row.index, u64::MAX));
            let is_past_period = direction == Direction::Backward && self.precedes(&row, period);
            if self.selects(&row) && overlaps(&row, period) {
                rows.push(row);
            }

            rows_read += 1;
            if rows.len() > limit || is_past_period {
                return ControlFlow::Break(());
            }
            if rows_read == MAX_ROWS_READ {
                stopped_at = Some(key);
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })?;

        if direction == Direction::Backward {
            rows.reverse();
        }
        if direction == Direction::Backward || stopped_at.is_none() {
            rows.extend(unstored.into_iter().cloned());
        }

        Ok(Page::new(rows, limit, direction, has_others, OutageKey::of).stopped_at(direction, stopped_at, has_others))
    }

    fn selects(&self, row: &OutageRow) -> bool {
        // The outage may have been stored since the state was read.
        let is_repeated = self.selection.unstored.contains_key(&unstored_key(row.outage.round, row.number));
        !is_repeated && self.selection.members.as_ref().is_none_or(|members| members.contains_key(&row.number))
    }

    /// Whether this row and all older ones ended before a period.
    fn precedes(&self, row: &OutageRow, period: Period) -> bool {
        self.clock.ordered_ms(row.index, row.stored_ms) < period.from_ms
    }

    /// Visits at least the rows that a page needs, in the direction of `seek`.
    fn visit_stored(
        &self,
        store: &Store,
        seek: Seek<OutageKey>,
        period: Period,
        limit: usize,
        visit: &mut dyn FnMut(OutageRow) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        let Some(members) = self.selection.members.as_ref().filter(|members| members.len() <= MAX_FOLLOWED) else {
            let Seek::After(key) = seek else { return store.scan_outages(seek, visit) };
            return store.scan_outages(Seek::After(key.max(self.start_of(period, store)?)), visit);
        };

        let (range, _) = rest::paging::ranges(Some(seek));
        let is_backward = seek.direction() == Direction::Backward;
        let mut rows = BTreeMap::new();
        for (&number, &index) in members {
            let mut found = 0;
            store.follow_outages(OutageKey { index, number }, &mut |row| {
                if self.precedes(&row, period) || is_backward && found > limit {
                    return ControlFlow::Break(());
                }
                if range.contains(&OutageKey::of(&row)) {
                    found += usize::from(overlaps(&row, period));
                    rows.insert(OutageKey::of(&row), row);
                }
                ControlFlow::Continue(())
            })?;
        }

        let mut rows = rows.into_values();
        _ = if is_backward { rows.rev().try_for_each(visit) } else { rows.try_for_each(visit) };
        Ok(())
    }

    /// The position after the rows that [precede](Self::precedes) a period.
    fn start_of(&self, period: Period, store: &Store) -> Result<OutageKey, StoreError> {
        let after = |index| OutageKey { index: LogIndex(index), number: MemberNumber(u32::MAX) };
        let mut low = 0;
        let mut high = UNSTORED;
        while low < high {
            let middle = low.midpoint(high);
            let mut precedes = false;
            store.scan_outages(Seek::After(after(middle)), &mut |row| {
                precedes = self.precedes(&row, period);
                ControlFlow::Break(())
            })?;
            if precedes { low = middle + 1 } else { high = middle }
        }

        Ok(after(low))
    }
}

fn overlaps(row: &OutageRow, period: Period) -> bool {
    row.outage.from_ms < period.to_ms && row.outage.until_ms.is_none_or(|until_ms| until_ms >= period.from_ms)
}

/// Describes an outage, with the present key and name of its member.
pub fn view(row: &OutageRow, state: &State) -> NodeOutage {
    let node = state.members.numbers.get(&row.number).unwrap_or(&row.node);
    let member = state.members.get(node);
    let name = member.map_or(&row.name, |member| &member.profile.name);

    let now_ms = state.rounds.settled_ms;
    let outage = match member.filter(|_| row.outage.until_ms.is_none()) {
        Some(member) => {
            views::diagnosed_outage(&row.outage, &Diagnosis::of(node, member, Evidence::default(), state), now_ms)
        }
        None => OutageView::of(&row.outage, now_ms),
    };
    NodeOutage { node: node.into(), name: non_empty(name), outage }
}
