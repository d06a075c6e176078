//! The keys that the members of a past round had in that round.

use kernel::{NodeId, RoundRecord};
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
        let known: Vec<Option<NodeId>> =
            cluster.read_state(|state| numbers.iter().map(|number| state.numbers.get(number).copied()).collect());
        let removed = numbers.iter().zip(&known).filter(|(_, key)| key.is_none()).map(|(number, _)| *number);
        let mut removed = store.past_members(&removed.collect::<Vec<_>>())?.into_iter();
        let latest = known.into_iter().map(|key| key.or_else(|| removed.next()?));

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
