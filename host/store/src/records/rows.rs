//! The rows of a file of records: keys, encodings, and checks.

use kernel::base::id::{Digest, Genesis, LogIndex};
use kernel::records::sealed_batch::SealedBatch;
use minicbor::{Decode, Encode};
use redb::{ReadableTable, Table};

use crate::error::{StoreError, disk_error};
use crate::rows::{decode, encode, hex};

const META_TABLE: &str = "records meta";
const SIGNED_TABLE: &str = "signed";
const SEALED_TABLE: &str = "sealed";
const HEADS_TABLE: &str = "sealed heads";
const SEALED_BY_BATCH_TABLE: &str = "sealed of";
const SEQUENCES_TABLE: &str = "sequences";

/// Keys of the table `records meta`.
const GENESIS: u64 = 0;
const TALLY: u64 = 1;
const ABSTAIN: u64 = 2;

/// Bytes of the checksum after a root: a bit error of the disk must not look like another root.
const SUM_BYTES: usize = 8;

/// Totals of the sealed batches, and how far they are complete and pruned.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Tally {
    /// Log index of the last seal before the first gap.
    #[n(0)]
    pub(crate) complete: LogIndex,
    /// Log index of the latest seal that was pruned. Batches up to this seal are not stored again.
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

type Rows<'t> = Table<'t, u64, &'static [u8]>;

pub(crate) fn genesis(meta: &impl ReadableTable<u64, &'static [u8]>) -> Result<Genesis, StoreError> {
    let row = meta.get(GENESIS).map_err(disk_error)?;
    let row = row.as_ref().and_then(|row| row.value().try_into().ok());
    row.map(Genesis).ok_or_else(|| StoreError::damaged(META_TABLE, GENESIS, "it is not a genesis"))
}

pub(crate) fn set_genesis(meta: &mut Rows<'_>, genesis: Genesis) -> Result<(), StoreError> {
    meta.insert(GENESIS, genesis.0.as_slice()).map_err(disk_error)?;
    Ok(())
}

pub(crate) fn tally(meta: &impl ReadableTable<u64, &'static [u8]>) -> Result<Tally, StoreError> {
    let row = meta.get(TALLY).map_err(disk_error)?;
    let row = row.ok_or_else(|| StoreError::damaged(META_TABLE, TALLY, "it is missing"))?;
    decode(META_TABLE, TALLY, row.value())
}

pub(crate) fn set_tally(meta: &mut Rows<'_>, tally: &Tally) -> Result<(), StoreError> {
    meta.insert(TALLY, encode(META_TABLE, tally)?.as_slice()).map_err(disk_error)?;
    Ok(())
}

pub(crate) fn abstain(meta: &impl ReadableTable<u64, &'static [u8]>) -> Result<Option<u64>, StoreError> {
    meta.get(ABSTAIN).map_err(disk_error)?.map(|row| decode(META_TABLE, ABSTAIN, row.value())).transpose()
}

pub(crate) fn set_abstain(meta: &mut Rows<'_>, batch: u64) -> Result<(), StoreError> {
    meta.insert(ABSTAIN, encode(META_TABLE, &batch)?.as_slice()).map_err(disk_error)?;
    Ok(())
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
    digest.first_chunk().copied().unwrap_or_default()
}

/// Encodes a sealed batch.
pub(crate) fn encode_sealed(batch: &SealedBatch) -> Result<Vec<u8>, StoreError> {
    encode(SEALED_TABLE, batch)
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

pub(crate) fn encode_head(head: &Head) -> Result<Vec<u8>, StoreError> {
    encode(HEADS_TABLE, head)
}

pub(crate) fn decode_head(at: u64, row: &[u8]) -> Result<Head, StoreError> {
    decode(HEADS_TABLE, at, row)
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

fn decode_pair(row: &[u8]) -> Option<(LogIndex, u32)> {
    let (at, count) = row.split_first_chunk::<8>()?;
    Some((LogIndex(u64::from_be_bytes(*at)), u32::from_be_bytes(count.try_into().ok()?)))
}

/// Decodes the log index of a batch's seal and its number of records. `first` is its first sequence number.
pub(crate) fn decode_sequence(first: u64, row: &[u8]) -> Result<(LogIndex, u32), StoreError> {
    decode_pair(row).ok_or_else(|| StoreError::damaged(SEQUENCES_TABLE, first, "it has the wrong length"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::check;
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
        check::round_trip(make, encode_head, |bytes| decode_head(0, bytes), "885847997e381885");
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
        let make = |draw: &mut Draw| (LogIndex(draw.number()), draw.number() as u32);
        check::keys(make, |(at, count)| encode_pair(at.0, *count).to_vec(), decode_pair);
    }
}
