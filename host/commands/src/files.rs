//! Reads and writes the files that people name on the command line.
//!
//! An argument takes `-` for the standard stream if the name of its value ends with `|-`. All others refuse it.

mod arguments;
mod destination;
mod own_file;

use std::fs::File;
use std::io::{self, Cursor, ErrorKind, Read};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use arguments::check_paths;
use config::input::{self, Limited, TextPieces};
use config::paths::FORBIDDEN_HINT;
pub use destination::{Destination, Existing, Prepared, Writer, write_failure};
pub use own_file::OwnFile;

use crate::failure::Failure;

/// Whether the path stands for standard input or standard output.
pub fn is_standard(path: &Path) -> bool {
    path.as_os_str() == "-"
}

/// The name of an input for messages.
pub fn input_name(path: &Path) -> String {
    if is_standard(path) { "standard input".into() } else { path.display().to_string() }
}

/// Opens a file, a pipe or standard input.
pub fn open(path: &Path) -> io::Result<File> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);

    if !is_standard(path) {
        return File::open(path);
    }
    // A second reader would take the end of the input for an empty file.
    if IS_TAKEN.swap(true, Ordering::Relaxed) {
        return Err(io::Error::other("only one argument can be `-`"));
    }
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

/// Like [`open`], for at most `max_bytes`.
pub fn open_limited(path: &Path, max_bytes: u64) -> io::Result<Limited<File>> {
    input::limit_file(open(path)?, max_bytes)
}

/// Reads a text of at most `max_bytes`, which may have a byte-order mark or be UTF-16. `name` is the subject of the
/// error message, such as `the cases`; `hint` says which file is expected.
pub fn read_text(path: &Path, name: &str, max_bytes: u64, hint: &str) -> Result<String, Failure> {
    let text = open_limited(path, max_bytes).and_then(|file| TextPieces::new(file).collect());
    text.map_err(|error| read_failure(&error, name, hint).at(input_name(path)))
}

/// The text with `\n` as its only line end.
pub fn unify_line_ends(text: &str) -> String {
    if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text.into() }
}

/// A text file of any size as a stream: UTF-8, with `\n` as the only line end.
#[derive(Debug)]
pub struct TextStream {
    pieces: TextPieces<File>,
    piece: Cursor<String>,
    /// Whether the last piece ended with `\r`, whose `\n` may begin the next one.
    is_after_return: bool,
}

impl TextStream {
    pub fn open(path: &Path, max_bytes: u64) -> io::Result<Self> {
        let pieces = TextPieces::new(open_limited(path, max_bytes)?);
        let mut stream = Self { pieces, piece: Cursor::default(), is_after_return: false };
        stream.advance().map(|_| stream)
    }

    /// The part of the text that is in memory: its start, until the stream is read.
    pub fn piece(&self) -> &str {
        self.piece.get_ref()
    }

    /// Goes to the next piece; `false` at the end of the text.
    fn advance(&mut self) -> io::Result<bool> {
        let Some(text) = self.pieces.next().transpose()? else { return Ok(false) };
        let rest = text.strip_prefix('\n').filter(|_| self.is_after_return).unwrap_or(&text);
        self.is_after_return = text.ends_with('\r');
        self.piece = Cursor::new(unify_line_ends(rest));
        Ok(true)
    }
}

impl Read for TextStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.position() >= self.piece.get_ref().len() as u64 && self.advance()? {}
        self.piece.read(buffer)
    }
}

/// Explains an error of [`input`]. `name` and `hint` are those of [`read_text`].
pub fn read_failure(error: &io::Error, name: &str, hint: &str) -> Failure {
    if input::is_too_large(error) {
        return Failure::new(error.to_string(), hint);
    }

    let hint = if error.kind() == ErrorKind::PermissionDenied { FORBIDDEN_HINT } else { hint };
    Failure::new(format!("{name} cannot be read: {error}"), input::text_hint(error).unwrap_or(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_in_the_encodings_of_common_programs() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("f");
        let read = || read_text(&file, "the list", 10, "name a list");

        let missing = read().unwrap_err();
        assert!(missing.message.starts_with("the list cannot be read"), "{missing}");
        assert_eq!(missing.hint.as_deref(), Some("name a list"));

        for bytes in [b"a\n".as_slice(), b"\xef\xbb\xbfa\n", b"\xff\xfea\0\n\0"] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read().unwrap(), "a\n");
        }

        std::fs::write(&file, b"a\nM\xfcller").unwrap();
        let latin = read().unwrap_err();
        assert_eq!(latin.message, "the list cannot be read: line 2 is not UTF-8");
        assert_eq!(latin.hint.as_deref(), Some("save it as UTF-8"));

        std::fs::write(&file, "12345678901").unwrap();
        assert_eq!(read().unwrap_err().message, "the file has more than 10 bytes");
    }
}
