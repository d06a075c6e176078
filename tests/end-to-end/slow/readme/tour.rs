//! Types the tour of the README, step by step. Like a reader, the test repeats a read until it shows the printed output.

use cluster::kit::{repository, until};

use super::{Sandbox, check_ci_runs, is_repository_command, without_comment};
use crate::manual::{Block, blocks, is_read, shows};

fn readme() -> Vec<Block> {
    blocks(&std::fs::read_to_string(repository().join("README.md")).unwrap())
}

/// The commands of the tour. The two commands above it work on the repository.
fn steps(blocks: &[Block]) -> impl Iterator<Item = &String> {
    let lines = blocks.iter().filter(|block| block.language == "sh").flat_map(|block| &block.lines);
    lines.filter(|line| !is_repository_command(line))
}

#[test]
fn each_step_of_the_tour_is_one_plain_command() {
    let blocks = readme();
    for block in blocks.iter().filter(|block| block.language == "sh") {
        assert!(is_repository_command(&block.lines[0]) || block.lines.len() == 1, "split {:?}", block.lines);
    }

    for step in steps(&blocks) {
        let is_script = ["until ", "while ", ";", "|", ".new"].iter().any(|sign| step.contains(sign));
        assert!(!is_script, "`{step}` is for a script, and not for a person who types");

        let is_quiet = step.starts_with("pingward run ") && step.ends_with(" --log error &");
        assert!(!step.ends_with('&') || is_quiet, "`{step}` would print over the reader's prompt");
    }
    assert!(blocks.iter().filter(|block| block.language == "output").count() >= 5, "the tour shows too few results");
}

#[test]
fn the_tour_swaps_each_of_the_three_policies_once() {
    let blocks = readme();
    let mut slots = Vec::new();
    let mut slot_of_file = None;
    for step in steps(&blocks) {
        if let Some(section) = step.strip_prefix("cat >policies.toml <<'END'\n[policy.") {
            slot_of_file = section.split(']').next();
        } else if step.starts_with("pingward policy apply policies.toml") {
            slots.push(slot_of_file.expect("the tour applies a file that it has not written"));
        } else if let Some(arguments) = step.strip_prefix("pingward policy stage ") {
            slots.extend(arguments.split(' ').next());
        }
    }

    assert!(slot_of_file.is_some(), "the tour does not show `policy apply`");
    assert_eq!(slots, ["reward", "signing", "ban"]);
}

#[test]
fn the_tour_of_the_readme_works() {
    let mut sandbox = Sandbox::start();
    let (folder, shell) = (sandbox.folder.path(), &mut sandbox.shell);
    if shell.run_line("type curl").0 != 0 {
        return test_support::skip("the README's tour needs curl; run .ci/install");
    }

    let (mut command, mut printed) = (String::new(), String::new());
    let mut blocks = readme().into_iter().peekable();
    while let Some(Block { language, lines }) = blocks.next() {
        match language.as_str() {
            "sh" if is_repository_command(&lines[0]) => {
                lines.iter().for_each(|line| check_ci_runs(without_comment(line)));
            }
            "sh" if lines[0].starts_with("pingward health --wait") => {
                // Its own limit would need a quick machine.
                until("a ready node", || (shell.run_line(&lines[0]).0 == 0).then_some(()));
            }
            "sh" if lines[0].starts_with("kill -9") => {
                shell.run_ok(&lines[0]);
                shell.wait_for_ban("follower-1");
            }
            "sh" if lines[0].ends_with('&') => shell.start_job(&lines[0]),
            "sh" if blocks.peek().is_some_and(Block::shows_error) => {
                // A record is still signed before the new policy is active, or if midnight has renewed the quota.
                command.clone_from(&lines[0]);
                (_, printed) = until("a refusal", || Some(shell.run_line(&command)).filter(|(code, _)| *code != 0));
            }
            "sh" => {
                let code;
                command.clone_from(&lines[0]);
                (code, printed) = shell.run_line(&command);
                if printed.contains("rustup target add") {
                    return test_support::skip("the tour's policy needs Rust's WebAssembly target; run .ci/install");
                }
                assert!(code == 0 || is_read(&command), "`{command}` ended with {code}:\n{printed}");
                check_brevity(&command, &printed);
            }
            "output" => shell.expect_output(&command, &printed, &lines),
            "rust" => {
                let source = std::fs::read_to_string(folder.join("tour/my-pay/src/lib.rs")).unwrap();
                assert!(shows(&source, &lines), "the new project does not contain {lines:?}");
            }
            other => panic!("unknown language `{other}` of a fenced block: handle it here"),
        }
    }

    // The last step must have ended all nodes.
    until("the end of the tour's nodes", || shell.run_ok("jobs -rp").lines().all(is_no_job).then_some(()));
}

/// A command that creates something names it first, and ends with its only next step.
fn check_brevity(command: &str, printed: &str) {
    let result = match command {
        _ if command.starts_with("pingward init") => "config ",
        _ if command.starts_with("pingward policy new") => "project ",
        _ => return,
    };

    let steps: Vec<&str> = printed.lines().filter(|line| line.contains(": pingward ")).collect();
    assert!(printed.starts_with(result), "`{command}` does not lead with its result:\n{printed}");
    assert_eq!(steps, Vec::from_iter(printed.lines().last()), "`{command}` has several next steps:\n{printed}");
}

/// The shell also prints notices about the jobs that have ended.
fn is_no_job(line: &str) -> bool {
    line.parse::<u32>().is_err()
}

#[test]
fn the_tour_shows_that_its_port_is_taken() {
    let mut sandbox = Sandbox::start();
    let shell = &mut sandbox.shell;
    shell.run_ok("pingward init --role follower --dir ../other --set listen.rest=127.0.0.1:8080");
    shell.start_background("pingward run --config ../other/node.toml");
    shell.run_ok("pingward health live --wait=10m --config ../other/node.toml");

    let blocks = readme();
    let start = steps(&blocks).take_while(|step| !step.starts_with("pingward health"));
    let script: String = start.map(|step| format!("{step}\n")).collect();
    let printed = shell.run_ok(&format!("{script}wait"));
    assert!(printed.contains("in use"), "{printed}");

    let (code, printed) = shell.run_line("pingward health --wait=1s");
    assert!(code == 1 && printed.contains("another node"), "{printed}");
}
