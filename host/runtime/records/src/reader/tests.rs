use std::sync::Arc;
use std::time::Duration;

use kernel::NodeId;
use kernel::model::records::Record;
use rest::capacity::Capacity;
use store::Disk;

use super::*;
use crate::stores::RecordStores;
use crate::testing::{GENESIS, batch, follower_sync};

const REACH: Reach = Reach { last: u64::MAX - 1, waiting: None };

/// A follower with two records. It does not know yet whether there are more.
fn follower() -> RecordSync {
    let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
    sync.store(&[batch(GENESIS, 1, 2)]).unwrap();
    sync
}

fn listing(sync: &RecordSync, filter: RecordFilter) -> Listing {
    Listing::new(sync.clone(), PageRequest { incarnation: None, filter, seek: None, limit: 1_000 }).unwrap()
}

fn reservation(capacity: &Arc<Capacity>) -> Reservation {
    Reservation::new(Arc::clone(capacity), Duration::from_secs(1))
}

#[tokio::test(start_paused = true)]
async fn a_list_keeps_its_turn_until_its_answer_exists() {
    let (capacity, all) = (Arc::default(), listing(&follower(), RecordFilter::default()));
    let (mut first, mut second) = (reservation(&capacity), reservation(&capacity));

    all.page(REACH, &mut first).await.unwrap();
    assert_eq!(all.page(REACH, &mut second).await.unwrap_err().code, Code::Busy);
    drop(first);
    assert_eq!(all.page(REACH, &mut second).await.unwrap().records.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn lists_that_ask_validators_are_limited_and_hold_up_no_other_list() {
    let (capacity, sync) = (Arc::default(), follower());
    let search = listing(&sync, RecordFilter { from_ms: Some(0), ..RecordFilter::default() });

    let mut open = Vec::new();
    for _ in 0..16 {
        let mut turn = reservation(&capacity);
        assert_eq!(search.page(REACH, &mut turn).await.unwrap().records.len(), 2);
        open.push(turn);
    }
    assert_eq!(search.page(REACH, &mut reservation(&capacity)).await.unwrap_err().code, Code::Busy);

    let all = listing(&sync, RecordFilter::default());
    assert_eq!(all.page(REACH, &mut reservation(&capacity)).await.unwrap().records.len(), 2);
}

#[test]
fn a_search_with_one_match_in_each_large_batch_ends_its_page_early() {
    let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
    for number in 1..=70 {
        let mut large = batch(GENESIS, number, 17);
        for (index, record) in (0..).zip(&mut large.records).skip(1) {
            let body = [number as u8, index].repeat(32 << 10);
            *record = Record::new(NodeId([5; 32]), body, None).into();
        }
        sync.store(&[large]).unwrap();
    }

    let filter = RecordFilter { author: Some(NodeId([4; 32])), ..RecordFilter::default() };
    let query = RecordQuery { genesis: GENESIS, filter, from: 0, is_backward: false, limit: 1_000 };
    let page = sync.search_store(&query, PAGE_BYTES).unwrap();
    assert_eq!((page.records.len(), page.has_more), (64, true));
}
