//! Sets of records, as ranges of sequence numbers in each cluster incarnation.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::Genesis;

/// A set of records. A node that has all records needs one range for each incarnation, however many they are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordSet {
    /// The last sequence number of each range, by its incarnation and first number. No two ranges touch.
    ranges: BTreeMap<(Genesis, u64), u64>,
}

impl RecordSet {
    /// The set with one range, which may be empty.
    pub fn of(genesis: Genesis, sequences: RangeInclusive<u64>) -> Self {
        Self::from_iter([(genesis, sequences)])
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// The number of records.
    pub fn len(&self) -> u64 {
        self.ranges.iter().map(|((_, first), last)| (last - first).saturating_add(1)).fold(0, u64::saturating_add)
    }

    /// The ranges, ordered by genesis and sequence number.
    pub fn ranges(&self) -> impl DoubleEndedIterator<Item = (Genesis, RangeInclusive<u64>)> + ExactSizeIterator {
        self.ranges.iter().map(|((genesis, first), last)| (*genesis, *first..=*last))
    }

    pub fn contains(&self, genesis: Genesis, sequence: u64) -> bool {
        self.overlaps(genesis, &(sequence..=sequence))
    }

    /// Whether it has any record of a range.
    pub fn overlaps(&self, genesis: Genesis, sequences: &RangeInclusive<u64>) -> bool {
        let nearest = self.ranges.range((genesis, 0)..=(genesis, *sequences.end())).next_back();
        !sequences.is_empty() && nearest.is_some_and(|(_, last)| last >= sequences.start())
    }

    /// The part that belongs to one incarnation.
    pub fn within(&self, genesis: Genesis) -> Self {
        self.ranges().filter(|(of, _)| *of == genesis).collect()
    }

    pub fn insert(&mut self, genesis: Genesis, sequences: RangeInclusive<u64>) {
        if sequences.is_empty() {
            return;
        }

        let (mut first, mut last) = sequences.into_inner();
        while let Some((start, end)) = self.take_overlap(genesis, first.saturating_sub(1), last.saturating_add(1)) {
            first = first.min(start);
            last = last.max(end);
        }
        self.ranges.insert((genesis, first), last);
    }

    pub fn remove(&mut self, genesis: Genesis, sequences: RangeInclusive<u64>) {
        if sequences.is_empty() {
            return;
        }

        let (first, last) = sequences.into_inner();
        while let Some((start, end)) = self.take_overlap(genesis, first, last) {
            if start < first {
                self.ranges.insert((genesis, start), first - 1);
            }
            if end > last {
                self.ranges.insert((genesis, last + 1), end);
            }
        }
    }

    /// Removes and returns the last range that has a number from `first` to `last`.
    fn take_overlap(&mut self, genesis: Genesis, first: u64, last: u64) -> Option<(u64, u64)> {
        let (&(_, start), &end) = self.ranges.range((genesis, 0)..=(genesis, last)).next_back()?;
        if end < first {
            return None;
        }
        self.ranges.remove(&(genesis, start));
        Some((start, end))
    }

    #[must_use]
    pub fn union(mut self, other: &Self) -> Self {
        other.ranges().for_each(|(genesis, sequences)| self.insert(genesis, sequences));
        self
    }

    #[must_use]
    pub fn without(mut self, other: &Self) -> Self {
        other.ranges().for_each(|(genesis, sequences)| self.remove(genesis, sequences));
        self
    }

    #[must_use]
    pub fn intersection(self, other: &Self) -> Self {
        let only_here = self.clone().without(other);
        self.without(&only_here)
    }
}

impl FromIterator<(Genesis, RangeInclusive<u64>)> for RecordSet {
    fn from_iter<I: IntoIterator<Item = (Genesis, RangeInclusive<u64>)>>(ranges: I) -> Self {
        let mut set = Self::default();
        ranges.into_iter().for_each(|(genesis, sequences)| set.insert(genesis, sequences));
        set
    }
}

impl<C> Encode<C> for RecordSet {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        let rows: Vec<_> = self.ranges.iter().map(|((genesis, first), last)| (genesis, first, last)).collect();
        rows.encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for RecordSet {
    /// Joins ranges that overlap, because another node may have sent them.
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        let rows = Vec::<(Genesis, u64, u64)>::decode(d, context)?;
        Ok(rows.into_iter().map(|(genesis, first, last)| (genesis, first..=last)).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::random::Random;

    type Model = BTreeSet<(Genesis, u64)>;

    fn model(set: &RecordSet) -> Model {
        set.ranges().flat_map(|(genesis, sequences)| sequences.map(move |sequence| (genesis, sequence))).collect()
    }

    #[test]
    fn ranges_behave_like_a_set_of_single_records() {
        let mut random = Random::new(1);
        let mut draw = || {
            let mut range = |_| {
                let first = random.below(30);
                (Genesis([random.below(2) as u8; 16]), first..=(first + random.below(9)).saturating_sub(1))
            };
            let ranges: Vec<_> = (0..6).map(&mut range).collect();
            let singles = ranges.iter().flat_map(|(genesis, range)| range.clone().map(|sequence| (*genesis, sequence)));
            (ranges.iter().cloned().collect::<RecordSet>(), singles.collect::<Model>())
        };

        for _ in 0..300 {
            let (a, model_a) = draw();
            let (b, model_b) = draw();
            assert_eq!((model(&a), a.len()), (model_a.clone(), model_a.len() as u64));
            assert_eq!(model(&a.clone().union(&b)), &model_a | &model_b);
            assert_eq!(model(&a.clone().without(&b)), &model_a - &model_b);
            assert_eq!(model(&a.clone().intersection(&b)), &model_a & &model_b);

            let from_singles: RecordSet = model_a.iter().map(|(genesis, at)| (*genesis, *at..=*at)).collect();
            assert_eq!(from_singles, a, "equal sets have equal ranges");
            assert_eq!(decode::<RecordSet>(&minicbor::to_vec(&a).unwrap()).unwrap(), a);
        }
    }

    #[test]
    fn the_largest_numbers_do_not_overflow() {
        let genesis = Genesis([1; 16]);
        let all = RecordSet::of(genesis, 0..=u64::MAX).union(&RecordSet::of(Genesis([2; 16]), 1..=2));
        assert_eq!(all.len(), u64::MAX);
        assert_eq!(all.without(&RecordSet::of(genesis, 1..=u64::MAX)).len(), 3);
    }
}
