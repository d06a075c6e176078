//! Steps that several changes by operators share.

use api::view::Difference;
use commands::text::field;

/// The values that change, one in each line, to follow a message that has no line break yet.
pub fn diff_lines(diff: &[Difference]) -> String {
    diff.iter().map(|difference| format!("\n  {}", field(&difference.text))).collect()
}
