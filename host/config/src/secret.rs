//! Reads the file with the secret of a check. A [`Config`](crate::Config) has only its path.

use std::io;
use std::path::{Path, PathBuf};

use kernel::observe::checks::secret::Secret;

use crate::input::read_text;

/// Enough for the longest secret in UTF-16.
const FILE_BYTES: u64 = 16 << 10;

/// Why a file gives no secret. The message never quotes the file's content.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the check's secret from {}: {cause}", path.display())]
pub struct SecretFileError {
    path: PathBuf,
    cause: io::Error,
}

impl SecretFileError {
    pub const HINT: &str = "save the secret as the only line of this file, and let the user of pingward read it";
}

pub fn read_secret(path: &Path) -> Result<Secret, SecretFileError> {
    let secret = read_text(path, FILE_BYTES).and_then(|text| Secret::parse(&text).map_err(io::Error::other));
    secret.map_err(|cause| SecretFileError { path: path.into(), cause })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_read_as_editors_and_shells_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let utf16: Vec<u8> = "\u{feff}my token\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [&b"my token"[..], b"my token\n", b"\xef\xbb\xbfmy token \r\n\r\n", &utf16] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read_secret(file.path()).unwrap(), Secret::parse("my token").unwrap());
        }

        std::fs::write(&file, "my token\nmy token\n").unwrap();
        let message = read_secret(file.path()).unwrap_err().to_string();
        assert!(message.contains("several lines") && !message.contains("my token"), "{message}");
    }
}
