//! The rows of the index of records: keys, encodings, and checks.

use std::ops::RangeInclusive;

use kernel::base::cbor::Codec as _;
use kernel::model::records::{BatchContents, SealedBatch};
use kernel::rules::records::retention::Edge;
use kernel::{Digest, Genesis, LogIndex};
use minicbor::{Decode, Encode};
use redb::ReadableTable;

use super::index::IndexKind;
use super::view::{Key, Table};
use crate::disk::encoding::{decode, hex};
use crate::disk::space::row_space;
use crate::error::StoreError;

const META_TABLE: &str = "records meta";
const SIGNED_TABLE: &str = "signed";
const SEALED_TABLE: &str = "sealed";
const CONTENTS_TABLE: &str = "bodies";
const SEALED_BY_BATCH_TABLE: &str = "sealed of";
const SEQUENCES_TABLE: &str = "sequences";

/// Keys of the table `records meta`.
pub(crate) const GENESIS: Key = Table::Meta.key(0);
pub(crate) const TALLY: Key = Table::Meta.key(1);
pub(crate) const ABSTAIN: Key = Table::Meta.key(2);
/// Earlier releases ignore this row, and abstain from all attempts of the batches up to [`ABSTAIN`].
pub(crate) const LOST_ATTEMPTS: Key = Table::Meta.key(3);
/// The highest sequence number that was pruned.
pub(crate) const DELETED_UP_TO: Key = Table::Meta.key(4);
/// The sum of [`Table::RefusedBodies`].
pub(crate) const REFUSED_BYTES: Key = Table::Meta.key(5);
/// The last seals that the two passes of [`reindex`](super::reindex) have read. Each row is deleted when its pass ends.
pub(crate) const COVERED_TO: Key = Table::Meta.key(6);
pub(crate) const INDEXED_TO: Key = Table::Meta.key(7);
/// The highest log index and the highest sequence number that were pruned, and that may have been stored again since.
pub(crate) const REFILLED_UP_TO: Key = Table::Meta.key(8);
/// See [`LastPruned`].
pub(crate) const LAST_PRUNED: Key = Table::Meta.key(9);
/// See [`withdrawn`](super::withdrawn).
pub(crate) const WITHDRAWN: Key = Table::Meta.key(10);

/// The space of a batch's rows in the index and in its frames, without those of its records, in bytes.
const BATCH_ROWS_BYTES: u64 = 720;

/// Bytes of the checksum after a root: a bit error of the disk must not look like another root.
const SUM_BYTES: usize = 8;

/// Totals of the sealed batches, and how far they are complete and pruned.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Tally {
    /// Log index of the last seal before the first gap.
    #[n(0)]
    pub(crate) complete: LogIndex,
    /// Log index of the latest seal that was pruned. Batches up to this seal are not stored until the limits rise.
    #[n(1)]
    pub(crate) pruned: LogIndex,
    /// The highest number of a sealed batch.
    #[n(2)]
    pub(crate) newest: u64,
    /// Number of records in sealed batches.
    #[n(3)]
    pub(crate) records: u64,
    /// Number of sealed batches.
    #[n(4)]
    pub(crate) batches: u64,
    /// The space that sealed batches take with their indexes, in bytes.
    #[n(5)]
    pub(crate) bytes: u64,
}

/// The batch that was pruned last. Releases before 0.11.0 prune without writing this row.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct LastPruned {
    #[n(0)]
    pub(crate) at: LogIndex,
    /// Its own space.
    #[n(1)]
    pub(crate) bytes: u64,
    /// As it was when the batch was pruned.
    #[n(2)]
    pub(crate) edge: Edge,
}

/// The header of a sealed batch, without its records.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Head {
    /// Log index of the previous seal.
    #[n(0)]
    pub(crate) previous: LogIndex,
    /// Its number.
    #[n(1)]
    pub(crate) batch: u64,
    /// Sequence number of its first record.
    #[n(2)]
    pub(crate) first_sequence: u64,
    /// How many records it has.
    #[n(3)]
    pub(crate) count: u32,
    /// When the batch was ordered, ms since 1970.
    #[n(4)]
    pub(crate) ordered_ms: u64,
    /// The space that it takes with its indexes, in bytes.
    #[n(5)]
    pub(crate) bytes: u64,
}

impl Head {
    pub(super) fn sequences(&self) -> RangeInclusive<u64> {
        self.first_sequence..=self.first_sequence.saturating_add(self.count.into()).saturating_sub(1)
    }
}

/// Where an encoded batch is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Location {
    #[n(0)]
    pub(crate) segment: u64,
    #[n(1)]
    pub(crate) offset: u64,
    #[n(2)]
    pub(crate) len: u32,
    /// The CRC-32 of its bytes.
    #[n(3)]
    pub(crate) checksum: u32,
}

