//! Shortened keys and digests, which people copy from tables.

use std::collections::BTreeSet;

use api::problem::{Code, Problem};

/// Maximum number of candidates in an error.
const MAX_LISTED: usize = 10;

/// The only item that begins with the digits. If there are several, the error lists them.
pub fn single<T: ToString>(
    found: BTreeSet<T>,
    unknown: impl FnOnce() -> Problem,
    ambiguous: impl FnOnce() -> (Code, String),
) -> Result<T, Problem> {
    if found.len() > 1 {
        let (code, message) = ambiguous();
        let candidates: Vec<String> = found.iter().take(MAX_LISTED).map(ToString::to_string).collect();
        let detail = format!("{message}: {}", candidates.join(", "));
        return Err(Problem::new(code, detail).hint("use one of them, or more digits").with("candidates", candidates));
    }
    found.into_iter().next().ok_or_else(unknown)
}
