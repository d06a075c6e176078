//! Reads the files, pipes and lines that come from users.
//!
//! Invariant: all of them pass through [`Limited`], which fails at the first byte over a limit. The limit applies to
//! what is read, because the size of a pipe or a device is unknown.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use kernel::base::text::DecodeError;

/// Text is decoded in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;

/// The first line that is not text, from 1.
#[derive(Debug, thiserror::Error)]
#[error("line {0} is not UTF-8")]
struct MalformedLine(usize);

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
    error.get_ref()?.is::<MalformedLine>().then_some(DecodeError.hint())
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
    /// It switches to UTF-16 at a byte-order mark. `None` after the end or an error.
    decoder: Option<Decoder>,
    /// Number of line ends so far.
    lines: usize,
    is_lossy: bool,
}

impl<R: Read> TextPieces<R> {
    pub fn new(source: Limited<R>) -> Self {
        Self { source, decoder: Some(UTF_8.new_decoder()), lines: 0, is_lossy: false }
    }

    /// Like [`Self::new`], but replaces bytes that are not text, for a reader that reports damage and continues.
    pub fn lossy(source: Limited<R>) -> Self {
        Self { is_lossy: true, ..Self::new(source) }
    }

    /// See [`Limited::restart`].
    pub const fn restart_limit(&mut self) {
        self.source.restart();
    }

    fn read_piece(&mut self, mut decoder: Decoder) -> io::Result<String> {
        let mut bytes = Vec::new();
        let is_last = self.source.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut bytes)? < PIECE_BYTES;

        // The decoder writes only into spare capacity, so it must have enough for the whole piece.
        let capacity = decoder.max_utf8_buffer_length(bytes.len()).ok_or(ErrorKind::OutOfMemory)?;
        let mut text = String::with_capacity(capacity);
        if self.is_lossy {
            let _ = decoder.decode_to_string(&bytes, &mut text, is_last);
        } else {
            let (result, _) = decoder.decode_to_string_without_replacement(&bytes, &mut text, is_last);
            // UTF-16 without its mark passes for UTF-8 with zeros.
            let zero = text.find('\0');
            self.lines += text.get(..zero.unwrap_or(text.len())).unwrap_or_default().matches('\n').count();
            if result != DecoderResult::InputEmpty || zero.is_some() {
                return Err(io::Error::new(ErrorKind::InvalidData, MalformedLine(self.lines + 1)));
            }
        }

        self.decoder = (!is_last).then_some(decoder);
        Ok(text)
    }
}

impl<R: Read> Iterator for TextPieces<R> {
    type Item = io::Result<String>;

    fn next(&mut self) -> Option<Self::Item> {
        let decoder = self.decoder.take()?;
        Some(self.read_piece(decoder))
    }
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

    #[test]
    fn malformed_text_is_rejected_with_its_line() {
        for bytes in [b"a\nM\xfcller\n".as_slice(), b"a\nb\xc3", b"a\nb\0\n", b"\xff\xfe\n\0a", b"\xff\xfe\n\0\0\xd8"] {
            let error = text_of(bytes).unwrap_err();
            assert_eq!(error.to_string(), "line 2 is not UTF-8", "{bytes:?}");
            assert_eq!(text_hint(&error), Some("save it as UTF-8"));
        }
    }
}
