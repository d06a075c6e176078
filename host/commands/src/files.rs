//! Reads the text files that people name on the command line.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use kernel::base::text::decode;

use crate::failure::Failure;

/// Reads a text file of at most `max_bytes`, which may have a byte-order mark or be UTF-16. `name` is the subject of the
/// error message, such as `the cases`; `hint` says which file is expected.
pub fn read_text(path: &Path, name: &str, max_bytes: u64, hint: &str) -> Result<String, Failure> {
    let failed = |message: String, hint: &str| Failure::new(message, hint).at(path.display().to_string());
    let mut bytes = Vec::new();
    // The limit applies to what is read, because the size of a pipe is unknown.
    File::open(path)
        .and_then(|file| file.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes))
        .map_err(|error| failed(format!("{name} cannot be read: {error}"), hint))?;
    if bytes.len() as u64 > max_bytes {
        return Err(failed(format!("the file has more than {max_bytes} bytes"), hint));
    }
    let text = decode(&bytes).map_err(|error| failed(format!("{name} cannot be read: {error}"), error.hint()))?;
    Ok(text.into_owned())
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
