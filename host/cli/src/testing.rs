//! Helpers for tests of the text that commands print.

pub const KEY: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

/// Compares a text with the expected one, which may start with a newline.
#[track_caller]
pub fn check(text: &str, expected: &str) {
    assert_eq!(text, expected.trim_start_matches('\n'), "\n{text}");
}
