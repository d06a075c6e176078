//! The position up to which a replica has applied the log, and the members of the group at that point. These types are
//! stored, and sent between replicas. They are not those of the Raft library, so that an update of the library cannot
//! change their encoding.

use kernel::{Meta, NodeId};
use minicbor::{Decode, Encode};
use redb::{ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, encode};
use crate::disk::tables::LAST_APPLIED;
use crate::error::StoreError;

/// The position of an entry in the log. Two entries with the same position are the same entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, Encode, Decode)]
pub struct LogPosition {
    /// The term of the leader that wrote it.
    #[n(0)]
    pub term: u64,
    /// Its log index; the first entry of a log has 0.
    #[n(1)]
    pub index: u64,
}

/// A replica's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Vote {
    #[n(0)]
    pub term: u64,
    /// The candidate or leader that got the vote.
    #[n(1)]
    pub replica: u64,
    /// Whether a majority voted for it, so that it leads.
    #[n(2)]
    pub committed: bool,
}

/// A member of the group as the log names it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Replica {
    #[n(0)]
    pub key: NodeId,
    /// Address of its gRPC server, `host:port`.
    #[n(1)]
    pub address: String,
    // Do not reuse field 2: in an earlier encoding, it was the replica's seat.
    /// Its display name; empty if it is not known.
    #[n(3)]
    #[cbor(default)]
    pub name: String,
}

impl Default for Replica {
    /// A value that is no replica, because no key is all zero.
    fn default() -> Self {
        Self { key: NodeId([0; 32]), address: String::new(), name: String::new() }
    }
}

/// The members of the group.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Membership {
    /// Sets of voters, each with the ids of its replicas in ascending order. During a change there are two sets, and a
    /// decision needs a majority of each.
    #[n(0)]
    pub voters: Vec<Vec<u64>>,
    /// All replicas, in ascending order. Replicas that are not voters are learners.
    #[n(1)]
    pub replicas: Vec<(u64, Replica)>,
}

/// The position up to which a state has applied the log.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct LastApplied {
    /// Position of the last entry that was applied to the state; `None` if there is none.
    #[n(0)]
    pub applied: Option<LogPosition>,
    /// Position of the entry that set the membership.
    #[n(1)]
    pub membership_at: Option<LogPosition>,
    /// The members of the group at the last applied entry.
    #[n(2)]
    pub membership: Membership,
}

/// The stored row.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Row {
    #[n(0)]
    pub(crate) last_applied: LastApplied,
    /// Whether the state was written without a log: by a restore, or by a release that had no log.
    #[n(1)]
    pub(crate) without_log: bool,
}

const TABLE: &str = "mark";
const KEY: u64 = 0;

impl LastApplied {
    /// The value for a state that was written without a log. The super that created or restored the cluster is the only
    /// member of the group, and the log continues from the state's position. `None` before the cluster is created.
    pub(crate) fn without_log(meta: &Meta) -> Option<Self> {
        let founder = &meta.seats.first()?.holder;
        let replica = Replica { key: founder.node, address: founder.address.clone(), name: founder.name.clone() };
        let place = LogPosition { term: meta.term.0, index: meta.applied.0 };
        Some(Self {
            applied: Some(place),
            membership_at: Some(place),
            membership: Membership { voters: vec![vec![0]], replicas: vec![(0, replica)] },
        })
    }

    /// Encodes the value.
    pub fn to_bytes(&self) -> Result<Vec<u8>, StoreError> {
        encode(TABLE, self)
    }

    /// Decodes a value, which must use all the bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, StoreError> {
        decode(TABLE, "(bytes)", bytes)
    }
}

pub(crate) fn write(
    transaction: &WriteTransaction,
    last_applied: LastApplied,
    without_log: bool,
) -> Result<(), StoreError> {
    let bytes = encode(TABLE, &Row { last_applied, without_log })?;
    transaction.open_table(LAST_APPLIED)?.insert(KEY, bytes.as_slice())?;
    Ok(())
}

/// The stored row; `None` if nothing was applied yet.
pub(crate) fn read(table: &impl ReadableTable<u64, &'static [u8]>) -> Result<Option<Row>, StoreError> {
    table.get(KEY)?.map(|row| decode(TABLE, KEY, row.value())).transpose()
}

#[cfg(test)]
mod tests {
    use kernel::Seat;

    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    fn place(draw: &mut Draw) -> LogPosition {
        LogPosition { term: draw.number(), index: draw.number() }
    }

    fn replica(draw: &mut Draw) -> Replica {
        Replica { key: draw.node(), address: draw.text(), name: draw.text() }
    }

    /// The encoding from when a replica had a seat.
    #[derive(Encode)]
    struct Seated {
        #[n(0)]
        key: NodeId,
        #[n(1)]
        address: String,
        #[n(2)]
        seat: Option<Seat>,
    }

    #[test]
    fn a_replica_that_was_stored_with_a_seat_is_read() {
        for seed in 0..50 {
            let draw = &mut Draw::new(seed);
            let key = draw.node();
            let address = draw.text();
            let seat = draw.maybe(|draw| Seat(draw.below(8) as u8));
            let bytes = encode(TABLE, &Seated { key, address: address.clone(), seat }).unwrap();
            let name = String::new();
            assert_eq!(decode::<Replica>(TABLE, KEY, &bytes).unwrap(), Replica { key, address, name });
        }
    }

    fn any(draw: &mut Draw) -> Row {
        let last_applied = LastApplied {
            applied: draw.maybe(place),
            membership_at: draw.maybe(place),
            membership: Membership {
                voters: draw.some(|draw| draw.some(Draw::number)),
                replicas: draw.some(|draw| (draw.number(), replica(draw))),
            },
        };
        Row { last_applied, without_log: draw.coin() }
    }

    #[test]
    fn a_last_applied_position_round_trips() {
        for seed in 0..50 {
            let last_applied = any(&mut Draw::new(seed)).last_applied;
            assert_eq!(LastApplied::from_bytes(&last_applied.to_bytes().unwrap()).unwrap(), last_applied);
        }
        check::round_trip(any, |row| encode(TABLE, row), |bytes| decode(TABLE, KEY, bytes), "a9a7816bd1944dbe");
        let vote = |draw: &mut Draw| Vote { term: draw.number(), replica: draw.number(), committed: draw.coin() };
        check::round_trip(vote, |row| encode(TABLE, row), |bytes| decode(TABLE, KEY, bytes), "6d90cdf0e39759f0");
    }
}
