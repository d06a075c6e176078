//! Deflates the large rows of history.

use std::borrow::Cow;
use std::fmt;

use miniz_oxide::deflate::core::{
    CompressionStrategy, CompressorOxide, TDEFLFlush, TDEFLStatus, compress_to_output,
    create_comp_flags_from_zip_params,
};
use miniz_oxide::inflate::decompress_to_vec_with_limit;

use crate::error::StoreError;

/// The compression level. Higher levels save only a few percent and delay each settlement by milliseconds.
const LEVEL: i32 = 1;
/// The compression level of rows that no settlement waits for.
const THOROUGH_LEVEL: i32 = 4;
/// Rows with fewer bytes are stored as they are, because deflating short commands such as claims and joins saves
/// nothing.
const DEFLATED_FROM: usize = 512;
/// The same limit for [`Packer::pack_numbers`].
const NUMBERS_DEFLATED_FROM: usize = 64;
/// Maximum size of an inflated row, in bytes. A settlement of the largest queue is far smaller.
const INFLATED_MAX: usize = 256 << 20;

/// First byte of a row that is stored as it is.
pub(super) const PLAIN: u8 = 0;
/// First byte of a deflated row.
const DEFLATED: u8 = 1;
/// First byte of a row with [columns](super::columnar).
pub(super) const COLUMNAR: u8 = 2;
/// First byte of a row that has [pieces](super::pieces).
pub(super) const SPLIT: u8 = 3;
/// First byte of a [keyframe](super::keyframe) that lists its blocks.
pub(super) const BLOCK_LIST: u8 = 4;
/// First byte of a row that is deflated with a [dictionary](super::dictionary).
pub(super) const WITH_DICTIONARY: u8 = 5;

/// Deflates rows one after the other. It reuses the tables of its compressors, which take 300 kB each.
pub(crate) struct Packer {
    general: Box<CompressorOxide>,
    numbers: Option<Box<CompressorOxide>>,
    primed: Option<Box<CompressorOxide>>,
}

impl fmt::Debug for Packer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Packer")
    }
}

impl Packer {
    pub(crate) fn new() -> Self {
        Self { general: compressor(LEVEL, CompressionStrategy::Default), numbers: None, primed: None }
    }

    /// A slower packer whose rows are smaller.
    pub(crate) fn thorough() -> Self {
        Self { general: compressor(THOROUGH_LEVEL, CompressionStrategy::Default), numbers: None, primed: None }
    }

    /// Encodes bytes as a row.
    pub(crate) fn pack(&mut self, bytes: &[u8]) -> Vec<u8> {
        let deflated = (bytes.len() >= DEFLATED_FROM).then(|| deflate(&mut self.general, bytes));
        deflated.flatten().unwrap_or_else(|| plain(bytes))
    }

    /// Like [`Packer::pack`], for bytes that are independent numbers. It looks only for runs of one byte: other
    /// repetitions are chance, and references to them would be longer than the bytes.
    pub(crate) fn pack_numbers(&mut self, bytes: &[u8]) -> Vec<u8> {
        let numbers = self.numbers.get_or_insert_with(|| compressor(THOROUGH_LEVEL, CompressionStrategy::RLE));
        let deflated = (bytes.len() >= NUMBERS_DEFLATED_FROM).then(|| deflate(numbers, bytes));
        deflated.flatten().filter(|row| row.len() <= bytes.len()).unwrap_or_else(|| plain(bytes))
    }

    /// Deflates bytes as the continuation of a dictionary, so that they can refer to it. `None` if that failed.
    pub(super) fn deflate_after(&mut self, dictionary: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
        let primed = self.primed.get_or_insert_with(|| compressor(THOROUGH_LEVEL, CompressionStrategy::Default));
        primed.reset();

        // This flush ends the output at a whole byte, and keeps the window.
        let (status, read) = compress_to_output(primed, dictionary, TDEFLFlush::Sync, |_| true);
        if status != TDEFLStatus::Okay || read != dictionary.len() {
            return None;
        }
        finish(primed, bytes, Vec::new())
    }
}

/// Encodes bytes as a row without deflating them.
fn plain(bytes: &[u8]) -> Vec<u8> {
    [&[PLAIN], bytes].concat()
}

/// Guesses from 16 samples of 16 bytes whether data is compressed or encrypted, so that deflating cannot shrink it.
/// Data below about 200 bytes never looks random, and repeats of random data go unnoticed.
pub(super) fn looks_random(bytes: &[u8]) -> bool {
    let mut seen = [false; 256];
    let sections = bytes.chunks(bytes.len().div_ceil(16).max(1));
    for byte in sections.flat_map(|section| section.iter().take(16)) {
        if let Some(is_seen) = seen.get_mut(usize::from(*byte)) {
            *is_seen = true;
        }
    }

    // 256 random bytes have about 162 different values, and text has fewer than 100.
    seen.into_iter().filter(|is_seen| *is_seen).count() >= 140
}

