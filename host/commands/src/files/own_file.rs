//! Tells a command's earlier output from a file that a slip has named, such as a key or the command's input.

use std::path::Path;

use config::input;

use super::read_failure;
use crate::failure::Failure;

/// More than any of these outputs has.
const MAX_BYTES: u64 = 64 << 20;
const HINT: &str = "name another file, or move this one away";

/// A kind of file that a command replaces without `--force`.
#[derive(Clone, Copy, Debug)]
pub struct OwnFile {
    /// For messages, such as `a flame graph`.
    pub name: &'static str,
    /// Whether a file's content is of this kind. It must also accept what earlier releases wrote.
    pub matches: fn(&[u8]) -> bool,
}

impl OwnFile {
    /// Fails if the path has a regular file that is neither blank nor of this kind.
    pub fn check(self, path: &Path) -> Result<(), Failure> {
        if !path.is_file() {
            return Ok(());
        }

        let failure = match input::read_bytes(path, MAX_BYTES) {
            Ok(bytes) if bytes.trim_ascii().is_empty() || (self.matches)(&bytes) => return Ok(()),
            Err(error) if !input::is_too_large(&error) => read_failure(&error, "the existing file", HINT),
            Ok(_) | Err(_) => Failure::new(format!("the file exists, and is not {}", self.name), HINT),
        };
        Err(failure.at(path.display().to_string()))
    }
}
