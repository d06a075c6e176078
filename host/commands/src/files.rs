//! Reads and writes the files that people name on the command line.

use std::fs::File;
use std::io::{self, Cursor, Read, Write as _};
use std::path::Path;

use config::input::{self, TextPieces};
use net::files::{create_draft, move_new, move_over};

use crate::client::ApiClient;
use crate::failure::Failure;

/// Reads a text file of at most `max_bytes`, which may have a byte-order mark or be UTF-16. `name` is the subject of the
/// error message, such as `the cases`; `hint` says which file is expected.
pub fn read_text(path: &Path, name: &str, max_bytes: u64, hint: &str) -> Result<String, Failure> {
    input::read_text(path, max_bytes).map_err(|error| read_failure(&error, name, hint).at(path.display().to_string()))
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
        let pieces = TextPieces::new(input::open(path, max_bytes)?);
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
    Failure::new(format!("{name} cannot be read: {error}"), input::text_hint(error).unwrap_or(hint))
}

/// Explains why a file cannot be written.
pub fn write_failure(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("the file cannot be written: {error}"), "check the folder and the free disk space")
        .at(path.display().to_string())
}

/// The failure of a command that has `--force`.
pub fn already_exists(path: &Path) -> Failure {
    Failure::new("the file exists already", "name another file, or replace it with --force")
        .at(path.display().to_string())
}

/// Downloads a route to a file, which appears only when it is complete and `verify` has accepted its draft. Returns the
/// number of bytes, and the result of `verify`.
pub async fn download<T>(
    api: &ApiClient,
    route: &str,
    file: &Path,
    force: bool,
    verify: impl FnOnce(&Path) -> Result<T, Failure>,
) -> Result<(u64, T), Failure> {
    if file.exists() && !force {
        return Err(already_exists(file));
    }

    let failed = |error: io::Error| {
        if error.kind() == io::ErrorKind::AlreadyExists { already_exists(file) } else { write_failure(file, &error) }
    };
    let (draft, mut draft_file) = create_draft(file).map_err(failed)?;

    let downloaded = async {
        let bytes = api.download(route, &mut |piece| draft_file.write_all(piece).map_err(failed)).await?;
        draft_file.sync_all().map_err(failed)?;
        let verified = verify(&draft)?;
        let moved = if force { move_over(&draft, file) } else { move_new(&draft, file) };
        moved.map_err(failed)?;
        Ok::<_, Failure>((bytes, verified))
    };

    let downloaded = downloaded.await;
    if downloaded.is_err() {
        // The original error matters more than a draft that cannot be deleted.
        let _ = std::fs::remove_file(&draft);
    }
    downloaded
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
