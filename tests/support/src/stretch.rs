//! The variable `STRETCH`, which makes the rounds of all fixtures longer for a slow or busy machine.

/// Fixtures use the longest possible round where no round may end during a test.
const LONGEST_ROUND_MS: u64 = 3_600_000;

/// A fixture's round, or a time limit within it, multiplied by `STRETCH`.
pub fn stretched(ms: u64) -> u64 {
    let Ok(text) = std::env::var("STRETCH") else { return ms };
    match text.parse::<u64>() {
        Ok(factor @ 1..=4) => LONGEST_ROUND_MS.min(ms * factor),
        _ => panic!("STRETCH is `{text}`; set it to 1, 2, 3 or 4, or unset it"),
    }
}
