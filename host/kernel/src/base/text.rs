//! Reads the text of files and request bodies.
//!
//! People save files with programs that add a byte-order mark or use UTF-16, and copy text from pages that replace
//! quotes and spaces. [`decode`] reads what has one meaning, and its errors name the cause and the fix.

use alloc::borrow::Cow;
use alloc::string::String;
use core::fmt;

/// Why bytes are not text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// A line has bytes that are not UTF-8. Older programs save text in the encoding of their region.
    NotUtf8 {
        /// The first such line, from 1.
        line: usize,
    },
    /// The text begins with the mark of UTF-16, but the rest is not UTF-16.
    BrokenUtf16,
    /// The text has zero bytes, which are typical for UTF-16 without a byte-order mark.
    ZeroBytes,
    /// The data is compressed in the format with this name.
    Compressed(&'static str),
    /// A database of SQLite, in which monitoring systems store their checks.
    Database,
    /// A workbook of a spreadsheet program, or another ZIP archive.
    Workbook,
}

impl DecodeError {
    /// How to fix it.
    pub const fn hint(&self) -> &'static str {
        match self {
            Self::NotUtf8 { .. } | Self::BrokenUtf16 | Self::ZeroBytes => "save it as UTF-8",
            Self::Compressed(_) => "decompress it first",
            Self::Database => "export a table as text: sqlite3 -csv -header FILE 'select * from TABLE'",
            Self::Workbook => "save it as text: in a spreadsheet program, choose `CSV UTF-8`",
        }
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotUtf8 { line } => write!(f, "line {line} is not UTF-8"),
            Self::BrokenUtf16 => f.write_str("this is incomplete UTF-16"),
            Self::ZeroBytes => f.write_str("this is not UTF-8, but UTF-16 or no text"),
            Self::Compressed(format) => write!(f, "this is compressed with {format}, not text"),
            Self::Database => f.write_str("this is an SQLite database, not text"),
            Self::Workbook => f.write_str("this is a workbook or a ZIP archive, not text"),
        }
    }
}

impl core::error::Error for DecodeError {}

/// The first bytes of common formats that are not text.
const OTHER_FORMATS: [(&[u8], DecodeError); 8] = [
    (b"\x1f\x8b", DecodeError::Compressed("gzip")),
    (b"\xfd7zXZ\0", DecodeError::Compressed("xz")),
    (b"\x28\xb5\x2f\xfd", DecodeError::Compressed("zstd")),
    (b"\x04\x22\x4d\x18", DecodeError::Compressed("lz4")),
    (b"7z\xbc\xaf\x27\x1c", DecodeError::Compressed("7-Zip")),
    (b"SQLite format 3\0", DecodeError::Database),
    (b"PK\x03\x04", DecodeError::Workbook),
    // Workbooks before Excel 2007.
    (b"\xd0\xcf\x11\xe0", DecodeError::Workbook),
];

/// Reads text in UTF-8, or in UTF-16 with a byte-order mark, as PowerShell writes it. The mark is left out.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    if let Some((_, error)) = OTHER_FORMATS.iter().find(|(start, _)| bytes.starts_with(start)) {
        return Err(*error);
    }
    // A text can begin with `BZh`, so the mark of the first block is compared too.
    if matches!(bytes, [b'B', b'Z', b'h', _, block @ ..] if block.starts_with(b"1AY&SY")) {
        return Err(DecodeError::Compressed("bzip2"));
    }

    if let Some(rest) = bytes.strip_prefix(b"\xff\xfe") {
        return decode_utf16(rest, u16::from_le_bytes).map(Cow::Owned);
    }
    if let Some(rest) = bytes.strip_prefix(b"\xfe\xff") {
        return decode_utf16(rest, u16::from_be_bytes).map(Cow::Owned);
    }

    if bytes.contains(&0) {
        return Err(DecodeError::ZeroBytes);
    }
    let text = core::str::from_utf8(bytes).map_err(|error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        DecodeError::NotUtf8 { line: before.iter().filter(|byte| **byte == b'\n').count() + 1 }
    })?;
    Ok(Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text)))
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let pairs = bytes.chunks_exact(2);
    if !pairs.remainder().is_empty() {
        return Err(DecodeError::BrokenUtf16);
    }

    let units = pairs.map(|pair| unit(<[u8; 2]>::try_from(pair).unwrap_or_default()));
    // Allocate once: the text may be a private key, and a string that grows would leave copies of it in memory. Two
    // bytes of UTF-16 are at most three of UTF-8.
    let mut text = String::with_capacity(bytes.len() / 2 * 3);
    for character in char::decode_utf16(units) {
        match character {
            Ok('\0') => return Err(DecodeError::ZeroBytes),
            Ok(character) => text.push(character),
            Err(_) => return Err(DecodeError::BrokenUtf16),
        }
    }
    Ok(text)
}

