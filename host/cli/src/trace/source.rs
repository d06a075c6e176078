//! The text of a trace as a stream: UTF-8, with `\n` as the only line end, and limited in size.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use commands::failure::Failure;
use commands::files::read_failure;
use config::input::{self, TextPieces};

/// Maximum size of a file: about a billion checks.
const FILE_BYTES: u64 = 32 << 30;
/// Maximum size of a row, or of a value in JSON. A header may have the labels of 50,000 nodes.
pub const ROW_BYTES: u64 = 8 << 20;
const HINT: &str = "name a CSV or JSON file of at most 32 GiB, whose rows have at most 8 MiB; is a quote not closed?";

pub struct Source {
    pieces: TextPieces<File>,
    piece: Cursor<String>,
    /// Whether the last piece ended with `\r`, whose `\n` may begin the next one.
    is_after_return: bool,
}

impl Source {
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let open = || {
            let pieces = TextPieces::new(input::open(path, FILE_BYTES)?);
            let mut source = Self { pieces, piece: Cursor::default(), is_after_return: false };
            source.advance().map(|_| source)
        };
        open().map_err(|error| {
            read_failure(&error, "the trace", "name a CSV or JSON file of at most 32 GiB")
                .at(path.display().to_string())
        })
    }

    /// Whether the text begins with a JSON object, or with a list of them.
    pub fn is_json(&self) -> bool {
        let mut start = self.piece.get_ref().chars().filter(|c| !c.is_whitespace());
        matches!((start.next(), start.next()), (Some('{'), Some('"' | '}')) | (Some('['), Some('{' | ']')))
    }

    /// Goes to the next piece; `false` at the end of the text.
    fn advance(&mut self) -> io::Result<bool> {
        let Some(text) = self.pieces.next().transpose()? else { return Ok(false) };
        let rest = text.strip_prefix('\n').filter(|_| self.is_after_return).unwrap_or(&text);
        self.is_after_return = text.ends_with('\r');
        let text = if rest.contains('\r') { rest.replace("\r\n", "\n").replace('\r', "\n") } else { rest.into() };
        self.piece = Cursor::new(text);
        Ok(true)
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.position() >= self.piece.get_ref().len() as u64 && self.advance()? {}
        self.piece.read(buffer)
    }
}

/// Explains an error of reading from a [`Source`].
pub fn failure(error: &io::Error) -> Failure {
    read_failure(error, "the trace", HINT)
}
