//! A file that a command writes survives a power cut.

use std::process::Command;

use cluster::kit::{find_program, program};

#[test]
fn a_file_is_flushed_before_it_gets_its_name_and_its_folder_afterwards() {
    let Some(strace) = find_program(&["strace"]) else { return test_support::skip("strace is not installed") };
    let folder = tempfile::tempdir().unwrap();
    let keys = folder.path().canonicalize().unwrap().join("keys");
    let trace = folder.path().join("trace");

    // `-y` shows the path of each descriptor.
    let mut command = Command::new(strace);
    command.args(["-f", "-y", "-e", "trace=/^(fsync|rename|link)", "-o"]).arg(&trace);
    let output = command.arg(program()).args(["key", "new"]).arg(keys.join("owner.key")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let trace = std::fs::read_to_string(trace).unwrap();
    let position = |call: &str, path: &str| {
        let found = trace.lines().position(|line| line.contains(call) && line.contains(path));
        found.unwrap_or_else(|| panic!("{call} {path} is missing:\n{trace}"))
    };
    let steps = [position("fsync(", "/owner.key."), position("(", "/owner.key\""), position("fsync(", "/keys>")];
    assert!(steps.is_sorted(), "{trace}");
}
