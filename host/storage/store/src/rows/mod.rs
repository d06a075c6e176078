//! One file per row type: its key, its encoding, and how it is written and read. Each has a round-trip test, and the
//! hash of a fixed sample's encoding. If that hash changes, existing files can no longer be read. The change then needs
//! a new table or a new format, and a commit of its own.

pub(crate) mod file_format;

pub(crate) mod answered;
pub(crate) mod attachment;
pub(crate) mod batch;
pub(crate) mod component;
pub(crate) mod contents;
pub(crate) mod hot;
mod hot_columns;
pub(crate) mod memory;
pub(crate) mod meta;
pub(crate) mod pasts;
pub(crate) mod payout;
pub(crate) mod policy;
pub(crate) mod profile;
pub(crate) mod profile_updates;
pub(crate) mod slot;
pub(crate) mod upload;
pub(crate) mod usage;
pub(crate) mod validators;
pub(crate) mod wallet;

pub(crate) mod ban;
pub(crate) mod change;
pub(crate) mod checkpoint;
mod columnar;
pub(crate) mod day;
pub(crate) mod dictionary;
pub(crate) mod encoded_command;
pub(crate) mod entry;
pub(crate) mod keyframe;
pub(crate) mod last_applied;
pub(crate) mod line;
pub(crate) mod log_entry;
pub(crate) mod moved;
pub(crate) mod outage;
pub(crate) mod pack;
pub(crate) mod past_component;
pub(crate) mod past_member;
pub(crate) mod past_owner;
pub(crate) mod past_policy;
pub(crate) mod pieces;
pub(crate) mod presence;
pub(crate) mod progress;
pub(crate) mod replaced_key;
pub(crate) mod restore;
pub(crate) mod round;
mod settlement;
pub(crate) mod subtotal;
pub(crate) mod sums;

use std::collections::BTreeMap;

use kernel::RowWrite;
pub(crate) use kernel::base::format::hex;
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable, TableHandle as _};

use crate::error::StoreError;
use crate::tables::{BytesTable, PROFILE_UPDATES, PROFILES, U64Table};

/// Passes every row of the state to `take`, in the order in which they can be loaded.
pub(crate) fn load_all(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    meta::load(reader, take)?;
    profile::load(reader, take)?;
    hot::load(reader, take)?;
    pasts::load(reader, take)?;
    wallet::load(reader, take)?;
    slot::load(reader, take)?;
    policy::load(reader, take)?;
    component::load(reader, take)?;
    upload::load(reader, take)?;
    memory::load(reader, take)?;
    validators::load(reader, take)?;
    batch::load(reader, take)?;
    contents::load(reader, take)?;
    usage::load(reader, take)?;
    payout::load(reader, take)?;
    attachment::load(reader, take)?;
    answered::load(reader, take)
}

/// Encodes a value as CBOR.
pub(crate) fn encode<T: Encode<()>>(table: &'static str, value: &T) -> Result<Vec<u8>, StoreError> {
    kernel::base::cbor::to_vec(value).map_err(|error| StoreError::damaged(table, "(new)", error))
}

/// Decodes a value, which must use all the bytes.
pub(crate) fn decode<T: for<'b> Decode<'b, ()>>(
    table: &'static str,
    key: impl std::fmt::Display,
    bytes: &[u8],
) -> Result<T, StoreError> {
    let mut decoder = minicbor::Decoder::new(bytes);
    let value = decoder.decode().map_err(|error| StoreError::damaged(table, &key, error))?;
    if decoder.position() != bytes.len() {
        return Err(StoreError::damaged(table, key, "bytes after its end"));
    }
    Ok(value)
}

/// The 32 bytes of a key.
pub(crate) fn key32(table: &'static str, key: &[u8]) -> Result<[u8; 32], StoreError> {
    key.try_into().map_err(|_| StoreError::damaged(table, hex(key), "its key has the wrong length"))
}

/// Calls `take_row` for every row of a table with numbers as keys.
pub(crate) fn each_u64_row(
    reader: &ReadTransaction,
    table: U64Table,
    mut take_row: impl FnMut(u64, &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    for entry in reader.open_table(table)?.iter()? {
        let (key, value) = entry?;
        take_row(key.value(), value.value())?;
    }
    Ok(())
}

/// Calls `take_row` for every row of a table with byte strings as keys. Profiles include their
/// [updates](profile_updates).
pub(crate) fn each_bytes_row(
    reader: &ReadTransaction,
    table: BytesTable,
    mut take_row: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let updates = updated_rows(reader, table)?;
    for entry in reader.open_table(table)?.iter()? {
        let (key, value) = entry?;
        take_row(key.value(), updates.get(key.value()).map_or(value.value(), Vec::as_slice))?;
    }
    Ok(())
}

/// The values that replace those in a table, by key. Only profiles have such [updates](profile_updates).
pub(crate) fn updated_rows(
    reader: &ReadTransaction,
    table: BytesTable,
) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, StoreError> {
    if table.name() != PROFILES.name() {
        return Ok(BTreeMap::new());
    }
    profile_updates::latest(&reader.open_table(PROFILE_UPDATES)?)
}

#[cfg(test)]
pub(crate) mod check {
    use kernel::Digest;

    use crate::error::StoreError;
    use crate::tests::draw::Draw;

    /// Checks that random values round-trip, fuzzes the decoder, and checks that fixed values have the digest `fixture`.
    /// If it changes, existing files can no longer be read: the change needs a new table or a new format.
    pub(crate) fn round_trip<T: PartialEq + std::fmt::Debug>(
        make: impl Fn(&mut Draw) -> T,
        encode: impl Fn(&T) -> Result<Vec<u8>, StoreError>,
        decode: impl Fn(&[u8]) -> Result<T, StoreError>,
        fixture: &str,
    ) {
        for seed in 0..test_support::seeds(20, 200, 200) {
            let value = make(&mut Draw::new(seed));
            let bytes = encode(&value).unwrap();
            assert_eq!(decode(&bytes).unwrap(), value, "seed {seed}");
            let cut = bytes.len() - 1;
            assert!(decode(&bytes[..cut]).map_or(true, |read| read != value), "seed {seed}: cut short");
        }

        let some: Vec<u8> = (1_000..1_020).flat_map(|seed| encode(&make(&mut Draw::new(seed))).unwrap()).collect();
        let digest = Digest::of(&some).to_string();
        assert_eq!(digest.trim_start_matches("sha256:").get(..16), Some(fixture), "the encoding has changed");

        let samples = (0..20).map(|seed| make(&mut Draw::new(seed)));
        fuzz::round_trip(samples, |value| encode(value).unwrap(), |bytes| decode(bytes).ok());
    }

    /// Checks that encoded keys round-trip, and that they sort like the values.
    pub(crate) fn keys<K: Ord + std::fmt::Debug>(
        make: impl Fn(&mut Draw) -> K,
        bytes: impl Fn(&K) -> Vec<u8>,
        of_bytes: impl Fn(&[u8]) -> Option<K>,
    ) {
        for seed in 0..1_000 {
            let draw = &mut Draw::new(seed);
            let a = make(draw);
            let b = make(draw);
            assert_eq!(a.cmp(&b), bytes(&a).cmp(&bytes(&b)), "{a:?} {b:?}");
            assert_eq!(of_bytes(&bytes(&a)).as_ref(), Some(&a));
        }
    }
}
