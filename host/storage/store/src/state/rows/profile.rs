//! The values of a member that rarely change. The key is the node, because a deletion names only the node.

use std::collections::BTreeMap;

use kernel::{Feature, FeatureLevel, NodeId, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{decode, encode, hex, key32};
use crate::disk::tables::PROFILES;
use crate::error::StoreError;
use crate::state::rows::pack::Packer;
use crate::state::rows::{each_bytes_row, profile_updates};

const TABLE: &str = "profiles";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, PROFILES, |key, bytes| {
        let row = decode(TABLE, hex(key), bytes)?;
        take(RowWrite::Profile(NodeId(key32(TABLE, key)?), Some(Box::new(row))));
        Ok(())
    })
}

/// Stores the profiles among the writes of one commit.
pub(crate) fn write_all(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    level: FeatureLevel,
    writes: &[RowWrite],
) -> Result<(), StoreError> {
    let mut rows = BTreeMap::new();
    let mut deletes = false;
    for write in writes {
        if let RowWrite::Profile(node, row) = write {
            deletes |= row.is_none();
            rows.insert(node, row.as_deref());
        }
    }
    if rows.is_empty() {
        return Ok(());
    }

    if level.has(Feature::ProfileJournal) && !deletes {
        let rows: Vec<_> = rows.into_iter().filter_map(|(node, row)| Some((node, row?))).collect();
        return profile_updates::append(transaction, packer, &rows);
    }

    profile_updates::merge(transaction)?;
    let mut table = transaction.open_table(PROFILES)?;
    for (key, row) in rows {
        match row {
            Some(row) => table.insert(key.0.as_slice(), encode(TABLE, row)?.as_slice())?,
            None => table.remove(key.0.as_slice())?,
        };
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::model::members::{ClaimAnswer, LastClaim, Profile};
    use kernel::{Amount, Claimed, Ip, MemberNumber, Points, ProtocolVersion, Rejection, RoundId};
    use redb::ReadableTableMetadata as _;

    use super::*;
    use crate::disk::encoding::check;
    use crate::disk::tables::PROFILE_UPDATES;
    use crate::tests::draw::Draw;
    use crate::{Disk, SpoolLocation, Store};

    fn claim(draw: &mut Draw) -> LastClaim {
        let points = |draw: &mut Draw| Points(draw.number() as i64);
        let answer = if draw.coin() {
            let amount = if draw.coin() { Amount::All } else { Amount::Exactly(draw.number()) };
            ClaimAnswer::Paid(Claimed { amount, paid: points(draw), earned: points(draw), wallet: points(draw) })
        } else {
            ClaimAnswer::Refused(Rejection::Overclaim { penalty: points(draw), earned: points(draw) })
        };

        let sequence = draw.number();
        let digest = draw.digest();
        LastClaim {
            sequence,
            digest,
            answer,
            round: RoundId(draw.number()),
            since_round: draw.number() as u32,
            expires_ms: draw.number(),
            request: None,
            receipts: None,
            total: None,
        }
    }

    fn any(draw: &mut Draw) -> Profile {
        Profile {
            number: MemberNumber(draw.number() as u32),
            name: draw.text(),
            version: ProtocolVersion { major: draw.number() as u16, minor: draw.number() as u16 },
            software: draw.text(),
            ip: if draw.coin() { Ip::V4([1, 2, 3, draw.next() as u8]) } else { Ip::V6([draw.next() as u8; 16]) },
            port: draw.number() as u16,
            address: draw.maybe(Draw::text),
            rest: draw.maybe(Draw::text),
            joined: RoundId(draw.number()),
            joined_ms: draw.number(),
            class: draw.number() as u32,
            network_group: draw.number() as u32,
            goodbyes: draw.some(Draw::number),
            reason: draw.text(),
            decided_by: draw.maybe(Draw::digest),
            claim: draw.maybe(claim).map(Box::new),
            hellos: (RoundId(draw.number()), draw.number() as u32),
            owner: None,
            returned_at: None,
            service: None,
            without_service_since: None,
            list_entry: None,
            labels: None,
            outages: None,
            restriction_changed_ms: None,
            operator_windows: None,
            last_ban: None,
            ban_terms: None,
        }
    }

    #[test]
    fn the_journal_changes_nothing_for_readers() {
        let [direct, journaled] = [(); 2].map(|()| Store::open(&Disk::memory(), 1 << 20).unwrap());
        let journal_rows = |store: &Store| store.reader().unwrap().open_table(PROFILE_UPDATES).unwrap().len().unwrap();
        let copy = |from: &Store, to: &Store| {
            let (_, snapshot) = from.snapshot(&SpoolLocation::memory()).unwrap();
            to.install(&snapshot, &from.cluster().unwrap(), None).unwrap();
        };

        let draw = &mut Draw::new(1);
        let packer = &mut Packer::new();
        let mut longest = 0;
        for step in 0..300 {
            let writes = [(); 3].map(|()| {
                let row = (draw.below(60) > 0).then(|| Box::new(any(draw)));
                RowWrite::Profile(NodeId([draw.below(10) as u8; 32]), row)
            });
            let write = |store: &Store, packer: &mut Packer, level| {
                let transaction = crate::disk::begin(&store.database).unwrap();
                write_all(&transaction, packer, level, &writes).unwrap();
                transaction.commit().unwrap();
            };

            // At times, one of the stores gets the change by a snapshot of the other.
            match step % 40 {
                19 => {
                    write(&direct, packer, FeatureLevel::THREE);
                    copy(&direct, &journaled);
                }
                39 => {
                    write(&journaled, packer, FeatureLevel::FOUR);
                    copy(&journaled, &direct);
                }
                _ => {
                    write(&direct, packer, FeatureLevel::THREE);
                    write(&journaled, packer, FeatureLevel::FOUR);
                }
            }

            assert_eq!(direct.state_digest().unwrap(), journaled.state_digest().unwrap(), "step {step}");
            assert_eq!(journal_rows(&direct), 0, "earlier releases would miss these rows");
            longest = longest.max(journal_rows(&journaled));
        }
        assert!((5..=10).contains(&longest), "the journal is used, and merged when it is full: {longest}");
    }

    #[test]
    fn a_profile_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "4fbeeed54edef731");
    }
}