/// A character that looks like one of ASCII. Word processors, chats and web pages insert such characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lookalike {
    /// Position of its first byte.
    pub at: usize,
    /// The character.
    pub found: char,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Space,
    Invisible,
    DoubleQuote,
    SingleQuote,
    Dash,
}

impl Kind {
    const fn of(character: char) -> Option<Self> {
        match character {
            '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}' => Some(Self::Space),
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => Some(Self::Invisible),
            '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' | '\u{2033}' | '\u{ff02}' => Some(Self::DoubleQuote),
            '\u{2018}'..='\u{201b}' | '\u{b4}' | '\u{2032}' | '\u{ff07}' => Some(Self::SingleQuote),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => Some(Self::Dash),
            _ => None,
        }
    }
}

impl Lookalike {
    const fn is_quote(&self) -> bool {
        matches!(self.kind, Kind::DoubleQuote | Kind::SingleQuote)
    }

    /// How to fix it.
    pub const fn hint(&self) -> &'static str {
        match self.kind {
            Kind::Space => "replace it with a normal space",
            Kind::Invisible => "delete it",
            Kind::DoubleQuote => "replace it with the straight quote \"",
            Kind::SingleQuote => "replace it with a straight quote: \" or '",
            Kind::Dash => "replace it with -",
        }
    }
}

impl fmt::Display for Lookalike {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = u32::from(self.found);
        match self.kind {
            Kind::Space if self.found == '\u{a0}' => write!(f, "a no-break space (U+{code:04X})"),
            Kind::Space => write!(f, "a special space (U+{code:04X})"),
            Kind::Invisible => write!(f, "an invisible character (U+{code:04X})"),
            Kind::DoubleQuote | Kind::SingleQuote => write!(f, "a curly quote {} (U+{code:04X})", self.found),
            Kind::Dash => write!(f, "a long dash {} (U+{code:04X})", self.found),
        }
    }
}

/// Removes what people copy along with a key, a digest or a name: spaces, line ends, quotes and commas around it.
pub fn trim_copied(text: &str) -> &str {
    text.trim_matches(|c: char| {
        c.is_whitespace() || "\"'`,".contains(c) || Kind::of(c).is_some_and(|kind| kind != Kind::Dash)
    })
}