/// Where a sealed batch is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SealedLocation {
    #[n(0)]
    pub(crate) batch: Location,
    /// The contents that a validator stored before it signed. If they are set, `batch` has no records.
    #[n(1)]
    pub(crate) contents: Option<Location>,
}

impl SealedLocation {
    pub(crate) fn bytes(self) -> u64 {
        u64::from(self.batch.len) + self.contents.map_or(0, |contents| u64::from(contents.len))
    }

    pub(super) fn parts(self) -> impl Iterator<Item = Location> {
        [self.batch].into_iter().chain(self.contents)
    }

    /// Reads the batch whose seal has this log index.
    pub(super) fn read(
        self,
        at: LogIndex,
        read: impl Fn(Location) -> Result<Vec<u8>, StoreError>,
    ) -> Result<SealedBatch, StoreError> {
        let mut batch = decode_sealed(at, &read(self.batch)?)?;
        if let Some(contents) = self.contents {
            let contents = decode_contents(batch.number(), &read(contents)?)?;
            batch.records = contents.records.into_iter().map(|submitted| submitted.record.into()).collect();
        }
        Ok(batch)
    }
}

/// The end of a segment at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct End {
    #[n(0)]
    pub(crate) len: u64,
    /// The CRC-32 of all frames up to there.
    #[n(1)]
    pub(crate) checksum: u32,
}

impl End {
    /// The end after more bytes.
    pub(crate) fn after(self, bytes: &[u8]) -> Self {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.checksum);
        hasher.update(bytes);
        Self { len: self.len + bytes.len() as u64, checksum: hasher.finalize() }
    }
}

/// The space that a sealed batch takes with its indexes. For each index, a record has a row, and 8 bytes in a frame.
pub(crate) fn batch_space(stored_bytes: u64, records: u32) -> u64 {
    stored_bytes + BATCH_ROWS_BYTES + u64::from(records) * IndexKind::ALL.len() as u64 * (row_space(20, 0) + 8)
}

/// The error for a row that must exist.
pub(crate) fn missing(key: Key) -> StoreError {
    StoreError::damaged(key.table.name(), key.number, "it is missing")
}

pub(crate) fn genesis(meta: &impl ReadableTable<u64, &'static [u8]>) -> Result<Genesis, StoreError> {
    let row = meta.get(GENESIS.number)?;
    let row = row.as_ref().and_then(|row| row.value().try_into().ok());
    row.map(Genesis).ok_or_else(|| StoreError::damaged(META_TABLE, GENESIS.number, "it is not a genesis"))
}

/// The key of a signed root: batch, then attempt.
pub(crate) fn signed_key(batch: u64, attempt: u32) -> [u8; 12] {
    encode_pair(batch, attempt)
}

/// Encodes a signed root with its checksum.
pub(crate) fn encode_signed_root(key: &[u8; 12], root: Digest) -> Vec<u8> {
    [&root.0[..], &checksum(key, &root.0)].concat()
}

/// Decodes a signed root, and verifies its checksum.
pub(crate) fn decode_signed_root(key: &[u8; 12], row: &[u8]) -> Result<Digest, StoreError> {
    let parts = row.split_first_chunk::<32>().filter(|(root, rest)| *rest == checksum(key, root));
    let wrong = || StoreError::damaged(SIGNED_TABLE, hex(key), "its checksum is wrong");
    parts.map(|(root, _)| Digest(*root)).ok_or_else(wrong)
}

fn checksum(key: &[u8; 12], root: &[u8; 32]) -> [u8; SUM_BYTES] {
    let Digest(digest) = Digest::of_parts(&[key, root]);
    *digest.first_chunk().expect("a digest is longer than a checksum")
}

/// Encodes a sealed batch.
pub(crate) fn encode_sealed(batch: &SealedBatch) -> Result<Vec<u8>, StoreError> {
    Ok(batch.to_cbor())
}

/// Decodes a sealed batch, and checks its log index.
pub(crate) fn decode_sealed(at: LogIndex, row: &[u8]) -> Result<SealedBatch, StoreError> {
    let batch: SealedBatch = decode(SEALED_TABLE, at, row)?;
    if batch.log_index == at {
        Ok(batch)
    } else {
        Err(StoreError::damaged(SEALED_TABLE, at, format!("its log index is {}", batch.log_index)))
    }
}

/// The error for a record that the index names, but the sealed batch lacks.
pub(crate) fn missing_record(at: LogIndex, position: u32) -> StoreError {
    StoreError::damaged(SEALED_TABLE, at, format!("it has no record {position}"))
}

pub(crate) fn encode_contents(contents: &BatchContents) -> Result<Vec<u8>, StoreError> {
    Ok(contents.to_cbor())
}

pub(crate) fn decode_contents(batch: u64, bytes: &[u8]) -> Result<BatchContents, StoreError> {
    decode(CONTENTS_TABLE, batch, bytes)
}

