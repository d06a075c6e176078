//! Reads the text of files and request bodies.
//!
//! Invariant: both functions accept the same input in every release, because stored signed requests replay through them.

use core::fmt;
use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// The bytes are neither UTF-8, nor UTF-16 with a byte-order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecodeError;

impl DecodeError {
    /// How to fix it.
    pub const fn hint(&self) -> &'static str {
        "save it as UTF-8"
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this is not text in UTF-8")
    }
}

impl core::error::Error for DecodeError {}

/// Reads text in UTF-8, or in UTF-16 with a byte-order mark, as PowerShell writes it. The mark is left out.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let (_, rest) = bytes.split_at(mark_bytes);
    let text = encoding.decode_without_bom_handling_and_without_replacement(rest);
    // UTF-16 without its mark passes for UTF-8 with zeros.
    text.filter(|text| !text.contains('\0')).ok_or(DecodeError)
}

/// Removes what people copy along with a key, a digest or a name: spaces, line ends, quotes and commas around it.
pub fn trim_copied(text: &str) -> &str {
    text.trim_matches(|c: char| {
        let is_invisible = matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
        let is_quote = matches!(c, '\u{2018}'..='\u{201f}') || "\"'`«»´′″＂＇".contains(c);
        c.is_whitespace() || c == ',' || is_invisible || is_quote
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
    }

    #[test]
    fn marks_and_utf16_are_read_as_the_same_text() {
        // Only the first mark is left out.
        for text in ["näme,1\r\n🙂\n", "\u{feff}{}", "\u{fffd}", ""] {
            assert_eq!(decode(format!("\u{feff}{text}").as_bytes()).unwrap(), text);
            assert_eq!(decode(&utf16(text, u16::to_le_bytes)).unwrap(), text);
            assert_eq!(decode(&utf16(text, u16::to_be_bytes)).unwrap(), text);
        }
        assert_eq!(decode("näme".as_bytes()).unwrap(), "näme");
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn malformed_text_is_rejected_and_never_repaired() {
        for bytes in [
            b"a\nb\nM\xfcller".as_slice(),
            b"\xef\xbb\xbfM\xfcller",
            b"a\0,\0",
            b"\xff\xfea",
            b"\xff\xfe\x00\xd8",
            b"\xfe\xff\xdc\x00\x00a",
            b"\xff\xfe\x00\x00a\x00\x00\x00",
            b"\x1f\x8b\x08",
        ] {
            assert_eq!(decode(bytes), Err(DecodeError), "{bytes:?}");
        }
    }

    #[test]
    fn a_copied_word_loses_what_surrounds_it() {
        for copied in ["follower-1", " follower-1\r\n", "\"follower-1\",", "\u{a0}“follower-1”\u{200b}", "`follower-1`"]
        {
            assert_eq!(trim_copied(copied), "follower-1", "{copied:?}");
        }
        assert_eq!(trim_copied("\u{ab}\u{bb}\u{b4}\u{2032}\u{2033}\u{ff02}\u{ff07}\u{202f}\u{3000}\u{ad}"), "");
        assert_eq!(trim_copied("-a b\u{2013}"), "-a b\u{2013}");
    }
}
