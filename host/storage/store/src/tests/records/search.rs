//! Searches against a scan of all batches, and the bodies of refused records.

use kernel::model::records::{Record, RecordSet, SealedBatch, Verdict};
use kernel::rules::records::filter::RecordFilter;
use kernel::{Digest, LogIndex, NodeId};
use proptest::prelude::{ProptestConfig, any};
use proptest::proptest;
use test_support::seeds;

use super::{GENESIS, SMALL, batches_of, found, open, random_batches};
use crate::tests::draw::Draw;
use crate::{Disk, KEEP_SIGNED_ROOTS, Records, Seek};

/// The sequence numbers of all matching records, in ascending order.
fn scan(batches: &[SealedBatch], filter: &RecordFilter) -> Vec<u64> {
    let mut all = Vec::new();
    for batch in batches {
        let records = batch.sequences().zip(batch.records.iter().zip(&batch.verdicts));
        all.extend(records.filter(|(_, (it, verdict))| filter.matches(it, verdict, batch.ordered_ms)).map(|it| it.0));
    }
    all.sort_unstable();
    all
}

/// Checks a file that an earlier release has written with these batches.
pub(super) fn assert_searchable(records: &Records, batches: &[SealedBatch]) {
    let stored: RecordSet = batches.iter().map(|batch| (GENESIS, batch.sequences())).collect();
    assert_eq!(records.holdings().unwrap().stored, stored);

    while records.index_more().unwrap() {}
    records.drop_refused_bodies(0, u64::MAX).unwrap();
    assert_eq!(records.after(LogIndex(0), usize::MAX, 1_000).unwrap(), batches, "its refused bodies stay");

    for batch in batches.iter().step_by(5) {
        let record = batch.records[0].whole().unwrap();
        for filter in [
            RecordFilter { author: Some(record.author), ..RecordFilter::default() },
            RecordFilter { body: Some(Digest::of(record.body())), ..RecordFilter::default() },
            RecordFilter { from_ms: Some(batch.ordered_ms), ..RecordFilter::default() },
        ] {
            assert_eq!(found(records, &filter, Seek::After(0), usize::MAX).unwrap(), scan(batches, &filter));
        }
    }
}

/// One of three keys. Two of them differ only in a byte that is not in the index.
fn author(draw: &mut Draw) -> NodeId {
    let number = draw.below(3) as u8;
    let mut key = [0; 32];
    (key[0], key[31]) = (number / 2, number % 2);
    NodeId(key)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(2, 24, 200)))]

    /// Batches arrive in any order, with gaps, and the cluster's time is sometimes set back.
    #[test]
    fn a_search_finds_what_a_scan_finds(seed in any::<u64>()) {
        let mut waiting = random_batches(seed, 50);
        let draw = &mut Draw::new(seed);
        let rewinds = [draw.below(60), draw.below(60)];
        for batch in &mut waiting {
            let rewound = rewinds.iter().filter(|at| batch.number() > **at).count() as u64;
            batch.ordered_ms = 20 + batch.number() / 2 - 7 * rewound;
            for (sequence, record) in batch.sequences().zip(&mut batch.records) {
                *record = Record::new(author(draw), format!("{sequence}\n{}", draw.below(4)).into(), None).into();
            }
        }

        let disk = Disk::memory();
        let open = || Records::open_with(&disk, GENESIS, SMALL).unwrap();
        let mut records = open();
        let mut stored = Vec::new();
        while !waiting.is_empty() {
            stored.push(waiting.remove(draw.below(waiting.len().min(15) as u64) as usize));
            records.seal(&stored[stored.len() - 1..], KEEP_SIGNED_ROOTS).unwrap();
            match draw.below(12) {
                0 => {
                    drop(records);
                    records = open();
                }
                1 => records.drop_refused_bodies(0, 0).unwrap(),
                2 => while records.prune(Some(records.totals().unwrap().bytes.min(20_000)), None).unwrap() {},
                _ => {}
            }

            let pruned_to = records.totals().unwrap().pruned_to;
            stored.retain(|batch| batch.log_index > pruned_to);
            for _ in 0..6 {
                let filter = RecordFilter {
                    author: draw.maybe(author),
                    body: draw.maybe(|draw| Digest::of(draw.below(4).to_string().as_bytes())),
                    from_ms: draw.maybe(|draw| draw.below(40)),
                    to_ms: draw.maybe(|draw| 10 + draw.below(40)),
                };

                let all = scan(&stored, &filter);
                let from = draw.below(110);
                let limit = 1 + draw.below(40) as usize;
                let after: Vec<u64> = all.iter().copied().filter(|at| *at > from).take(limit).collect();
                assert_eq!(found(&records, &filter, Seek::After(from), limit).unwrap(), after, "{filter:?}");
                let before: Vec<u64> = all.iter().rev().copied().filter(|at| *at < from).take(limit).collect();
                assert_eq!(found(&records, &filter, Seek::Before(from), limit).unwrap(), before, "{filter:?}");
            }
        }
    }
}

