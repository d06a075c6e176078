//! The keys that the members of a past round had in that round.

use kernel::{MemberNumber, NodeId, RoundRecord};
use store::{Store, StoreError};

use crate::read_state::ReadState;

/// A round's record is sorted by number, and its settlement by key.
pub struct RoundKeys {
    by_number: Vec<NodeId>,
    pub sorted: Vec<NodeId>,
}

impl RoundKeys {
    /// `None` if a key is lost, because its member was removed below feature level 3. Blocks the thread.
    pub fn read(cluster: &impl ReadState, store: &Store, record: &RoundRecord) -> Result<Option<Self>, StoreError> {
        let numbers = &record.members;
        let latest = latest_keys(cluster, store, numbers)?;

        let former = store.former_keys_at(record.index)?;
        let keys = numbers.iter().zip(latest).map(|(number, key)| former.get(number).copied().or(key));
        let Some(by_number) = keys.collect::<Option<Vec<_>>>() else { return Ok(None) };

        let mut sorted = by_number.clone();
        sorted.sort_unstable();
        Ok(Some(Self { by_number, sorted }))
    }

    /// The position in the settlement of the member that has the position `at` in the record.
    pub fn position(&self, at: usize) -> Option<usize> {
        self.sorted.binary_search(self.by_number.get(at)?).ok()
    }
}

/// Finds one member in the settlements of many rounds. Unlike [`RoundKeys`], it sorts nothing, and it looks up only the
/// keys that the round before lacked.
pub struct PositionFinder {
    member: MemberNumber,
    /// The queue of the round that was read last, with the latest key of each member.
    queue: Vec<(MemberNumber, Option<NodeId>)>,
}

impl PositionFinder {
    pub const fn new(member: MemberNumber) -> Self {
        Self { member, queue: Vec::new() }
    }

    /// The member's position in the settlement of a round, whose record needs no columns. `None` if the member was not
    /// in the queue, if the round is no longer stored, or if a key is [lost](RoundKeys::read). Blocks the thread.
    pub fn find(
        &mut self,
        cluster: &impl ReadState,
        store: &Store,
        record: &RoundRecord,
    ) -> Result<Option<usize>, StoreError> {
        let Some(numbers) = store.round_members(record.round)? else { return Ok(None) };
        let Ok(at) = numbers.binary_search(&self.member) else { return Ok(None) };
        if !numbers.iter().eq(self.queue.iter().map(|(number, _)| number)) {
            self.update_queue(cluster, store, &numbers)?;
        }

        let former = store.former_keys_at(record.index)?;
        let key_of = |(number, key): &(MemberNumber, Option<NodeId>)| former.get(number).copied().or(*key);
        let Some(own) = self.queue.get(at).and_then(key_of) else { return Ok(None) };
        Ok(self.queue.iter().map(|member| Some(usize::from(key_of(member)? < own))).sum())
    }

    fn update_queue(
        &mut self,
        cluster: &impl ReadState,
        store: &Store,
        numbers: &[MemberNumber],
    ) -> Result<(), StoreError> {
        let mut before = std::mem::take(&mut self.queue).into_iter().peekable();
        let mut missing = Vec::new();
        for number in numbers {
            while before.next_if(|(other, _)| other < number).is_some() {}
            let key = before.next_if(|(other, _)| other == number).and_then(|(_, key)| key);
            if key.is_none() {
                missing.push(*number);
            }
            self.queue.push((*number, key));
        }

        let without_key = self.queue.iter_mut().filter(|(_, key)| key.is_none());
        for ((_, key), found) in without_key.zip(latest_keys(cluster, store, &missing)?) {
            *key = found;
        }
        Ok(())
    }
}

/// The current key of each member, or the last one of a removed member.
fn latest_keys(
    cluster: &impl ReadState,
    store: &Store,
    numbers: &[MemberNumber],
) -> Result<Vec<Option<NodeId>>, StoreError> {
    let known: Vec<Option<NodeId>> =
        cluster.read_state(|state| numbers.iter().map(|number| state.members.numbers.get(number).copied()).collect());
    let removed = numbers.iter().zip(&known).filter(|(_, key)| key.is_none()).map(|(number, _)| *number);
    let mut removed = store.past_members(&removed.collect::<Vec<_>>())?.into_iter();
    Ok(known.into_iter().map(|key| key.or_else(|| removed.next()?)).collect())
}