pub(crate) fn encode_log_index(at: LogIndex) -> [u8; 8] {
    at.0.to_be_bytes()
}

/// Decodes the log index of a batch's seal.
pub(crate) fn decode_log_index(batch: u64, row: &[u8]) -> Result<LogIndex, StoreError> {
    let at = row.try_into().map(u64::from_be_bytes).map(LogIndex);
    at.map_err(|_| StoreError::damaged(SEALED_BY_BATCH_TABLE, batch, "it is not a log index"))
}

/// Encodes a pair of numbers: a log index and a number of records, or a batch and an attempt.
pub(crate) fn encode_pair(first: u64, second: u32) -> [u8; 12] {
    let mut row = [0; 12];
    let (high, low) = row.split_at_mut(8);
    high.copy_from_slice(&first.to_be_bytes());
    low.copy_from_slice(&second.to_be_bytes());
    row
}

pub(crate) fn decode_pair(row: &[u8]) -> Option<(u64, u32)> {
    let (first, second) = row.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*first), u32::from_be_bytes(second.try_into().ok()?)))
}

/// Decodes the log index of a batch's seal and its number of records. `first` is its first sequence number.
pub(crate) fn decode_sequence(first: u64, row: &[u8]) -> Result<(LogIndex, u32), StoreError> {
    let pair = decode_pair(row).map(|(at, count)| (LogIndex(at), count));
    pair.ok_or_else(|| StoreError::damaged(SEQUENCES_TABLE, first, "it has the wrong length"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::{check, encode};
    use crate::tests::draw::Draw;
    use crate::tests::records::{BatchNumbers, sealed_batch};

    #[test]
    fn totals_and_heads_round_trip() {
        let make = |draw: &mut Draw| Tally {
            complete: LogIndex(draw.number()),
            pruned: LogIndex(draw.number()),
            newest: draw.number(),
            records: draw.number(),
            batches: draw.number(),
            bytes: draw.number(),
        };
        check::round_trip(
            make,
            |row| encode(META_TABLE, row),
            |bytes| decode(META_TABLE, 0, bytes),
            "2c47f734ff60ddf9",
        );

        let make = |draw: &mut Draw| Head {
            previous: LogIndex(draw.number()),
            batch: draw.number(),
            first_sequence: draw.number(),
            count: draw.number() as u32,
            ordered_ms: draw.number(),
            bytes: draw.number(),
        };
        check::round_trip(make, |row| encode("t", row), |bytes| decode("t", 0, bytes), "885847997e381885");
    }

    #[test]
    fn locations_and_ends_round_trip() {
        let location = |draw: &mut Draw| Location {
            segment: draw.number(),
            offset: draw.number(),
            len: draw.number() as u32,
            checksum: draw.number() as u32,
        };
        let make = |draw: &mut Draw| {
            let end = End { len: draw.number(), checksum: draw.number() as u32 };
            (SealedLocation { batch: location(draw), contents: draw.maybe(location) }, end)
        };
        check::round_trip(make, |row| encode("t", row), |bytes| decode("t", 0, bytes), "d641db9317b52396");
    }

    #[test]
    fn a_sealed_batch_round_trips() {
        let make = |draw: &mut Draw| {
            let numbers = BatchNumbers { at: 9, previous: 5, number: 2, first_sequence: 3, ordered_ms: draw.number() };
            sealed_batch(&numbers, draw.below(4) as usize, draw)
        };
        check::round_trip(make, encode_sealed, |bytes| decode_sealed(LogIndex(9), bytes), "bb01538c7a7cb4d9");
        let bytes = encode_sealed(&make(&mut Draw::new(1))).unwrap();
        assert!(matches!(decode_sealed(LogIndex(8), &bytes), Err(StoreError::Damaged { table: "sealed", .. })));
    }

    #[test]
    fn a_root_round_trips_or_is_rejected() {
        let key = signed_key(7, 1);
        let make = Draw::digest;
        check::round_trip(
            make,
            |root| Ok(encode_signed_root(&key, *root)),
            |row| decode_signed_root(&key, row),
            "89c0422aa739eddd",
        );

        let row = encode_signed_root(&key, Digest([4; 32]));
        for bit in 0..row.len() * 8 {
            let mut flipped = row.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(matches!(decode_signed_root(&key, &flipped), Err(StoreError::Damaged { table: "signed", .. })));
        }
        assert!(decode_signed_root(&signed_key(7, 2), &row).is_err(), "the root belongs to another attempt");
    }

    #[test]
    fn keys_are_in_the_order_of_batches() {
        let make = |draw: &mut Draw| (draw.number(), draw.number() as u32);
        check::keys(make, |(batch, attempt)| encode_pair(*batch, *attempt).to_vec(), decode_pair);
    }
}
