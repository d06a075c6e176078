//! Tests the separate compiler process. This program is also that process, so it has its own `main`: `cargo test --test
//! compile [NAME]` runs the tests whose names contain NAME.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test that fails may panic, and this one prints its results"
)]

mod tests;

use std::process::ExitCode;

/// The argument that starts this program as a compiler.
const COMPILE: &str = "compile-component";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.first().is_some_and(|first| first == COMPILE) {
        return policy::compile_for_parent();
    }

    let filters: Vec<&String> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let mut passed = 0;
    let mut failed = Vec::new();
    for (name, test) in tests::ALL.iter().copied() {
        if filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str())) {
            let is_ok = std::panic::catch_unwind(test).is_ok();
            println!("test {name} ... {}", if is_ok { "ok" } else { "FAILED" });
            if is_ok {
                passed += 1;
            } else {
                failed.push(name);
            }
        }
    }

    let result = if failed.is_empty() { "ok" } else { "FAILED" };
    let filtered_out = tests::ALL.len() - passed - failed.len();
    // The same format as the standard test harness, for tools that count tests.
    println!(
        "\ntest result: {result}. {passed} passed; {} failed; 0 ignored; 0 measured; {filtered_out} filtered out",
        failed.len()
    );

    if failed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("failed: {failed:?}");
    ExitCode::FAILURE
}
