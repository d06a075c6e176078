//! Commands accept what they print, and say what a config says in vain.

use std::process::Stdio;

use api::text::format_utc;
use cluster::kit::{Process, Site, program, run_ok};

use super::{accepts, assert_none, errors, leaves, value_name};

#[test]
fn every_time_may_be_in_ms_or_as_a_table_shows_it() {
    const TIME_MS: u64 = 1_800_000_000_000;
    let mut findings = Vec::new();

    for leaf in leaves() {
        // A time is what takes an offset, but not every text.
        let is_time = |argument: &&clap::Arg| accepts(argument, "2027-01-31T22:00:00Z") && !accepts(argument, "soon");
        for argument in leaf.command.get_arguments() {
            if value_name(argument).contains("TIME") && !is_time(&argument) {
                findings.push(format!("{} {argument} needs the parser `time_text` or `time_ms`", leaf.name));
            }
        }

        let times = leaf.command.get_arguments().filter(is_time);
        for argument in times
            .filter(|argument| !accepts(argument, &TIME_MS.to_string()) || !accepts(argument, &format_utc(TIME_MS)))
        {
            findings.push(format!("{} {argument}", leaf.name));
        }
    }
    assert_none(&findings);
}

#[test]
fn a_config_of_a_policy_is_the_same_in_json_and_toml() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("config.toml"), "# Pay\npoints_per_round = 7\n").unwrap();

    let inspect =
        |config| run_ok(folder.path(), &["policy", "inspect", "builtin:reward-flat", "--policy-config", config]);
    let expected = inspect(r#"{"points_per_round":7}"#);
    for config in ["{ points_per_round = 7 }", "points_per_round = 7", "config.toml"] {
        assert_eq!(inspect(config), expected, "{config}");
    }
}

#[test]
fn what_has_no_effect_gets_a_warning_at_the_start_in_config_check_and_in_doctor() {
    let folder = tempfile::tempdir().unwrap();
    let validator = Site::of_validator(folder.path(), "validator-1", &Site::new(folder.path(), "super-1"));
    validator.add_config("[records]\nkeep = 'none'\n");
    let expected = ["`records.keep` is not read by a validator", "did you mean PINGWARD_REST__PUBLIC?"];

    let command = |words: &[&str]| {
        let mut command = std::process::Command::new(program());
        command
            .args(words)
            .current_dir(&validator.folder)
            .env("PINGWARD_REST_PUBLIC", "false")
            .env("RUST_LOG", "other=debug");
        command
    };
    for words in [&["config", "check"][..], &["doctor"]] {
        let output = command(words).output().unwrap();
        let printed = errors(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(expected.iter().all(|warning| printed.contains(warning)), "{printed}");
    }

    let node = Process::spawn("validator-1", &validator.folder, &mut command(&["run"]), Stdio::piped());
    for warning in expected {
        node.wait_for_line(warning, |line| line.contains(warning));
    }
}
