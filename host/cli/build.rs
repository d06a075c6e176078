//! Finds the commit and the target of this build, for `--version`. `host/follower-cli` links to this file.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const COMMIT_DIGITS: usize = 12;

fn main() {
    println!("cargo::rerun-if-env-changed=PINGWARD_COMMIT");
    let commit = env::var("PINGWARD_COMMIT").ok().filter(|commit| !commit.is_empty());
    if let Some(commit) = commit.or_else(commit_of_package).or_else(commit_of_checkout) {
        println!("cargo::rustc-env=PINGWARD_BUILD_COMMIT={commit}");
    }
    println!("cargo::rustc-env=PINGWARD_BUILD_TARGET={}", env::var("TARGET").unwrap_or_default());
}

/// `cargo package` writes the commit into a file.
fn commit_of_package() -> Option<String> {
    let text = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    Some(text.split_once("\"sha1\"")?.1.split('"').nth(1)?.get(..COMMIT_DIGITS)?.to_owned())
}

fn commit_of_checkout() -> Option<String> {
    // An unpacked archive can be inside of an unrelated repository.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    for name in ["HEAD", "logs/HEAD"] {
        if let Some(file) = git(&["rev-parse", "--git-path", name]).filter(|file| Path::new(file).exists()) {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    Some(git(&["rev-parse", "HEAD"])?.get(..COMMIT_DIGITS)?.to_owned())
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
