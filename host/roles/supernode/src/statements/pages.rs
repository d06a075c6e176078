//! Reads history in pages for validators.
//!
//! All validators that are up to date ask for the same pages at about the same time. Settled history never changes, so
//! they share the latest ones, and the leader reads each page once.
//!
//! Validators have stored the records of a page for signing. So they usually get an [`OrderOutline`] in place of each
//! command that orders records.

use std::collections::VecDeque;

use kernel::base::cbor::Codec as _;
use kernel::rules::records::outline::OrderOutline;
use kernel::{Command, LogIndex, RoundId};
use store::{Store, StoreError, unpack_command};
use wire::pb;
use wire::statements::write_row;

/// A page ends after the round or command that reaches this size, in bytes.
const PAGE_BYTES: usize = 1 << 20;
/// Most rounds in a page.
const PAGE_ROUNDS: usize = 64;
/// Most pages that are kept. Each round adds one, so the large pages of a burst soon make room for small ones.
const KEPT_PAGES: usize = 16;
/// Most bytes in all kept pages.
const KEPT_BYTES: usize = 16 << 20;

/// The point of history that a validator has reached, and the form in which it wants the next page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) applied: LogIndex,
    pub(super) settled: RoundId,
    pub(super) takes_outlines: bool,
}

/// Clones share the bytes of the rows.
type Page = Vec<pb::AuditRound>;

/// The pages that were read last, oldest first.
#[derive(Default)]
pub(super) struct RecentPages(VecDeque<(Position, Page)>);

impl RecentPages {
    /// The page that follows a position; empty if history has no round there.
    pub(super) fn after(&mut self, position: Position, store: &Store) -> Result<Page, StoreError> {
        if let Some(page) = self.find(position) {
            return Ok(page.clone());
        }

        let mut page = read_page(store, position)?;
        if position.takes_outlines {
            page.iter_mut().flat_map(|round| &mut round.commands).try_for_each(replace_with_outline)?;
        }
        self.keep(position, &page);
        Ok(page)
    }

    fn find(&self, position: Position) -> Option<&Page> {
        self.0.iter().find(|(start, _)| *start == position).map(|(_, page)| page)
    }

    fn keep(&mut self, position: Position, page: &Page) {
        if page.is_empty() || size(page) > KEPT_BYTES {
            return;
        }

        self.0.push_back((position, page.clone()));
        while self.0.len() > KEPT_PAGES || self.0.iter().map(|(_, page)| size(page)).sum::<usize>() > KEPT_BYTES {
            self.0.pop_front();
        }
    }
}

/// The memory that the rows of these rounds take, in bytes.
fn size(rounds: &[pb::AuditRound]) -> usize {
    let rows = rounds.iter().flat_map(|round| round.commands.iter().chain(&round.settlement));
    rows.map(|stored| size_of_val(stored) + stored.row.len()).sum()
}

fn read_page(store: &Store, mut position: Position) -> Result<Page, StoreError> {
    let mut page = Vec::new();
    // An incomplete round has reached the limit of bytes, so it is the last one.
    while size(&page) < PAGE_BYTES
        && page.len() < PAGE_ROUNDS
        && let Some(round) = store.packed_round(position.applied, position.settled.next(), PAGE_BYTES)?
        && let Some(settlement) = round.settlement
    {
        position = Position { applied: settlement.0, settled: position.settled.next(), ..position };
        let commands = round.commands.into_iter().map(write_row).collect();
        page.push(pb::AuditRound { settlement: Some(write_row(settlement)), commands, complete: round.is_complete });
    }
    Ok(page)
}

