//! Limits the earnings of nodes to the times in which one key owned them.

use std::collections::BTreeMap;
use std::ops::Range;

use kernel::NodeId;

use super::{Caveat, Earner, Earnings, Income, MAX_COST, tally};
use crate::Store;
use crate::error::StoreError;
use crate::state::rows::{meta, past_member, past_owner, replaced_key};

/// The work to read a part of a period, without its lines and single rounds.
const PART_COST: usize = 50_000;

impl Store {
    /// A key, and those that it has replaced.
    pub fn keys_of(&self, node: NodeId) -> Result<Vec<NodeId>, StoreError> {
        Ok(replaced_key::leading_to(&self.reader()?, &node)?.iter().map(|row| row.old).chain([node]).collect())
    }

    /// The ascending times in which a key owned a node, ms since 1970. A node's first owner key also gets the time before
    /// it, because the node's own key chose it.
    pub fn owned_times(&self, owner: NodeId, earner: Earner, owns_now: bool) -> Result<Vec<Range<u64>>, StoreError> {
        let reader = self.reader()?;
        let mut rows = Vec::new();
        for key in self.keys_of(earner.node)? {
            rows.extend(past_owner::of_node(&reader, &key)?);
        }
        rows.sort_by_key(|row| row.index);

        // A removed member earns nothing more. Its time needs no end, which could lie within a sum of rounds.
        let last_number = past_member::numbers(&reader, &earner.node)?.into_iter().max();
        let was_last = rows.last().is_some_and(|row| row.owner == owner && Some(row.number) == last_number);
        let clock = meta::read(&reader)?.unwrap_or_default().clock();
        let ends =
            rows.iter().map(|row| (clock.ordered_ms(row.index, row.now_ms).saturating_add(1), row.owner == owner));

        let mut times = Vec::<Range<u64>>::new();
        let mut start = 0;
        for (end, is_owned) in ends.chain([(u64::MAX, owns_now || earner.member.is_none() && was_last)]) {
            if is_owned {
                match times.last_mut() {
                    Some(last) if last.end == start => last.end = end,
                    Some(_) | None => times.push(start..end),
                }
            }
            start = end;
        }
        Ok(times)
    }

    /// Like [`Store::earnings`], but each earner counts only within its `times`.
    pub fn earnings_within(
        &self,
        earners: &[Earner],
        times: &[Vec<Range<u64>>],
        edges_ms: &[u64],
    ) -> Result<Option<Earnings>, StoreError> {
        let reader = self.reader()?;
        let mut cost = 0;
        let mut all = tally(&reader, earners, edges_ms, &mut cost)?;

        // The earners of each part of a period. Most have none, because they have all of the period or nothing of it.
        let mut parts = BTreeMap::<(usize, [u64; 2]), Vec<(usize, Earner)>>::new();
        for (at, ((earner, times), incomes)) in earners.iter().zip(times).zip(&mut all.income).enumerate() {
            let periods = edges_ms.iter().zip(edges_ms.iter().skip(1));
            for (period, ((&from, &to), income)) in periods.zip(incomes).enumerate() {
                let later = times.iter().skip(times.partition_point(|time| time.end <= from));
                let overlaps = later.take_while(|time| time.start < to);
                let overlaps: Vec<_> = overlaps.map(|time| [time.start.max(from), time.end.min(to)]).collect();
                if overlaps != [[from, to]] && std::mem::take(income) != Income::default() {
                    overlaps.into_iter().for_each(|part| parts.entry((period, part)).or_default().push((at, *earner)));
                }
            }
        }

        for ((period, part), members) in parts {
            cost += PART_COST;
            if cost > MAX_COST {
                break;
            }

            let (positions, earners): (Vec<_>, Vec<_>) = members.into_iter().unzip();
            let found = tally(&reader, &earners, &part, &mut cost)?;
            for (at, income) in positions.into_iter().zip(found.income.iter().flatten()) {
                if let Some(sum) = all.income.get_mut(at).and_then(|incomes| incomes.get_mut(period)) {
                    sum.add(income);
                }
            }

            if found.caveats.iter().flatten().any(|caveat| *caveat == Caveat::DividedSum)
                && let Some(caveats) = all.caveats.get_mut(period).filter(|known| !known.contains(&Caveat::DividedSum))
            {
                caveats.insert(Caveat::DividedByOwner);
            }
        }

        Ok((cost <= MAX_COST).then_some(all))
    }
}

impl Income {
    const fn add(&mut self, other: &Self) {
        self.rewards = self.rewards.saturating_add(other.rewards);
        self.deductions = self.deductions.saturating_add(other.deductions);
        self.penalties = self.penalties.saturating_add(other.penalties);
        self.compensations = self.compensations.saturating_add(other.compensations);
        self.reissued = self.reissued.saturating_add(other.reissued);
        self.moved = self.moved.saturating_add(other.moved);
    }
}
