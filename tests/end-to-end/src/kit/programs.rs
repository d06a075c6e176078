//! Finds the program under test and those of other projects, and runs commands.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use super::repeat_during_elections;

const PROGRAM: &str = "pingward-under-test";

/// The program under test.
pub fn program() -> PathBuf {
    if let Some(path) = std::env::var_os(format!("CARGO_BIN_EXE_{PROGRAM}")) {
        return path.into();
    }
    // Only `cargo test` sets that variable. Test programs lie below the folder of the other programs.
    let own = std::env::current_exe().unwrap();
    own.ancestors().skip(1).map(|folder| folder.join(PROGRAM)).find(|file| file.is_file()).unwrap()
}

/// The path of the first installed program, if any.
pub fn find_program(names: &[&str]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // `.ci/install` unpacks servers into the build folder. Users who are not root often lack `/usr/sbin` in their path.
    let unpacked = program().ancestors().nth(2)?.join("debian/usr");
    let others = ["/usr/sbin".into(), unpacked.join("bin"), unpacked.join("sbin")];
    let folders: Vec<PathBuf> = std::env::split_paths(&path).chain(others).collect();
    names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name))).find(|file| file.is_file())
}

pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// The absolute path of a file of the repository, for a command line or a config.
pub fn repository_file(path: &str) -> String {
    repository().join(path).display().to_string()
}

/// Runs a command and waits until it exits.
pub fn run(folder: &Path, arguments: &[&str]) -> Output {
    run_program(&program(), folder, arguments)
}

/// Like [`run`], with the program of another release.
pub fn run_program(path: &Path, folder: &Path, arguments: &[&str]) -> Output {
    Command::new(path)
        .args(arguments)
        .current_dir(folder)
        .env("NO_COLOR", "1")
        .env("XDG_CACHE_HOME", program().with_file_name("cache"))
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

/// Like [`run`], but repeats the command during elections.
pub fn run_with_leader(folder: &Path, arguments: &[&str]) -> Output {
    let failure = |output: &Output| (!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into());
    repeat_during_elections(|| run(folder, arguments), failure)
}

/// Runs a command that must succeed. Returns its standard output.
#[track_caller]
pub fn run_ok(folder: &Path, arguments: &[&str]) -> String {
    let output = run_with_leader(folder, arguments);
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "pingward {arguments:?} ended with {}\n{out}\n{err}", output.status);
    out.to_string()
}

/// Runs a command that must fail. Returns its exit code and standard error.
#[track_caller]
pub fn run_err(folder: &Path, arguments: &[&str]) -> (i32, String) {
    let output = run_with_leader(folder, arguments);
    let err = String::from_utf8_lossy(&output.stderr).to_string();
    assert!(!output.status.success(), "pingward {arguments:?} should have failed\n{err}");
    (output.status.code().unwrap_or(-1), err)
}