fn replace_with_outline(stored: &mut pb::StoredRow) -> Result<(), StoreError> {
    let command = unpack_command(&(LogIndex(stored.index), &stored.row))?;
    if let Command::Order(order) = command {
        stored.row = OrderOutline::of(*order).to_cbor().into();
        stored.is_outline = true;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::records::{Order, Record, SubmittedRecord};
    use kernel::{Digest, NodeId, Settings};
    use store::Disk;

    use super::*;
    use crate::test_cluster::TestCluster;

    fn position(applied: usize) -> Position {
        Position { applied: LogIndex(applied as u64), settled: RoundId(1), takes_outlines: false }
    }

    fn page(bytes: usize) -> Page {
        vec![pb::AuditRound { commands: vec![write_row((LogIndex(1), vec![0; bytes]))], ..pb::AuditRound::default() }]
    }

    /// Keeps pages of these sizes, and returns the numbers of those that remain.
    fn remaining(sizes: &[usize]) -> Vec<usize> {
        let mut recent = RecentPages::default();
        for (number, bytes) in sizes.iter().enumerate() {
            recent.keep(position(number), &page(*bytes));
        }
        (0..sizes.len()).filter(|number| recent.find(position(*number)).is_some()).collect()
    }

    fn store_log(cluster: &mut TestCluster, store: &Store) {
        for (entry, outcome) in cluster.log.drain(..) {
            store.commit(&[entry], &outcome.writes).unwrap();
        }
    }

    #[test]
    fn validators_share_a_page_and_get_later_rounds_on_the_next() {
        let store = Store::open(&Disk::memory(), u64::MAX).unwrap();
        let mut cluster = TestCluster::new(Settings::default(), 3);
        store_log(&mut cluster, &store);

        let mut recent = RecentPages::default();
        let start = Position { applied: LogIndex(0), settled: RoundId(0), takes_outlines: true };
        let end = Position { applied: cluster.state.group.applied, settled: cluster.state.rounds.settled, ..start };
        let first = recent.after(start, &store).unwrap();
        assert_eq!(recent.after(end, &store).unwrap(), []);

        cluster.settle(0);
        store_log(&mut cluster, &store);
        let shared = recent.after(start, &store).unwrap();
        assert_eq!(shared[0].commands[0].row.as_ptr(), first[0].commands[0].row.as_ptr());
        assert_eq!([shared, recent.after(end, &store).unwrap()].concat(), read_page(&store, start).unwrap());
    }

    /// 32 KiB that do not deflate.
    fn large_record(number: u8) -> Record {
        let payload = (0..1_024_u16).flat_map(|at| Digest::of_parts(&[&[number], &at.to_be_bytes()]).0);
        Record::new(NodeId([1; 32]), payload.collect(), None)
    }

    fn order(records: &[Record]) -> Order {
        let records =
            records.iter().map(|record| SubmittedRecord { record: record.clone(), forward: 0, expires_ms: 1 });
        Order { records: records.collect(), ..Order::default() }
    }

    #[test]
    fn only_a_validator_that_takes_no_outlines_gets_the_records_again() {
        let store = Store::open(&Disk::memory(), u64::MAX).unwrap();
        let mut cluster = TestCluster::new(Settings::default(), 3);
        let state = &cluster.state;
        let start = Position { applied: state.group.applied, settled: state.rounds.settled, takes_outlines: true };

        let records = [1, 2, 3].map(large_record);
        cluster.apply(Command::Order(Box::new(order(&records))));
        cluster.settle(0);
        store_log(&mut cluster, &store);

        let mut recent = RecentPages::default();
        let outlined = recent.after(start, &store).unwrap();
        let whole = recent.after(Position { takes_outlines: false, ..start }, &store).unwrap();
        assert_eq!(whole, read_page(&store, start).unwrap());
        assert!(size(&whole) - size(&outlined) > 3 * 32_000);

        let first = &outlined[0].commands[0];
        assert!(first.is_outline && first.row.len() < 100, "{} bytes", first.row.len());
        assert_eq!(OrderOutline::from_cbor(&first.row).unwrap().fill(records.to_vec()), Some(order(&records)));
    }

    #[test]
    fn the_kept_pages_are_limited_in_number_and_size() {
        assert_eq!(remaining(&[1; KEPT_PAGES + 2]), Vec::from_iter(2..KEPT_PAGES + 2));
        assert_eq!(remaining(&[1, KEPT_BYTES / 2, 1, KEPT_BYTES / 2]), [2, 3]);
        assert_eq!(remaining(&[1, KEPT_BYTES + 1]), [0]);
    }
}
