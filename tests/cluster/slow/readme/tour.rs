//! Runs the tour of the README as one script, like a reader who pastes it at once. The test adds no waits of its own.

use cluster::kit::{repository, until};

use super::{Sandbox, check_ci_runs, is_repository_command, shows, without_comment};
use crate::manual::{Block, blocks};

/// The script prints this after each block of commands.
const END_OF_BLOCK: &str = "__end_of_block";

fn script(blocks: &[Block]) -> String {
    let mut script = String::from("trap 'kill $(jobs -p) || true; wait' EXIT\n");
    for block in blocks.iter().filter(|block| block.language == "sh") {
        for line in block.lines.iter().map(|line| without_comment(line)) {
            let is_in_loop = line.starts_with("until ") || line.ends_with("|| break");
            assert!(!line.contains("sleep") || is_in_loop, "`{line}` must wait for a condition");
            if is_repository_command(line) {
                check_ci_runs(line);
            } else {
                script.extend([line, "\n"]);
            }
        }
        script.extend(["echo ", END_OF_BLOCK, "\n"]);
    }
    script
}

#[test]
fn the_tour_of_the_readme_works() {
    let blocks = blocks(&std::fs::read_to_string(repository().join("README.md")).unwrap());
    let mut sandbox = Sandbox::start();
    let (folder, shell) = (sandbox.folder.path(), &mut sandbox.shell);
    if shell.run_line("type curl").0 != 0 {
        return test_support::skip("the README's tour needs curl; run .ci/install");
    }
    std::fs::write(folder.join("tour.sh"), script(&blocks)).unwrap();
    // The time limit only ends a wait for something that never happens.
    let (code, printed) = shell.run_line("timeout 15m bash -e ../tour.sh");
    if code != 0 && printed.contains("rustup target add") {
        return test_support::skip("the README's own policy needs Rust's WebAssembly target; run .ci/install");
    }
    assert_eq!(code, 0, "{printed}");

    let source = std::fs::read_to_string(folder.join("tour/my-pay/src/lib.rs")).unwrap();
    let config = std::fs::read_to_string(folder.join("tour/node.toml")).unwrap();
    let (mut outputs, mut last) = (printed.split(END_OF_BLOCK), "");
    for Block { language, lines } in &blocks {
        match language.as_str() {
            "sh" => last = outputs.next().unwrap(),
            "output" => assert!(shows(last, lines), "the tour did not print {lines:?}:\n{last}"),
            "rust" => assert!(shows(&source, lines), "the new project does not contain {lines:?}"),
            "toml" => assert!(shows(&config, lines), "the super's config does not contain {lines:?}"),
            other => panic!("unknown language `{other}` of a fenced block: handle it here"),
        }
    }
    assert!(blocks.iter().filter(|block| block.language == "output").count() >= 5, "the tour shows too few results");
}

#[test]
fn the_tour_shows_that_its_port_is_taken_and_stops_waiting() {
    let blocks = blocks(&std::fs::read_to_string(repository().join("README.md")).unwrap());
    let start =
        blocks.iter().position(|block| block.lines.iter().any(|line| line.starts_with("pingward run"))).unwrap();
    let mut sandbox = Sandbox::start();
    std::fs::write(sandbox.folder.path().join("tour.sh"), script(&blocks[..=start])).unwrap();

    let shell = &mut sandbox.shell;
    shell.run_ok("pingward init --role follower --dir ../other --set listen.rest=127.0.0.1:8080");
    shell.start_background("pingward run --config ../other/node.toml");
    until("the other node", || {
        (shell.run_line("pingward health live --api http://127.0.0.1:8080").0 == 0).then_some(())
    });

    let (_, printed) = shell.run_line("timeout 5m bash ../tour.sh");
    assert!(printed.contains("in use") && printed.contains("No such process"), "{printed}");
}
