//! Runs the program as an owner does.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

#[path = "../../../roles/follower/examples/embed.rs"]
#[expect(dead_code, reason = "a test takes the place of the example's `main`")]
mod embed;

mod help;
mod joining;
mod roles;

use std::path::Path;
use std::process::Command;

/// The program with these arguments. `PINGWARD_FOLLOWER` names another build, or an emulator and its program.
fn program(dir: &Path, line: &str) -> Command {
    let given = std::env::var("PINGWARD_FOLLOWER");
    let words = given.as_ref().map_or(vec![env!("CARGO_BIN_EXE_pingward-follower")], |line| line.split(' ').collect());
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).args(line.split(' ')).current_dir(dir).env_remove("COLUMNS").env("NO_COLOR", "1");
    command
}

/// Runs a command that must succeed. Returns its standard output.
fn run_ok(dir: &Path, line: &str) -> String {
    let output = program(dir, line).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the exit code and standard error.
fn run(dir: &Path, line: &str) -> (Option<i32>, String) {
    let output = program(dir, line).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}