/// Undoes [`Packer::deflate_after`]; `None` if the input is invalid, or the result has more than `max_bytes`.
pub(super) fn inflate_after(dictionary: &[u8], deflated: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    // The stream begins with the dictionary as an uncompressed block: see RFC 1951, section 3.2.4.
    let len = u16::try_from(dictionary.len()).ok()?;
    let stream = [&[0][..], &len.to_le_bytes(), &(!len).to_le_bytes(), dictionary, deflated].concat();

    let bytes = decompress_to_vec_with_limit(&stream, dictionary.len() + max_bytes).ok()?;
    bytes.get(dictionary.len()..).map(<[u8]>::to_vec)
}

fn compressor(level: i32, strategy: CompressionStrategy) -> Box<CompressorOxide> {
    Box::new(CompressorOxide::new(create_comp_flags_from_zip_params(level, 0, strategy as i32)))
}

/// `None` if deflating failed; the bytes are then stored as they are.
fn deflate(compressor: &mut CompressorOxide, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut row = Vec::with_capacity(bytes.len() / 3);
    row.push(DEFLATED);
    compressor.reset();
    finish(compressor, bytes, row)
}

/// Deflates the last bytes of a stream to the end of `row`.
fn finish(compressor: &mut CompressorOxide, bytes: &[u8], mut row: Vec<u8>) -> Option<Vec<u8>> {
    let (status, read) = compress_to_output(compressor, bytes, TDEFLFlush::Finish, |piece| {
        row.extend_from_slice(piece);
        true
    });
    (status == TDEFLStatus::Done && read == bytes.len()).then_some(row)
}

/// Decodes the bytes of a row.
pub(crate) fn unpack<'a>(
    table: &'static str,
    key: impl fmt::Display,
    row: &'a [u8],
) -> Result<Cow<'a, [u8]>, StoreError> {
    match row.split_first() {
        Some((&PLAIN, bytes)) => Ok(bytes.into()),
        Some((&DEFLATED, bytes)) => decompress_to_vec_with_limit(bytes, INFLATED_MAX)
            .map(Cow::Owned)
            .map_err(|error| StoreError::damaged(table, key, error)),
        Some(_) | None => Err(StoreError::damaged(table, key, "its first byte is unknown")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::draw::Draw;

    #[test]
    fn bytes_of_any_length_round_trip() {
        let mut packer = Packer::new();
        let draw = &mut Draw::new(1);
        for _ in 0..200 {
            let noise = draw.below(1 << 16) | 1;
            let bytes: Vec<u8> = (0..draw.below(40_000)).map(|_| draw.below(noise) as u8).collect();
            let row = packer.pack(&bytes);
            assert!(row.len() <= bytes.len() + bytes.len() / 1_000 + 64);
            assert_eq!(unpack("t", 0, &row).unwrap(), bytes);
        }
    }

    #[test]
    fn earlier_rows_do_not_affect_later_ones() {
        let mut used = Packer::new();
        let bytes = b"up up up down up ".repeat(400);
        used.pack(&b"something else".repeat(900));
        assert_eq!(used.pack(&bytes), Packer::new().pack(&bytes));
    }

    #[test]
    fn bytes_from_a_dictionary_take_almost_no_space() {
        let mut packer = Packer::new();
        let mut draw = Draw::new(1);
        for len in [0, 1, 40, 300, 2_000] {
            let dictionary: Vec<u8> = (0..len).map(|_| draw.next() as u8).collect();
            let bytes = [b"new", dictionary.as_slice()].concat();

            let deflated = packer.deflate_after(&dictionary, &bytes).unwrap();
            assert!(deflated.len() < 60, "{len}: {}", deflated.len());
            assert_eq!(inflate_after(&dictionary, &deflated, bytes.len() + 1), Some(bytes));
            assert_eq!(inflate_after(&dictionary, &deflated, 1), None);
        }
    }

    #[test]
    fn fuzz_rows_with_a_dictionary() {
        let deflated = Packer::new().deflate_after(b"up down up", b"down up down up").unwrap();
        fuzz::check([deflated], |row| inflate_after(b"up down up", row, 100).is_some());
    }

    #[test]
    fn invalid_rows_are_rejected() {
        for row in [&[][..], &[2, 1], &[DEFLATED, 0xff, 0xff]] {
            assert!(matches!(unpack("t", 0, row), Err(StoreError::Damaged { .. })), "{row:?}");
        }
    }
}
