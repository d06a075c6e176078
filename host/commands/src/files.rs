//! Reads the text files that people name on the command line.

use std::io;
use std::path::Path;

use config::input;

use crate::failure::Failure;

/// Reads a text file of at most `max_bytes`, which may have a byte-order mark or be UTF-16. `name` is the subject of the
/// error message, such as `the cases`; `hint` says which file is expected.
pub fn read_text(path: &Path, name: &str, max_bytes: u64, hint: &str) -> Result<String, Failure> {
    input::read_text(path, max_bytes).map_err(|error| read_failure(&error, name, hint).at(path.display().to_string()))
}

/// Explains an error of [`input`]. `name` and `hint` are those of [`read_text`].
pub fn read_failure(error: &io::Error, name: &str, hint: &str) -> Failure {
    if input::is_too_large(error) {
        return Failure::new(error.to_string(), hint);
    }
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
