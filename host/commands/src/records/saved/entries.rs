//! Splits a file of JSON into its entries, in constant memory: single objects, lines, lists, and pages of `record list`,
//! in any formatting. After damage, it continues with the next intact entry, even within the same line.

use std::io::{self, Read};
use std::ops::RangeInclusive;

use config::input::{Limited, TextPieces};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// Maximum size of an entry. The largest record needs about 130 KB with its certificate.
const ENTRY_BYTES: usize = 1 << 20;
/// Maximum number of lists within each other.
const MAX_DEPTH: usize = 16;

/// An entry, or the text between two entries that is none.
#[derive(Debug)]
pub struct Entry {
    /// Numbers of its first and last line, from 1.
    pub lines: RangeInclusive<u64>,
    pub value: Result<Value, Damage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("the text is damaged, or is not the JSON of a record")]
    Syntax,
    #[error("the text is cut off")]
    CutOff,
    #[error("the text has zero bytes: it is damaged, or UTF-16 without a byte-order mark")]
    ZeroBytes,
}

/// A list that has begun and not ended.
#[derive(Clone, Copy)]
enum List {
    Plain,
    /// The field `records` of an object, whose other fields may follow.
    OfPage,
}

enum Token {
    Entry(Value),
    Open(List),
    Close,
    Separator,
}

pub struct Entries<R> {
    pieces: TextPieces<R>,
    /// The unread text begins at `start`. It holds a whole entry, unless the source has ended.
    window: String,
    start: usize,
    line: u64,
    lists: Vec<List>,
    /// Damage may have taken brackets with it, so they need not match afterwards.
    is_damaged: bool,
    /// It is reported after the entries that were read before it.
    read_error: Option<io::Error>,
}

impl<R: Read> Entries<R> {
    /// Reading fails after `max_skipped` bytes without an entry.
    pub fn new(source: R, max_skipped: u64) -> Self {
        let pieces = TextPieces::lossy(Limited::new(source, "the input without a record", max_skipped));
        Self {
            pieces,
            window: String::new(),
            start: 0,
            line: 1,
            lists: Vec::new(),
            is_damaged: false,
            read_error: None,
        }
    }

    /// `None` at the end of the source.
    pub fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        while self.skip_space() {
            let first_line = self.line;
            let (token, length) = match self.peek() {
                Ok(found) => found,
                Err(damage) => return Ok(Some(Entry { lines: first_line..=self.skip_damage(), value: Err(damage) })),
            };
            self.advance(length);

            match token {
                Token::Entry(value) => {
                    self.pieces.restart_limit();
                    return Ok(Some(Entry { lines: first_line..=self.line, value: Ok(value) }));
                }
                Token::Open(list) => self.lists.push(list),
                Token::Close => self.lists.truncate(self.lists.len().saturating_sub(1)),
                Token::Separator => {}
            }
        }

        if let Some(error) = self.read_error.take() {
            return Err(error);
        }
        if self.lists.is_empty() || self.is_damaged {
            return Ok(None);
        }
        self.is_damaged = true;
        Ok(Some(Entry { lines: self.line..=self.line, value: Err(Damage::CutOff) }))
    }

    fn rest(&self) -> &str {
        &self.window[self.start..]
    }

    fn advance(&mut self, bytes: usize) {
        self.line += self.rest()[..bytes].matches('\n').count() as u64;
        self.start += bytes;
    }

    fn fill(&mut self) {
        if self.start > ENTRY_BYTES {
            self.window.drain(..self.start);
            self.start = 0;
        }

        while self.rest().len() < ENTRY_BYTES {
            match self.pieces.next() {
                Some(Ok(piece)) => self.window.push_str(&piece),
                Some(Err(error)) => self.read_error = Some(error),
                None => return,
            }
        }
    }

    /// Returns whether any text follows. Each part of a joined file may begin with a byte-order mark.
    fn skip_space(&mut self) -> bool {
        loop {
            self.fill();
            let rest = self.rest();
            match rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n', '\u{feff}']).len() {
                0 => return !rest.is_empty(),
                space => self.advance(space),
            }
        }
    }

    /// The next token, and its length.
    fn peek(&self) -> Result<(Token, usize), Damage> {
        let mut text = Cursor(self.rest());
        let may_be_in_list = !self.lists.is_empty() || self.is_damaged;
        let token = if text.take('{') {
            text.fields()?
        } else if text.take('[') {
            Token::Open(List::Plain)
        } else if may_be_in_list && text.take(',') {
            Token::Separator
        } else if may_be_in_list && text.take(']') {
            if matches!(self.lists.last(), Some(List::OfPage)) {
                text.end_of_page()?;
            }
            Token::Close
        } else {
            return Err(text.damage());
        };

        if matches!(token, Token::Open(_)) && self.lists.len() >= MAX_DEPTH {
            return Err(Damage::Syntax);
        }
        Ok((token, self.rest().len() - text.0.len()))
    }

    /// Skips to the next intact entry, and returns the last damaged line.
    fn skip_damage(&mut self) -> u64 {
        self.is_damaged = true;
        loop {
            let rest = self.rest();
            let first = rest.ceil_char_boundary(1);
            let end = rest[first..].find('{').map_or(rest.len(), |at| first + at);
            self.advance(rest[..end].trim_ascii_end().len().max(first));

            let last_line = self.line;
            if !self.skip_space() || matches!(self.peek(), Ok((Token::Entry(value), _)) if is_whole_entry(&value)) {
                return last_line;
            }
        }
    }
}

/// Whether an object is more than an intact part of a damaged entry, such as a signature.
fn is_whole_entry(value: &Value) -> bool {
    ["record", "certificate", "statement"].into_iter().any(|name| value.get(name).is_some())
}

