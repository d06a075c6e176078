//! Encodes and decodes the rows of all files.

pub(crate) use kernel::base::format::hex;
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableTable as _};

use crate::disk::tables::U64Table;
use crate::error::StoreError;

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
