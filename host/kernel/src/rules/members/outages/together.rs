//! Which outages began together.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use crate::RoundId;

/// Groups items by their first rounds.
///
/// Members are observed at different moments of a round, so one fault shows in two rounds. In a large network, somebody
/// fails in every round. So the busiest round takes its two neighbours, and no group grows further.
pub fn group<T>(items: impl IntoIterator<Item = T>, round_of: impl Fn(&T) -> RoundId) -> Vec<Vec<T>> {
    let mut by_round = BTreeMap::<u64, Vec<T>>::new();
    for item in items {
        by_round.entry(round_of(&item).0).or_default().push(item);
    }

    let mut busiest: Vec<_> = by_round.iter().map(|(round, items)| (Reverse(items.len()), *round)).collect();
    busiest.sort_unstable();

    let mut groups = Vec::<Vec<T>>::new();
    for (_, round) in busiest {
        if by_round.contains_key(&round) {
            let near = round.saturating_sub(1)..=round.saturating_add(1);
            groups.push(near.filter_map(|round| by_round.remove(&round)).flatten().collect());
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lone_failures_neither_split_a_group_nor_chain_it_to_others() {
        let groups = group([3, 4, 5, 5, 5, 6, 6, 7, 20], |round| RoundId(*round));
        assert_eq!(groups, [&[4, 5, 5, 5, 6, 6][..], &[3], &[7], &[20]]);
    }
}