/// The text that is still to be parsed. Only the outermost object is parsed here, because it may be a page of any size.
struct Cursor<'a>(&'a str);

impl Cursor<'_> {
    fn take(&mut self, sign: char) -> bool {
        self.0 = self.0.trim_ascii_start();
        let Some(rest) = self.0.strip_prefix(sign) else { return false };
        self.0 = rest;
        true
    }

    fn require(&mut self, sign: char) -> Result<(), Damage> {
        if self.take(sign) { Ok(()) } else { Err(self.damage()) }
    }

    fn damage(&self) -> Damage {
        match self.0.chars().next() {
            None => Damage::CutOff,
            Some('\0') => Damage::ZeroBytes,
            Some(_) => Damage::Syntax,
        }
    }

    fn value<T: DeserializeOwned>(&mut self) -> Result<T, Damage> {
        let mut values = serde_json::Deserializer::from_str(self.0).into_iter();
        match values.next() {
            Some(Ok(value)) => {
                self.0 = &self.0[values.byte_offset()..];
                Ok(value)
            }
            Some(Err(error)) if !error.is_eof() => Err(self.damage()),
            Some(Err(_)) | None => Err(Damage::CutOff),
        }
    }

    /// Reads the fields of an object, up to its end or into its list of records.
    fn fields(&mut self) -> Result<Token, Damage> {
        let mut fields = Map::new();
        loop {
            let name: String = self.value()?;
            self.require(':')?;
            if name == "records" && self.take('[') {
                return Ok(Token::Open(List::OfPage));
            }

            fields.insert(name, self.value()?);
            if self.take('}') {
                return Ok(Token::Entry(fields.into()));
            }
            self.require(',')?;
        }
    }

    fn end_of_page(&mut self) -> Result<(), Damage> {
        if self.take('}') {
            return Ok(());
        }
        self.require(',')?;
        if matches!(self.fields()?, Token::Entry(_)) { Ok(()) } else { Err(Damage::Syntax) }
    }
}

#[cfg(test)]
#[expect(clippy::single_range_in_vec_init, reason = "the damaged lines are a list of ranges")]
mod tests {
    use serde_json::json;

    use super::*;

    fn entry(number: u64) -> Value {
        json!({ "place": "7-0", "record": { "header": "{\"ü\":[1]}", "number": number, "parts": [{ "a": 1 }] } })
    }

    /// The numbers of the intact entries, and the damaged lines.
    fn read(bytes: impl AsRef<[u8]>) -> (Vec<u64>, Vec<RangeInclusive<u64>>) {
        let mut entries = Entries::new(bytes.as_ref(), u64::MAX);
        let mut found = (Vec::new(), Vec::new());
        while let Some(Entry { lines, value }) = entries.next_entry().unwrap() {
            assert!(entries.window.len() < 3 * ENTRY_BYTES);
            match value {
                Ok(value) => found.0.push(value["record"]["number"].as_u64().unwrap()),
                Err(_) => found.1.push(lines),
            }
        }
        found
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn every_formatting_and_encoding_gives_the_same_entries() {
        let [one, two] = [1, 2].map(entry);
        let page = json!({ "complete": true, "records": [&one, &two], "since": { "ms": 1 } });

        for text in [
            format!("{one}\n{two}\n"),
            format!("\u{feff}{one}\r\n\r\n\u{feff}{two}"),
            format!("{one:#}\n{two:#}\n"),
            format!("[{one},{two}]"),
            format!("[{page:#}]"),
            page.to_string(),
        ] {
            for bytes in [utf16(&text, u16::to_le_bytes), utf16(&text, u16::to_be_bytes), text.clone().into_bytes()] {
                assert_eq!(read(bytes), (vec![1, 2], vec![]), "{text}");
            }
        }
    }

    #[test]
    fn a_line_that_is_torn_anywhere_costs_no_other_entry() {
        let [one, two, three] = [1, 2, 3].map(|number| format!("{}\n", entry(number)).into_bytes());
        for length in 1..two.len() - 1 {
            // A crash can leave zeros in place of the last bytes.
            for between in [&b""[..], b"\n", b"\0\0\0", b"\xff"] {
                let bytes = [&one, &two[..length], between, &three, &one].concat();
                assert_eq!(read(bytes), (vec![1, 3, 1], vec![2..=2]), "{length}");
            }
        }
    }

    #[test]
    fn a_file_that_is_cut_off_is_damaged() {
        let page = json!({ "records": [entry(1), entry(2)] }).to_string();
        for length in 1..page.len() {
            assert_eq!(read(&page.as_bytes()[..length]).1, [1..=1], "{length}");
        }

        let bytes = utf16(&format!("{}\n{{", entry(1)), u16::to_le_bytes);
        assert_eq!(read(&bytes[..bytes.len() - 1]), (vec![1], vec![2..=2]));
    }

    #[test]
    fn long_pages_and_long_damage_pass_through_a_small_window() {
        let large = json!({ "record": { "number": 1, "body": "a".repeat(100_000) } });
        assert_eq!(read(json!({ "records": vec![large; 40] }).to_string()), (vec![1; 40], vec![]));
        assert_eq!(read(format!("{{\"{}{}", "a".repeat(4 << 20), entry(2))), (vec![2], vec![1..=1]));
    }

    #[test]
    fn an_endless_source_without_entries_fails() {
        for byte in *b"\0 [" {
            let mut entries = Entries::new(io::repeat(byte), 1 << 18);
            assert!(entries.next_entry().and_then(|_| entries.next_entry()).is_err());
        }
    }
}
