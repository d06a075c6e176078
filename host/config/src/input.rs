//! Reads the files, pipes and lines that come from users.
//!
//! Invariant: all of them pass through [`Limited`], which fails at the first byte over a limit. The limit applies to
//! what is read, because the size of a pipe or a device is unknown.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

use kernel::base::text::{DecodeError, decode};

/// Text is decoded in pieces of this size. It is even, so that no piece ends within a unit of UTF-16.
const PIECE_BYTES: u64 = 64 << 10;
const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF16_LE_MARK: &[u8] = b"\xff\xfe";
const UTF16_BE_MARK: &[u8] = b"\xfe\xff";

/// A reader that fails if its source has more bytes than a limit. [`is_too_large`] recognises that error.
#[derive(Debug)]
pub struct Limited<R> {
    source: R,
    /// The subject of the error message, such as `the file`.
    subject: &'static str,
    max_bytes: u64,
    read_bytes: u64,
}

impl<R> Limited<R> {
    /// `subject` begins the error message, such as `the line`.
    pub const fn new(source: R, subject: &'static str, max_bytes: u64) -> Self {
        Self { source, subject, max_bytes, read_bytes: 0 }
    }

    /// Counts from zero again, for a limit that applies to each part of a stream.
    pub const fn restart(&mut self) {
        self.read_bytes = 0;
    }

    fn check(&self, bytes: u64) -> io::Result<()> {
        if bytes <= self.max_bytes {
            return Ok(());
        }
        Err(io::Error::new(ErrorKind::FileTooLarge, format!("{} has more than {} bytes", self.subject, self.max_bytes)))
    }
}

impl<R: Read> Limited<R> {
    /// Reads the whole source.
    pub fn into_bytes(mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.check(self.read_bytes)?;
        // One byte more than the limit shows that the source goes on.
        let allowed = (self.max_bytes - self.read_bytes).saturating_add(1);
        let count = self.source.by_ref().take(allowed).read(buffer)?;
        self.read_bytes += count as u64;
        self.check(self.read_bytes).map(|()| count)
    }
}

impl<R: BufRead> BufRead for Limited<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.check(self.read_bytes)?;
        self.source.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.read_bytes += count as u64;
        self.source.consume(count);
    }
}

/// Whether reading failed because of a limit.
pub fn is_too_large(error: &io::Error) -> bool {
    error.kind() == ErrorKind::FileTooLarge
}

/// How to fix the file, if reading failed because it is not text.
pub fn text_hint(error: &io::Error) -> Option<&'static str> {
    error.get_ref()?.downcast_ref::<DecodeError>().map(DecodeError::hint)
}

/// Opens a file, pipe or device. A file over the limit is rejected without reading it.
pub fn open(path: &Path, max_bytes: u64) -> io::Result<Limited<File>> {
    limit_file(File::open(path)?, max_bytes)
}

/// Like [`open`], for a file that is open.
pub fn limit_file(file: File, max_bytes: u64) -> io::Result<Limited<File>> {
    let file = Limited::new(file, "the file", max_bytes);
    let metadata = file.source.metadata()?;
    file.check(if metadata.is_file() { metadata.len() } else { 0 })?;
    Ok(file)
}

/// Reads a whole file.
pub fn read_bytes(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    open(path, max_bytes)?.into_bytes()
}

/// Reads a whole text file, which may have a byte-order mark or be UTF-16.
pub fn read_text(path: &Path, max_bytes: u64) -> io::Result<String> {
    TextPieces::new(open(path, max_bytes)?).collect()
}

/// Reads a line with its end. The result is empty at the end of the source. Bytes that are not UTF-8 are replaced.
pub fn read_line(source: &mut impl BufRead, max_bytes: u64) -> io::Result<String> {
    let mut source = Limited::new(source, "the line", max_bytes);
    let mut line = Vec::new();
    source.read_until(b'\n', &mut line)?;
    source.check(source.read_bytes)?;
    Ok(String::from_utf8_lossy(&line).into_owned())
}

/// Decodes a source piece by piece. Large texts need little memory, and data that is not text is rejected at its start.
#[derive(Debug)]
pub struct TextPieces<R> {
    source: Limited<R>,
    /// The start of the next piece: a byte-order mark, and a character that may be incomplete. `None` after the end.
    start: Option<Vec<u8>>,
    /// Number of line ends in the earlier pieces.
    lines: usize,
    is_lossy: bool,
}

impl<R: Read> TextPieces<R> {
    pub const fn new(source: Limited<R>) -> Self {
        Self { source, start: Some(Vec::new()), lines: 0, is_lossy: false }
    }

    /// Like [`Self::new`], but replaces bytes that are not text, for a reader that continues past damage. Compressed
    /// data and other formats are still rejected.
    pub const fn lossy(source: Limited<R>) -> Self {
        Self { source, start: Some(Vec::new()), lines: 0, is_lossy: true }
    }

    /// See [`Limited::restart`].
    pub const fn restart_limit(&mut self) {
        self.source.restart();
    }

