//! Steps that several changes by operators share.

use std::io::IsTerminal as _;

use api::view::Difference;
use commands::failure::Failure;
use commands::text::{field, is_yes, note};

/// The values that change, one in each line, to follow a message that has no line break yet.
pub fn diff_lines(diff: &[Difference]) -> String {
    diff.iter().map(|difference| format!("\n  {}", field(&difference.text))).collect()
}

/// Asks a question if the command runs in a terminal. Scripts continue without an answer.
pub fn confirm(question: &str) -> Result<(), Failure> {
    if !(std::io::stdin().is_terminal() && std::io::stdout().is_terminal()) {
        return Ok(());
    }
    note(&format!("{question} [y/N]"));
    if is_yes(&mut std::io::stdin().lock()) {
        Ok(())
    } else {
        Err(Failure::new("nothing was changed", "answer `y`, or use --yes"))
    }
}
