//! Damages samples. Random bytes alone would rarely get past the first field of a format.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

/// Extreme numbers and lengths in CBOR, protobuf and text, and characters that readers of text treat specially.
const WORDS: &[&[u8]] = &[
    b"\0",
    b"\xff\xff\xff\xff",
    b"\x1a\xff\xff\xff\xff",
    b"\x1b\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\x3b\x7f\xff\xff\xff\xff\xff\xff\xff",
    b"\x5a\xff\xff\xff\xff",
    b"\x9a\xff\xff\xff\xff",
    b"\x9f",
    b"\xf6",
    b"\xc0\x0c",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
    b"0",
    b"-1",
    b"4294967296",
    b"9223372036854775807",
    b"18446744073709551615",
    b"1e999",
    b"null",
    b"\"",
    b"[",
    b",",
    b"\r\n",
    b"\\ud800",
    b"\xef\xbb\xbf",
    b"\xff\xfe",
    "ö".as_bytes(),
    "\u{1f600}".as_bytes(),
];

#[derive(Clone, Debug)]
enum Edit {
    FlipBit(u8),
    /// Replaces a range of bytes.
    Replace(usize, Vec<u8>),
    /// Replaces the next digits, or inserts at the end.
    ReplaceNumber(Vec<u8>),
    /// Repeats a range of bytes, which also nests lists deeply.
    Repeat(usize, usize),
    Truncate,
}

impl Edit {
    fn apply(self, at: Index, bytes: &mut Vec<u8>) {
        let mut rest = bytes.split_off(at.index(bytes.len() + 1));
        match self {
            Self::FlipBit(bit) => rest.iter_mut().take(1).for_each(|byte| *byte ^= 1 << bit),
            Self::Replace(length, new) => drop(rest.splice(..length.min(rest.len()), new)),
            Self::ReplaceNumber(new) => {
                let start = rest.iter().take_while(|byte| !byte.is_ascii_digit()).count();
                let length = rest[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                rest.splice(start..start + length, new);
            }
            Self::Repeat(length, times) => bytes.extend(rest[..length.min(rest.len())].repeat(times)),
            Self::Truncate => rest.clear(),
        }
        bytes.extend(rest);
    }
}

/// One of the samples, after a few edits.
pub(crate) fn damaged(samples: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let word = || select(WORDS).prop_map(<[u8]>::to_vec);
    let edit = prop_oneof![
        5 => (0..8_u8).prop_map(Edit::FlipBit),
        2 => any::<u8>().prop_map(|byte| Edit::Replace(1, vec![byte])),
        2 => (0..9_usize, vec(any::<u8>(), 0..9)).prop_map(|(length, new)| Edit::Replace(length, new)),
        3 => (0..3_usize, word()).prop_map(|(length, new)| Edit::Replace(length, new)),
        2 => word().prop_map(Edit::ReplaceNumber),
        1 => (1..40_usize, prop_oneof![Just(1), 1..500_usize]).prop_map(|(length, times)| Edit::Repeat(length, times)),
        1 => Just(Edit::Truncate),
    ];
    let edit = (edit, any::<Index>());
    (select(samples), prop_oneof![vec(edit.clone(), 1), vec(edit, 1..6)]).prop_map(|(mut bytes, edits)| {
        edits.into_iter().for_each(|(edit, at)| edit.apply(at, &mut bytes));
        bytes
    })
}
