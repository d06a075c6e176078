//! Reads files that a node may not have written yet.

use std::io::{self, ErrorKind};

/// `None` if the file does not exist. Any other error fails the test.
#[track_caller]
pub fn if_present<T>(result: io::Result<T>) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => panic!("cannot read a file: {error}"),
    }
}
