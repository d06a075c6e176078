//! Checks the repository as a whole. A reader's own files or commits can fail these checks, so `cargo test` leaves
//! them out, and `.ci/run repository` runs them.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that fails may panic")]

mod commits;
mod guide;
mod layers;
mod layout;
mod searches;
mod texts;

use std::path::{Path, PathBuf};

use test_support::files;
use tidy::root;

const FOLDERS: [&str; 4] = ["host", "plugins", "wit", "tests"];

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All files of this project whose names end with `suffix`.
fn project_files(suffix: &str) -> Vec<PathBuf> {
    FOLDERS.iter().flat_map(|folder| files(&root().join(folder), suffix)).collect()
}
