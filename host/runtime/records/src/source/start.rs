//! Finds where a stream starts for a client's position. In doubt, a stream repeats records rather than skip any.

use kernel::Genesis;
use kernel::model::records::RecordSet;
use rest::records::InIncarnation;
use rest::watch::{After, BEFORE_SEALS, RecordPosition, Start, end_of_batch};
use store::StoreError;

use crate::sync::RecordSync;

pub(super) fn locate(sync: &RecordSync, after: After) -> Result<Start, StoreError> {
    match after {
        After::Event(after) => locate_event(sync, after),
        After::Sequence(after) => locate_sequence(sync, after),
    }
}

/// As in the list, a sequence number without a genesis is one of the current incarnation.
fn locate_sequence(sync: &RecordSync, after: InIncarnation<u64>) -> Result<Start, StoreError> {
    let current = sync.stores().current().genesis();
    let genesis = after.earlier.unwrap_or(current);
    let sequence = after.position;
    if !sync.incarnations().contains(&genesis) {
        return Ok(Start::UNKNOWN);
    }
    let Some(store) = sync.stores().get(genesis) else {
        return Ok(Start::at_sequence(end_of_batch(BEFORE_SEALS).within(genesis), sequence, u64::MAX));
    };

    // This is read first, because batches can arrive meanwhile, and must come after the start.
    let totals = store.totals()?;
    let newest = store.newest_seal()?;
    let seal = match store.first_seal_from(sequence)? {
        Some((seal, next)) if next <= sequence.saturating_add(1) => {
            store.sealed_at(seal)?.map_or(BEFORE_SEALS, |batch| batch.previous)
        }
        // The next records may be deleted or missing. The stream then finds a gap after the last stored seal.
        Some((seal, _)) => store.seal_before(seal)?.max(BEFORE_SEALS),
        None => newest.max(BEFORE_SEALS),
    };

    // The stream of an earlier incarnation has no end, and no batch that is held back.
    let (seal, last) = if genesis == current {
        (seal.min(totals.complete_to.max(BEFORE_SEALS)), totals.last_sequence.unwrap_or(0))
    } else {
        (seal, u64::MAX)
    };
    Ok(Start::at_sequence(end_of_batch(seal).within(genesis), sequence, last))
}

fn locate_event(sync: &RecordSync, after: RecordPosition) -> Result<Start, StoreError> {
    let incarnations = sync.incarnations();
    match (after.genesis, incarnations.as_slice()) {
        (Some(genesis), known) if known.contains(&genesis) => return Ok(Start::certain(after)),
        (Some(_), _) => return Ok(Start::UNKNOWN),
        (None, [only]) => return Ok(Start::certain(after.within(*only))),
        (None, _) if after == RecordPosition::OLDEST => return Ok(Start::certain(after)),
        (None, _) => {}
    }

    let inventory = sync.inventory(&RecordSet::default())?;
    let absent = inventory.all().without(&inventory.own.stored);
    let mut candidates = Vec::new();
    for genesis in incarnations {
        if may_have(sync, genesis, after, &absent)? {
            candidates.push(genesis);
        }
    }

    Ok(match candidates.first() {
        Some(oldest) => Start { is_certain: candidates.len() == 1, ..Start::certain(after.within(*oldest)) },
        None => Start::UNKNOWN,
    })
}

/// Whether a stream of this incarnation may have sent the position. The node does not store the `absent` records.
fn may_have(
    sync: &RecordSync,
    genesis: Genesis,
    position: RecordPosition,
    absent: &RecordSet,
) -> Result<bool, StoreError> {
    // A position between records can have any log index.
    if position.index == u32::MAX {
        return Ok(true);
    }

    if let Some(store) = sync.stores().get(genesis)
        && let Some(batch) = store.sealed_at(position.sealed_at)?
    {
        return Ok(position.index < batch.certificate.attestation.count);
    }
    Ok(!absent.within(genesis).is_empty())
}

#[cfg(test)]
mod tests {
    use kernel::LogIndex;
    use store::Disk;

    use super::super::next_page;
    use super::*;
    use crate::stores::RecordStores;
    use crate::testing::{GENESIS, follower_sync, nth_seal};

    /// A follower with these batches of two records each, in the order of their seals. It lacks the `skipped` first ones.
    fn follower(numbers: &[u64], skipped: usize) -> RecordSync {
        let sealed = (0..).zip(numbers).map(|(index, number)| nth_seal(index, *number, 2));
        let sync = follower_sync(RecordStores::on_disk(&Disk::memory(), GENESIS).unwrap());
        sync.stores().current().skip_to(LogIndex(10 * skipped as u64)).unwrap();
        sync.store(&sealed.skip(skipped).collect::<Vec<_>>()).unwrap();
        sync
    }

    /// The records in a stream after a sequence number, and whether it reports a gap. `end` is the last seal before it.
    fn stream(sync: &RecordSync, after: u64, end: u64) -> (Vec<u64>, bool) {
        let end = Some(end_of_batch(LogIndex(end)).within(GENESIS));
        let start = locate(sync, After::Sequence(InIncarnation::current(after))).unwrap();
        let mut position = start.after;
        let mut records = Vec::new();
        let mut has_gap = false;
        while let Some((page, _)) = next_page(sync, position, None).unwrap() {
            let wanted = page.records.iter().filter(|(at, view)| !start.skips(*at, view.sequence, end));
            records.extend(wanted.map(|(_, view)| view.sequence));
            has_gap |= page.has_gap;
            position = page.last;
        }
        (records, has_gap)
    }

    #[test]
    fn a_stream_has_exactly_the_later_records_in_any_order_of_seals() {
        for numbers in [[1, 2, 3, 4], [2, 1, 4, 3], [4, 3, 2, 1], [3, 1, 4, 2], [2, 3, 4, 1]] {
            let sync = follower(&numbers, 0);
            for after in 1..=8 {
                let (mut records, has_gap) = stream(&sync, after, 40);
                records.sort_unstable();
                assert_eq!((records, has_gap), (Vec::from_iter(after + 1..=8), false), "after {after} of {numbers:?}");
            }
        }
    }

    #[test]
    fn an_earlier_record_comes_too_if_it_is_sealed_while_the_stream_is_open() {
        assert_eq!(stream(&follower(&[1, 3, 2], 0), 5, 20), (vec![6, 3, 4], false));
    }

    #[test]
    fn a_stream_reports_a_gap_if_the_node_lacks_a_later_record() {
        let sync = follower(&[1, 2, 3], 2);
        let streams = [3, 4, 5].map(|after| stream(&sync, after, 30));
        assert_eq!(streams, [(vec![5, 6], true), (vec![5, 6], false), (vec![6], false)]);
    }
}
