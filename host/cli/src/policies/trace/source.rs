//! Opens a trace as a stream of text that is limited in size.

use std::io;
use std::path::Path;

use commands::failure::Failure;
use commands::files::{TextStream, read_failure};
pub use commands::spreadsheet::ROW_BYTES;

/// Maximum size of a file: about a billion checks.
const FILE_BYTES: u64 = 32 << 30;
const HINT: &str = "name a CSV or JSON file of at most 32 GiB, whose values have at most 8 MiB; is a quote not closed?";

pub fn open(path: &Path) -> Result<TextStream, Failure> {
    TextStream::open(path, FILE_BYTES).map_err(|error| {
        read_failure(&error, "the trace", "name a CSV or JSON file of at most 32 GiB").at(path.display().to_string())
    })
}

/// Whether the text begins with a JSON object, or with a list of them.
pub fn is_json(source: &TextStream) -> bool {
    let mut start = source.piece().chars().filter(|c| !c.is_whitespace());
    matches!((start.next(), start.next()), (Some('{'), Some('"' | '}')) | (Some('['), Some('{' | ']')))
}

/// Explains an error of reading from a trace.
pub fn failure(error: &io::Error) -> Failure {
    read_failure(error, "the trace", HINT)
}
