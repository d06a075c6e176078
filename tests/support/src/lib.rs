//! What the tests of several crates share: [`skip`] for tests that need a program, [`seeds`] for tests with many cases,
//! [`openapi`] for responses, and [`assert_snapshot`] for generated files.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

use std::io::Write;
use std::path::Path;

pub mod openapi;

/// Reports that a check cannot run on this machine. `reason` says what was not checked, and what to install.
///
/// # Panics
/// The variable `CI` is set: a hosted build must run every check.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none(), "{reason} (CI is set, so no check may be skipped)");
    // The test runner hides the output of `eprintln!` for a test that passes, but not a direct write.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {reason}");
}

/// Chooses how many cases a test tries: `few` in a plain `cargo test`, `more` with `SEEDS=more`, which `.ci/run` sets,
/// and `all` with `SEEDS=all`.
///
/// # Panics
/// The variable has another value.
pub fn seeds<T>(few: T, more: T, all: T) -> T {
    match std::env::var("SEEDS").unwrap_or_default().as_str() {
        "" => few,
        "more" => more,
        "all" => all,
        other => panic!("SEEDS is `{other}`; set it to `more` or `all`, or unset it"),
    }
}

/// Compares a text with a checked-in file. With the variable `PINGWARD_WRITE_SNAPSHOTS`, it writes the file first.
///
/// # Panics
/// They differ.
#[track_caller]
pub fn assert_snapshot(file: &Path, text: &str) {
    if std::env::var_os("PINGWARD_WRITE_SNAPSHOTS").is_some() {
        std::fs::write(file, text).unwrap();
    }
    let checked_in = std::fs::read_to_string(file).unwrap_or_default();
    let same = checked_in.lines().zip(text.lines()).take_while(|(old, new)| old == new).count();
    let [old, new] = [checked_in.as_str(), text].map(|text| text.lines().nth(same).unwrap_or("(the end)"));
    assert!(
        checked_in == text,
        "{}:{} differs\n- {old}\n+ {new}\nif that is intended, run `PINGWARD_WRITE_SNAPSHOTS=1 cargo test snapshot`",
        file.display(),
        same + 1
    );
}
