//! The keys that the members of a past round had in that round.

use kernel::{NodeId, RoundRecord};

use crate::{Store, StoreError};

impl Store {
    /// The keys in the order of the record. `known` has each member's key in the present state, in the same order. `None`
    /// if a key is lost, because its member was removed below feature level 3.
    pub fn round_keys(
        &self,
        record: &RoundRecord,
        known: Vec<Option<NodeId>>,
    ) -> Result<Option<Vec<NodeId>>, StoreError> {
        let removed = record.members.iter().zip(&known).filter(|(_, key)| key.is_none()).map(|(number, _)| *number);
        let mut removed = self.past_members(&removed.collect::<Vec<_>>())?.into_iter();
        let latest = known.into_iter().map(|key| key.or_else(|| removed.next()?));
        let former = self.former_keys_at(record.index)?;
        Ok(record.members.iter().zip(latest).map(|(number, key)| former.get(number).copied().or(key)).collect())
    }
}
