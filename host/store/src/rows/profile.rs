//! The values of a member that rarely change. The key is the node, because a deletion names only the node.

use kernel::id::NodeId;
use kernel::members::Profile;
use kernel::outcome::RowWrite;
use redb::{ReadTransaction, WriteTransaction};

use crate::error::{StoreError, disk_error};
use crate::rows::{decode, each_bytes_row, encode, hex, key32};
use crate::tables::PROFILES;

const TABLE: &str = "profiles";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, PROFILES, |key, bytes| {
        let row = decode(TABLE, hex(key), bytes)?;
        take(RowWrite::Profile(NodeId(key32(TABLE, key)?), Some(Box::new(row))));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, key: &NodeId, row: Option<&Profile>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(PROFILES).map_err(disk_error)?;
    match row {
        Some(row) => table.insert(key.0.as_slice(), encode(TABLE, row)?.as_slice()).map_err(disk_error)?,
        None => table.remove(key.0.as_slice()).map_err(disk_error)?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use kernel::command::{Amount, Ip};
    use kernel::id::{MemberNumber, ProtocolVersion, RoundId};
    use kernel::members::{ClaimAnswer, LastClaim};
    use kernel::outcome::{Claimed, Rejection};
    use kernel::units::Points;

    use super::*;
    use crate::rows::check;
    use crate::tests::draw::Draw;

    fn claim(draw: &mut Draw) -> LastClaim {
        let points = |draw: &mut Draw| Points(draw.number() as i64);
        let answer = if draw.coin() {
            let amount = if draw.coin() { Amount::All } else { Amount::Exactly(draw.number()) };
            ClaimAnswer::Paid(Claimed { amount, paid: points(draw), earned: points(draw), wallet: points(draw) })
        } else {
            ClaimAnswer::Refused(Rejection::Overclaim { penalty: points(draw), earned: points(draw) })
        };
        let (sequence, digest) = (draw.number(), draw.digest());
        LastClaim {
            sequence,
            digest,
            answer,
            round: RoundId(draw.number()),
            since_round: draw.number() as u32,
            expires_ms: draw.number(),
            request: None,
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
            claim: draw.maybe(claim),
            hellos: (RoundId(draw.number()), draw.number() as u32),
            owner: None,
        }
    }

    #[test]
    fn a_profile_round_trips() {
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, 0, bytes), "4fbeeed54edef731");
    }
}
