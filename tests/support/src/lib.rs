//! What the tests of several crates share: [`skip`] for tests that need a program, [`seeds`] for tests with many cases,
//! [`stretch`] for slow machines, [`openapi`] and [`event_source`] for responses, [`strikes`] for history, [`files`] for
//! sources and fixtures, and [`assert_snapshot`] for generated files.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

use std::io::Write;
use std::path::{Path, PathBuf};

pub mod event_source;
pub mod openapi;
pub mod stretch;
pub mod strikes;

/// Reports that a check cannot run on this machine. `reason` says what was not checked, and what to install.
///
/// # Panics
/// The variable `CI` is set: a hosted build must run every check.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none(), "{reason} (CI is set, so no check may be skipped)");
    // The test runner hides the output of `eprintln!` for a test that passes, but not a direct write.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {reason}");
}

/// Chooses how many cases a test tries: `few` in a plain `cargo test`, `more` with `SEEDS=more`, which
/// `.ci/run --release` sets, and `all` with `SEEDS=all`.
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

/// All files below a folder whose names end with `suffix`, sorted. Skips what tools leave in a checkout: hidden entries,
/// editors' backups, `target` and `node_modules`.
///
/// # Panics
/// A folder cannot be read. A test of a folder that has moved would otherwise pass.
pub fn files(folder: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for entry in folder.read_dir().unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        if name.starts_with(['.', '#']) || name.ends_with('~') || name == "target" || name == "node_modules" {
            continue;
        }
        if path.is_dir() {
            paths.extend(files(&path, suffix));
        } else if name.ends_with(suffix) {
            paths.push(path);
        }
    }
    paths.sort();
    paths
}

/// Compares a text with a checked-in file, or writes the file if `.ci/generate` runs the test. `part` is the part of that
/// script that runs it.
///
/// # Panics
/// They differ.
#[track_caller]
pub fn assert_snapshot(part: &str, file: &Path, text: &str) {
    let checked_in = std::fs::read_to_string(file).unwrap_or_default();
    // An equal file keeps its time, so that cargo builds nothing again.
    if checked_in == text {
        return;
    }
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    if std::env::var_os("PINGWARD_GENERATE").is_some() {
        std::fs::write(&file, text).unwrap();
        let _ = writeln!(std::io::stderr(), "wrote {}", file.display());
        return;
    }
    let same = checked_in.lines().zip(text.lines()).take_while(|(old, new)| old == new).count();
    let [old, new] = [checked_in.as_str(), text].map(|text| text.lines().nth(same).unwrap_or("(the end)"));
    panic!("{}:{} differs\n- {old}\n+ {new}\nif that is intended, run: .ci/generate {part}", file.display(), same + 1);
}
