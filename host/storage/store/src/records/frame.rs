//! A frame is one write to a segment. It has the encoded batches of the write, and the rows of the index that the write
//! changes. A start applies the rows of the frames after the last checkpoint again.
//!
//! | bytes | content |
//! |---|---|
//! | 16 | the start of a SHA-256 digest: of the segment's [`End`] before the frame, and of the rest of the frame |
//! | 8 | length of the batches, little-endian |
//! | 8 | length of the rows, little-endian |
//! | … | the batches |
//! | … | the rows, in CBOR |
//!
//! The digest decides whether a write has survived a power cut. A CRC would not do: an author could choose a record
//! whose CRC stays the same when a sector is lost.

use kernel::Digest;
use minicbor::{Decode, Encode};

use super::rows::End;
use super::view::Key;
use crate::disk::encoding::{decode, encode};
use crate::error::StoreError;

const TABLE: &str = "frames";
const DIGEST_BYTES: usize = 16;
const HEADER_BYTES: usize = DIGEST_BYTES + 2 * size_of::<u64>();

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct RowChange {
    #[n(0)]
    pub(super) key: Key,
    /// `None`: the row is deleted.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(super) row: Option<Vec<u8>>,
}

/// A frame that is not written yet.
pub(super) struct Frame {
    start: End,
    bytes: Vec<u8>,
}

impl Frame {
    pub(super) fn at(start: End) -> Self {
        Self { start, bytes: vec![0; HEADER_BYTES] }
    }

    /// Adds an encoded batch; returns its offset in the segment.
    pub(super) fn push(&mut self, batch: &[u8]) -> u64 {
        let offset = self.start.len + self.bytes.len() as u64;
        // With space for the rows that follow, the batch is not copied again.
        self.bytes.reserve(batch.len() + batch.len() / 8);
        self.bytes.extend_from_slice(batch);
        offset
    }

    /// The bytes at an offset of the segment, if this frame has them.
    pub(super) fn get(&self, offset: u64, len: u64) -> Option<&[u8]> {
        let offset = usize::try_from(offset.checked_sub(self.start.len)?).ok()?;
        self.bytes.get(offset..)?.get(..usize::try_from(len).ok()?)
    }

    /// The total length of its batches.
    pub(super) const fn batch_bytes(&self) -> u64 {
        (self.bytes.len() - HEADER_BYTES) as u64
    }

    pub(super) fn finish(mut self, rows: &[RowChange]) -> Result<Vec<u8>, StoreError> {
        let rows = encode(TABLE, &rows)?;
        let lengths = [self.batch_bytes(), rows.len() as u64].map(u64::to_le_bytes);
        self.bytes.extend(rows);
        self.bytes.splice(DIGEST_BYTES..HEADER_BYTES, lengths.into_iter().flatten());
        let digest = digest(self.start, self.bytes.get(DIGEST_BYTES..).unwrap_or_default());
        self.bytes.splice(..DIGEST_BYTES, digest);
        Ok(self.bytes)
    }
}

/// The frame at the start of `bytes`, and its encoded rows; `None` if no complete frame continues the segment there.
pub(super) fn parse(start: End, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (stored_digest, rest) = bytes.split_first_chunk::<DIGEST_BYTES>()?;
    let (batch_bytes, rest) = rest.split_first_chunk()?;
    let length = |bytes: &[u8; 8]| usize::try_from(u64::from_le_bytes(*bytes)).ok();

    let rows_offset = HEADER_BYTES.checked_add(length(batch_bytes)?)?;
    let frame = bytes.get(..rows_offset.checked_add(length(rest.first_chunk()?)?)?)?;
    if digest(start, frame.get(DIGEST_BYTES..)?) != *stored_digest {
        return None;
    }
    Some((frame, frame.get(rows_offset..)?))
}

pub(super) fn decode_rows(start: End, rows: &[u8]) -> Result<Vec<RowChange>, StoreError> {
    decode(TABLE, start.len, rows)
}

fn digest(start: End, bytes: &[u8]) -> [u8; DIGEST_BYTES] {
    let Digest(digest) = Digest::of_parts(&[&start.len.to_le_bytes(), &start.checksum.to_le_bytes(), bytes]);
    *digest.first_chunk().expect("a frame has only a part of its digest")
}

#[cfg(test)]
mod tests {
    use super::super::view::Table;
    use super::*;

    const START: End = End { len: 16, checksum: 7 };

    fn rows() -> Vec<RowChange> {
        vec![
            RowChange { key: Key { table: Table::Signed, number: 9, attempt: 1 }, row: Some(vec![5; 40]) },
            RowChange { key: Table::PendingLocations.key(8), row: None },
        ]
    }

    fn sample() -> Vec<u8> {
        let mut frame = Frame::at(START);
        let offset = frame.push(b"a batch");
        assert_eq!((offset, frame.get(offset, 7), frame.get(3, 7)), (48, Some(b"a batch".as_slice()), None));
        frame.finish(&rows()).unwrap()
    }

    #[test]
    fn a_frame_is_accepted_only_whole_and_in_its_place() {
        let bytes = sample();
        let followed = [&bytes[..], b"more"].concat();
        let (frame, encoded) = parse(START, &followed).unwrap();
        assert_eq!((frame, decode_rows(START, encoded).unwrap()), (&bytes[..], rows()));

        assert!((0..bytes.len()).all(|len| parse(START, &bytes[..len]).is_none()));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = followed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(parse(START, &flipped).is_none(), "bit {bit}");
        }
        assert!([End { len: 17, ..START }, End { checksum: 8, ..START }].iter().all(|at| parse(*at, &bytes).is_none()));
    }

    #[test]
    fn fuzz_frames() {
        fuzz::check([sample()], |bytes| parse(START, bytes).is_some());
    }

    #[test]
    fn fuzz_the_rows_of_a_frame() {
        fuzz::check([encode(TABLE, &rows()).unwrap()], |bytes| decode_rows(START, bytes).is_ok());
    }
}