#[test]
fn the_holdings_show_gaps_and_deleted_records_apart() {
    let records = open(&Disk::memory());
    let batches = batches_of(2, 1..=6);
    let set = |ranges: &[(u64, u64)]| ranges.iter().map(|(first, last)| (GENESIS, *first..=*last)).collect();
    let holdings = || records.holdings().map(|all| (all.stored, all.deleted)).unwrap();

    records.seal(&[&batches[..2], &batches[4..]].concat(), KEEP_SIGNED_ROOTS).unwrap();
    records.skip_to(LogIndex(6)).unwrap();
    assert_eq!(holdings(), (set(&[(1, 4), (9, 12)]), set(&[])));

    records.prune(None, Some(2)).unwrap();
    records.seal(&batches[..4], KEEP_SIGNED_ROOTS).unwrap();
    assert_eq!(holdings(), (set(&[(3, 12)]), set(&[(1, 2)])));

    records.forget_pruning().unwrap();
    assert_eq!(holdings(), (set(&[(3, 12)]), set(&[])));
    records.seal(&batches, KEEP_SIGNED_ROOTS).unwrap();
    assert_eq!(holdings(), (set(&[(1, 12)]), set(&[])));
}

#[test]
fn refused_bodies_push_out_no_signed_record_and_return_their_space() {
    let folder = tempfile::tempdir().unwrap();
    let records = Records::open_with(&Disk::file(folder.path().join("records.redb")), GENESIS, SMALL).unwrap();
    let mut batches = batches_of(2, 1..=40);
    for batch in &mut batches {
        let payload = [format!("{}\n", batch.number()).as_bytes(), &[7; 20_000]].concat();
        batch.records[1] = Record::new(NodeId([1; 32]), payload, None).into();
        batch.verdicts = vec![Verdict::Signed, Verdict::Refused("no".into())];
        records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
    }

    records.prune(Some(200_000), None).unwrap();
    let stored = || records.after(LogIndex(0), usize::MAX, 100).unwrap();
    assert_eq!(stored(), batches);

    let segments = crate::segments_folder(&folder.path().join("records.redb"), GENESIS);
    let disk_bytes =
        || test_support::files(&segments, "").iter().map(|file| file.metadata().unwrap().len()).sum::<u64>();
    assert!(disk_bytes() > 800_000);

    records.drop_refused_bodies(3 * 20_003, 0).unwrap();
    batches[..37].iter_mut().for_each(SealedBatch::withhold_refused);
    assert_eq!(stored(), batches, "the oldest bodies go first");
    assert!(disk_bytes() < 200_000, "{}", disk_bytes());
    assert_eq!(records.by_digest(&batches[0].records[1].digest()).unwrap(), Some((batches[0].clone(), 1)));
}