/// Finds the first lookalike outside of quotes in the line that contains the byte `at`. TOML and JSON allow such
/// characters only within quotes, so it is the cause if the line cannot be parsed.
pub fn lookalike_in_line(text: &str, at: usize) -> Option<Lookalike> {
    let before = text.as_bytes().get(..at).unwrap_or(text.as_bytes());
    let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
    let line = text.get(start..)?.lines().next()?;

    let mut quote = None;
    let mut is_escaped = false;
    // The first curly quote since the last opening quote: `"lab”` begins with a straight quote and ends with a curly one.
    let mut in_open_quotes = None;

    for (offset, found) in line.char_indices() {
        let lookalike = Kind::of(found).map(|kind| Lookalike { at: start + offset, found, kind });
        match quote {
            Some(open) if found == open && !is_escaped => (quote, in_open_quotes) = (None, None),
            Some(open) => {
                is_escaped = found == '\\' && open == '"' && !is_escaped;
                in_open_quotes = in_open_quotes.or_else(|| lookalike.filter(Lookalike::is_quote));
            }
            None if found == '"' || found == '\'' => quote = Some(found),
            // A comment.
            None if found == '#' => return None,
            None if lookalike.is_some() => return lookalike,
            None => {}
        }
    }

    in_open_quotes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
    }

    #[test]
    fn marks_and_utf16_are_read_as_the_same_text() {
        let text = "näme,1\r\n🙂\n";
        assert_eq!(decode(text.as_bytes()).unwrap(), text);
        assert_eq!(decode(format!("\u{feff}{text}").as_bytes()).unwrap(), text);
        assert_eq!(decode(&utf16(text, u16::to_le_bytes)).unwrap(), text);
        assert_eq!(decode(&utf16(text, u16::to_be_bytes)).unwrap(), text);
        assert_eq!(decode(b"").unwrap(), "");
        assert_eq!(decode(b"\xef\xbb\xbf").unwrap(), "");
    }

    #[test]
    fn other_data_is_rejected_with_its_cause() {
        let without_mark: Vec<u8> = "a,1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, error, hint) in [
            (b"a\nb\nM\xfcller".as_slice(), DecodeError::NotUtf8 { line: 3 }, "UTF-8"),
            (&without_mark, DecodeError::ZeroBytes, "UTF-8"),
            (b"\xff\xfea", DecodeError::BrokenUtf16, "UTF-8"),
            (b"\xff\xfe\x00\xd8", DecodeError::BrokenUtf16, "UTF-8"),
            (b"\xff\xfe\x00\x00a\x00\x00\x00", DecodeError::ZeroBytes, "UTF-8"),
            (b"\x1f\x8b\x08", DecodeError::Compressed("gzip"), "decompress"),
            (b"\xfd7zXZ\0\0", DecodeError::Compressed("xz"), "decompress"),
            (b"\x28\xb5\x2f\xfd\x04", DecodeError::Compressed("zstd"), "decompress"),
            (b"BZh91AY&SY\xc1", DecodeError::Compressed("bzip2"), "decompress"),
            (b"SQLite format 3\0\x10", DecodeError::Database, "sqlite3 -csv"),
            (b"PK\x03\x04xl/workbook.xml", DecodeError::Workbook, "CSV"),
        ] {
            assert_eq!(decode(bytes), Err(error), "{bytes:?}");
            assert!(error.hint().contains(hint), "{error}");
        }
    }

    #[test]
    fn a_copied_word_loses_what_surrounds_it() {
        for copied in ["follower-1", " follower-1\r\n", "\"follower-1\",", "\u{a0}“follower-1”\u{200b}", "`follower-1`"]
        {
            assert_eq!(trim_copied(copied), "follower-1", "{copied:?}");
        }
        assert_eq!(trim_copied("-a b-"), "-a b-");
    }

    #[test]
    fn a_lookalike_is_found_in_its_line_and_outside_of_quotes() {
        let find = |text: &str, at| lookalike_in_line(text, at).map(|found| (found.at, found.to_string()));
        let curly = |at| Some((at, "a curly quote “ (U+201C)".to_string()));
        assert_eq!(find("a = 1\nb = “x”\n", 10), curly(10));
        assert_eq!(find("a = 1\nb = “x”\n", 1), None);
        assert_eq!(find("a =\u{a0}\"x\"", 3), Some((3, "a no-break space (U+00A0)".into())));
        assert_eq!(find("a = \"it\\\"s “x”\" 1", 0), None, "within quotes");
        assert_eq!(find("a = 1 1 # “x”", 0), None, "in a comment");
        assert_eq!(find("a = \"lab”", 9), Some((8, "a curly quote ” (U+201D)".into())));
        assert_eq!(find("", 5), None);
    }
}
