//! The help of this program, as an owner reads it.

use std::path::Path;

fn run(line: &str) -> String {
    crate::run_ok(Path::new("."), line)
}

#[test]
fn the_help_equals_its_snapshot() {
    // The snapshot of `pingward` has the other commands, which differ only in the program's name.
    let lines =
        ["--help", "join --help", "explain --help", "claim --help", "owner replace-key --help", "nodes list -h"];
    let text = lines.map(|line| format!("$ pingward-follower {line}\n{}", run(line))).join("\n");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("snapshots/help.txt");
    test_support::assert_snapshot("snapshots", &file, &text);

    // clap does not wrap the usage.
    let mut lines = text.split("\n\n").filter(|block| !block.starts_with("Usage:")).flat_map(str::lines);
    assert!(lines.all(|line| line.chars().count() <= 80), "{text}");
}

#[test]
fn the_command_version_equals_the_option() {
    assert_eq!(run("version"), run("--version"));
    assert_eq!(run("version --output json"), run("--version --output json"));
}
