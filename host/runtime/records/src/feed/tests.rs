use store::{Disk, KEEP_SIGNED_ROOTS};

use super::*;
use crate::testing::{self, GENESIS, record};

const RECORDS: u64 = 3;

fn open() -> Arc<Records> {
    Arc::new(Records::open(&Disk::memory(), GENESIS).unwrap())
}

fn batch(number: u64) -> SealedBatch {
    testing::batch(GENESIS, number, RECORDS)
}

fn store_and_publish(store: &Records, feed: &SealedFeed, numbers: impl IntoIterator<Item = u64>) {
    let batches: Vec<_> = numbers.into_iter().map(batch).collect();
    store.seal(&batches, KEEP_SIGNED_ROOTS).unwrap();
    feed.publish(batches, store.complete_to().unwrap());
}

async fn read_to(reader: &mut SealedReader, last: u64) -> Vec<u64> {
    let mut numbers = Vec::new();
    while reader.position() < LogIndex(last) {
        numbers.extend(reader.next().await.unwrap().iter().map(|batch| batch.number()));
    }
    numbers
}

#[tokio::test]
async fn readers_that_keep_up_share_a_batch_and_do_not_read_the_store() {
    let feed = SealedFeed::default();
    let empty = open();
    let mut readers = [(); 2].map(|()| feed.read_after(LogIndex(0), Arc::clone(&empty)));
    feed.publish([batch(1)], LogIndex(1));
    let [first, second] = readers.each_mut().map(|reader| reader.next().now_or_never().unwrap().unwrap());
    assert!(Arc::ptr_eq(&first[0], &second[0]));
    assert_eq!(**first[0], batch(1));
}

#[tokio::test]
async fn a_reader_gets_each_batch_once_and_in_order() {
    let feed = SealedFeed::default();
    let store = open();
    store_and_publish(&store, &feed, 1..=3);
    let mut reader = feed.read_after(LogIndex(1), Arc::clone(&store));
    store_and_publish(&store, &feed, [4]);
    assert_eq!(read_to(&mut reader, 4).await, [2, 3, 4], "stored before the reader began");

    store_and_publish(&store, &feed, [6]);
    assert!(reader.next().now_or_never().is_none(), "batch 5 is missing");
    assert!(reader.is_behind());
    store_and_publish(&store, &feed, [5]);
    assert_eq!(read_to(&mut reader, 6).await, [5, 6]);
    assert!(!reader.is_behind());

    let last = 6 + 3 * CAPACITY as u64;
    store_and_publish(&store, &feed, 7..=last);
    assert_eq!(read_to(&mut reader, last).await, Vec::from_iter(7..=last), "more than the feed holds");
    assert!(reader.next().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_reader_waits_behind_skipped_batches_and_continues_after_them() {
    let feed = SealedFeed::default();
    let store = open();
    let mut reader = feed.read_after(LogIndex(0), Arc::clone(&store));
    store.skip_to(LogIndex(8)).unwrap();
    feed.publish([], LogIndex(8));
    assert!(reader.is_behind());

    // The paused clock advances only when the reader has stopped reading the store.
    assert!(tokio::time::timeout(std::time::Duration::from_secs(1), reader.next()).await.is_err());
    assert!(!reader.is_behind());

    store_and_publish(&store, &feed, [9]);
    assert_eq!(read_to(&mut reader, 9).await, [9]);
}

#[tokio::test]
async fn a_waiter_gets_its_record_with_a_proof_or_learns_that_it_missed_batches() {
    let feed = SealedFeed::default();
    let mut quick = feed.subscribe();
    let mut slow = feed.subscribe();
    let digest = record(RECORDS + 2).digest();

    feed.publish([batch(1)], LogIndex(1));
    assert!(quick.wait_for(digest).now_or_never().is_none());

    feed.publish([batch(2)], LogIndex(2));
    let found = quick.wait_for(digest).await.unwrap();
    assert_eq!((found.proof.check(digest), found.proof.index, found.at), (Ok(()), 1, LogIndex(2)));

    let last = 2 + CAPACITY as u64;
    feed.publish((3..=last).map(batch), LogIndex(last));
    assert_eq!(slow.wait_for(digest).await, None);
}

#[test]
fn a_submitter_searches_the_store_only_if_the_feed_may_never_bring_its_record() {
    let digest = record(RECORDS + 2).digest();
    let outcome = |published: u64, may_be_repeated: bool| {
        let feed = SealedFeed::default();
        let new_batches = feed.subscribe();
        feed.publish((1..=published).map(batch), LogIndex(published));

        let found = new_batches.wait_or_search(digest, may_be_repeated, || std::future::ready(Err("searched")));
        found.now_or_never().map(|result| result.map(|found| found.at))
    };

    assert_eq!(outcome(1, false), None);
    assert_eq!(outcome(1, true), Some(Err("searched")));
    assert_eq!(outcome(2, false), Some(Ok(LogIndex(2))));
    assert_eq!(outcome(2, true), Some(Ok(LogIndex(2))));
    assert_eq!(outcome(2 + CAPACITY as u64, false), Some(Err("searched")), "the feed has overflowed");
}

#[test]
fn the_index_never_goes_back() {
    let feed = SealedFeed::default();
    feed.publish([], LogIndex(5));
    feed.publish([], LogIndex(4));
    assert_eq!(*feed.complete_to().borrow(), LogIndex(5));
}

#[test]
fn readers_learn_the_progress_of_a_store_that_replaces_a_deleted_one() {
    let feed = SealedFeed::default();
    feed.publish([], LogIndex(9));

    feed.start_at(LogIndex(0));
    feed.publish([], LogIndex(2));
    assert_eq!(*feed.complete_to().borrow(), LogIndex(2));
}
