//! Follows the tour of the README, which has a super of its own.

use cluster::kit::{repository, until};

use super::{Sandbox, check_ci_runs, is_repository_command, shows, without_comment};
use crate::manual::blocks;

#[test]
fn the_tour_of_the_readme_works() {
    let page = std::fs::read_to_string(repository().join("README.md")).unwrap();
    let mut sandbox = Sandbox::start();
    let folder = sandbox.folder.path().join("tour");
    let shell = &mut sandbox.shell;
    if shell.run_line("type curl python3").0 != 0 {
        return test_support::skip("the README's tour needs curl and python3; run .ci/install");
    }
    let mut has_wasm_target = true;
    let (mut last_command, mut outputs) = (String::new(), 0);
    let mut blocks = blocks(&page).into_iter().peekable();
    while let Some(mut block) = blocks.next() {
        match block.language.as_str() {
            "toml" => std::fs::write(folder.join("node.toml"), block.lines.join("\n") + "\n").unwrap(),
            "rust" => {
                let source = std::fs::read_to_string(folder.join("my-pay/src/lib.rs")).unwrap();
                for line in &block.lines {
                    assert!(source.contains(line.trim()), "the new project does not contain `{line}`");
                }
            }
            "output" => {
                // These commands change nothing in the cluster, so they can be repeated until it has got that far.
                let what = format!("`{last_command}` to print {:?}", block.lines);
                until(&what, || shows(&shell.run_line(&last_command).1, &block.lines).then_some(()));
                outputs += 1;
            }
            "sh" => {
                if blocks.peek().is_some_and(|next| next.language == "output") {
                    last_command = block.lines.pop().unwrap();
                }
                for line in &block.lines {
                    // The reader waits for a fixed time, and this test for the output.
                    let line = without_comment(line).split(" && sleep ").next().unwrap();
                    if is_repository_command(line) {
                        check_ci_runs(line);
                    } else if let Some(program) = line.strip_suffix(" &") {
                        shell.start_background(program);
                        let port = if program.starts_with("pingward") { "8080/readyz" } else { "9000/" };
                        let probe = format!("curl -fsS http://127.0.0.1:{port}");
                        until(program, || (shell.run_line(&probe).0 == 0).then_some(()));
                    } else if has_wasm_target || !line.contains("my-pay") {
                        let (code, printed) = shell.run_line(line);
                        if code != 0 && printed.contains("rustup target add") {
                            has_wasm_target = false;
                            continue;
                        }
                        assert_eq!(code, 0, "`{line}` ended with {code}:\n{printed}");
                    }
                }
            }
            other => panic!("unknown language `{other}` of a fenced block: handle it here"),
        }
    }
    assert!(outputs >= 4, "found only {outputs} outputs in the README");
    if !has_wasm_target {
        return test_support::skip("the README's own policy needs Rust's WebAssembly target; run .ci/install");
    }
    until("the own policy to be active", || {
        (shell.json("pingward policy list")["slots"]["reward"]["active"]["name"] == "my-pay").then_some(())
    });
}
