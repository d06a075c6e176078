//! A ban with its grounds. It is stored until its member is removed, whatever the limit of history is.

use kernel::model::standing::BanRecord;
use kernel::{NodeId, RoundId};
use redb::{ReadableTable, WriteTransaction};

use crate::Store;
use crate::disk::encoding::{decode, encode};
use crate::disk::tables::BANS;
use crate::error::{StoreError, disk_error};

const TABLE: &str = "bans";
/// Maximum number of stored bans of one member: one a day for almost three years.
const MAX_BANS: u64 = 1_000;

/// The key of a member's n-th ban.
fn key(node: &NodeId, number: u64) -> Vec<u8> {
    [node.0.as_slice(), &number.to_be_bytes()].concat()
}

/// Stores a ban, and deletes the member's oldest one if it has too many.
pub(crate) fn write(transaction: &WriteTransaction, ban: &BanRecord) -> Result<(), StoreError> {
    let mut table = transaction.open_table(BANS)?;
    let node = &ban.moved.node;
    let last = table.range(node.0.as_slice()..=key(node, u64::MAX).as_slice())?.next_back();
    let last = last.transpose()?.and_then(|(key, _)| key.value().last_chunk().copied());
    let number = last.map_or(0, |last| u64::from_be_bytes(last).saturating_add(1));

    table.insert(key(node, number).as_slice(), encode(TABLE, ban)?.as_slice())?;
    if let Some(oldest) = number.checked_sub(MAX_BANS) {
        table.remove(key(node, oldest).as_slice())?;
    }
    Ok(())
}

/// Deletes all bans of a member.
pub(crate) fn drop_all(transaction: &WriteTransaction, node: &NodeId) -> Result<(), StoreError> {
    let mut table = transaction.open_table(BANS)?;
    table.retain_in(node.0.as_slice()..=key(node, u64::MAX).as_slice(), |_, _| false).map_err(disk_error)
}

/// Gives all bans of a member to its new key.
pub(crate) fn move_all(transaction: &WriteTransaction, old: &NodeId, new: &NodeId) -> Result<(), StoreError> {
    let bans = read_all(&transaction.open_table(BANS)?, old)?;
    drop_all(transaction, old)?;
    let mut table = transaction.open_table(BANS)?;
    for (number, ban) in (0..).zip(&bans) {
        table.insert(key(new, number).as_slice(), encode(TABLE, ban)?.as_slice())?;
    }
    Ok(())
}

fn read_all(
    table: &impl ReadableTable<&'static [u8], &'static [u8]>,
    node: &NodeId,
) -> Result<Vec<BanRecord>, StoreError> {
    let rows = table.range(node.0.as_slice()..=key(node, u64::MAX).as_slice())?;
    rows.map(|row| decode(TABLE, node, row?.1.value())).collect()
}

impl Store {
    /// The bans of a member since feature level 3, oldest first. Each names the key that the member had then.
    pub fn bans_of(&self, node: &NodeId) -> Result<Vec<BanRecord>, StoreError> {
        read_all(&self.reader()?.open_table(BANS)?, node)
    }

    /// The ban that a policy gave a member in a round. `node` is the member's current key.
    pub fn ban_in(&self, node: &NodeId, round: RoundId) -> Result<Option<BanRecord>, StoreError> {
        let table = self.reader()?.open_table(BANS)?;
        let rows = table.range(node.0.as_slice()..=key(node, u64::MAX).as_slice())?;
        for row in rows.rev() {
            let ban: BanRecord = decode(TABLE, node, row?.1.value())?;
            if ban.moved.round < round {
                break;
            }
            if ban.moved.round == round && ban.grounds.is_some() {
                return Ok(Some(ban));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::standing::Hits;
    use kernel::{LogIndex, Move, MoveCause, RoundId, RowWrite, Standing};

    use super::*;
    use crate::Disk;

    #[test]
    fn the_latest_bans_of_a_member_stay_until_it_is_removed() {
        let ban = |node: NodeId, round| {
            let from = Standing::Good;
            let to = Standing::Banned;
            let by = MoveCause::Host;
            let index = LogIndex(round);
            let round = RoundId(round);
            let reason = String::new();
            let moved = Move {
                index,
                node,
                round,
                now_ms: 0,
                from,
                to,
                strikes: 0,
                until: None,
                reason,
                by,
                interval_ms: None,
            };
            RowWrite::Ban(Box::new(BanRecord { moved, last_up: RoundId(0), others: Hits::default(), grounds: None }))
        };

        let store = Store::open(&Disk::memory(), 0).unwrap();
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let rounds = |node| store.bans_of(&node).unwrap().iter().map(|ban| ban.moved.round.0).collect::<Vec<_>>();

        let writes: Vec<_> = (1..=1_002).map(|round| ban(a, round)).chain([ban(b, 7)]).collect();
        store.commit(&[], &writes).unwrap();
        assert_eq!(rounds(a), (3..=1_002).collect::<Vec<_>>());

        store.commit(&[], &[RowWrite::Profile(a, None)]).unwrap();
        assert_eq!((rounds(a), rounds(b)), (vec![], vec![7]));
    }
}