    fn read_piece(&mut self, mut bytes: Vec<u8>) -> io::Result<String> {
        let is_last = (self.source.by_ref().take(PIECE_BYTES).read_to_end(&mut bytes)? as u64) < PIECE_BYTES;
        let next_start = (!is_last).then(|| split_last_character(&mut bytes));

        let decoded = if self.is_lossy { decode_lossy(&bytes) } else { decode(&bytes) };
        let text = decoded.map_err(|mut error| {
            if let DecodeError::NotUtf8 { line } = &mut error {
                *line += self.lines;
            }
            io::Error::new(ErrorKind::InvalidData, error)
        })?;

        self.lines += text.matches('\n').count();
        self.start = next_start;
        Ok(text.into_owned())
    }
}

impl<R: Read> Iterator for TextPieces<R> {
    type Item = io::Result<String>;

    fn next(&mut self) -> Option<Self::Item> {
        let start = self.start.take()?;
        Some(self.read_piece(start))
    }
}

fn decode_lossy(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    match decode(bytes) {
        Err(DecodeError::NotUtf8 { .. } | DecodeError::BrokenUtf16 | DecodeError::ZeroBytes) => {}
        decoded => return decoded,
    }

    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, half) = rest.as_chunks();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        Cow::Owned(String::from_utf16_lossy(&units) + &"\u{fffd}".repeat(half.len()))
    };
    if let Some(rest) = bytes.strip_prefix(UTF16_LE_MARK) {
        return Ok(utf16(rest, u16::from_le_bytes));
    }
    if let Some(rest) = bytes.strip_prefix(UTF16_BE_MARK) {
        return Ok(utf16(rest, u16::from_be_bytes));
    }
    Ok(String::from_utf8_lossy(bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes)))
}

/// Removes the last character of a piece if it may be incomplete. Returns it behind the mark of the piece's encoding.
fn split_last_character(bytes: &mut Vec<u8>) -> Vec<u8> {
    let mut last_bytes = bytes.iter().rev().take(4);
    let surrogate_bytes = |high: Option<&u8>| if matches!(high, Some(0xd8..=0xdb)) { 2 } else { 0 };
    let (mark, length) = if bytes.starts_with(UTF16_LE_MARK) {
        (UTF16_LE_MARK, surrogate_bytes(last_bytes.next()))
    } else if bytes.starts_with(UTF16_BE_MARK) {
        (UTF16_BE_MARK, surrogate_bytes(last_bytes.nth(1)))
    } else {
        (UTF8_MARK, last_bytes.position(|byte| byte & 0xc0 != 0x80).map_or(0, |at| at + 1))
    };

    [mark, &bytes.split_off(bytes.len() - length)].concat()
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    fn text_of(bytes: &[u8]) -> io::Result<String> {
        TextPieces::new(Limited::new(bytes, "the file", u64::MAX)).collect()
    }

    #[test]
    fn a_source_is_read_up_to_its_limit_and_rejected_one_byte_later() {
        assert_eq!(Limited::new(&b"abc"[..], "the body", 3).into_bytes().unwrap(), b"abc");
        let mut rest = &b"abcdef"[..];
        let error = Limited::new(&mut rest, "the body", 3).into_bytes().unwrap_err();
        assert!(is_too_large(&error));
        assert_eq!((error.to_string().as_str(), rest), ("the body has more than 3 bytes", &b"ef"[..]));
    }

    #[test]
    fn endless_sources_are_rejected() {
        assert!(is_too_large(&read_bytes(Path::new("/dev/zero"), 1 << 20).unwrap_err()));
        assert!(is_too_large(&read_line(&mut BufReader::new(io::repeat(b'y')), 100).unwrap_err()));
        let error = read_text(Path::new("/dev/zero"), u64::MAX).unwrap_err();
        assert_eq!(text_hint(&error), Some("save it as UTF-8"));
    }

    #[test]
    fn a_large_file_is_rejected_before_it_is_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(2 << 30).unwrap();
        assert_eq!(open(file.path(), 1 << 30).unwrap_err().to_string(), "the file has more than 1073741824 bytes");
    }

    #[test]
    fn the_limit_of_lines_applies_to_each() {
        let mut source = &b"abc\ndef\nghij\n"[..];
        assert_eq!([(); 2].map(|()| read_line(&mut source, 4).unwrap()), ["abc\n", "def\n"]);
        assert!(is_too_large(&read_line(&mut source, 4).unwrap_err()));
    }

    #[test]
    fn characters_may_cross_the_border_of_a_piece() {
        for shift in 0..4 {
            let text = "a".repeat(shift) + &"🙂".repeat(40_000);
            assert_eq!(text_of(text.as_bytes()).unwrap(), text);
            for unit in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect();
                assert_eq!(text_of(&bytes).unwrap(), text);
            }
        }

        let late = [b"line\n".repeat(30_000), b"M\xfcller".to_vec()].concat();
        assert_eq!(text_of(&late).unwrap_err().to_string(), "line 30001 is not UTF-8");
    }
}
