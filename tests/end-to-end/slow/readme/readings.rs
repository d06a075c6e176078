//! Types the page about readings, which has a cluster of its own.

use cluster::kit::{repository, until};

use super::Sandbox;
use crate::manual::{Block, Shell, blocks, is_read};

#[test]
fn the_guide_leads_from_a_sensor_to_pay() {
    let page = std::fs::read_to_string(repository().join("host/docs/readings.md")).unwrap();
    let mut sandbox = Sandbox::start();
    let shell = &mut sandbox.shell;

    let (mut command, mut printed) = (String::new(), String::new());
    for Block { language, lines } in blocks(&page) {
        match language.as_str() {
            "sh" => {
                for line in lines {
                    printed = type_line(shell, &line);
                    command = line;
                }
            }
            "output" => shell.expect_output(&command, &printed, &lines),
            other => panic!("unknown language `{other}` of a fenced block: handle it here"),
        }
    }
}

/// Returns what the command has printed.
fn type_line(shell: &mut Shell, line: &str) -> String {
    if line.ends_with('&') {
        shell.start_job(line);
        return String::new();
    }
    if line.starts_with("pingward health --wait") {
        // Its own limit would need a quick machine.
        return until("a ready node", || Some(shell.run_line(line)).filter(|(code, _)| *code == 0)).1;
    }
    if line.starts_with("kill ") {
        check_history(shell);
    }

    let (code, printed) = shell.run_and_agree(line);
    assert!(code == 0 || is_read(line), "`{line}` ended with {code}:\n{printed}");
    printed
}

/// A capture and the audit must see the readings that the policy saw.
fn check_history(shell: &mut Shell) {
    until("a captured round with the broken sensor", || {
        let round = shell.json("pingward status")["round"].clone();
        shell.run_ok(&format!("pingward policy capture --slot reward --round {round} --out-file - >captured.toml"));
        shell.run_ok("cat captured.toml").contains(r#""reading.temp" = 85000000"#).then_some(())
    });

    shell.run_ok("pingward policy test builtin:reward-readings --cases captured.toml");
    assert!(shell.run_ok("pingward audit").contains("confirmed: no difference"));
}
