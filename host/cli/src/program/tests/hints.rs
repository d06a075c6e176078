//! Parses every command that a hint prints.

use std::path::Path;

use api::action::{Action, ActionKind};
use clap::error::ErrorKind;

use super::*;

/// The commands in backticks in a source file, without its comments and its tests.
fn commands_in(source: &str) -> Vec<String> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = product.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    // A backslash continues a string on the next line.
    let text: String =
        lines.map(|line| line.strip_suffix('\\').map_or_else(|| format!("{line}\n"), String::from)).collect();

    let commands = text.split("`pingward ").skip(1).filter_map(|rest| Some(rest.split_once('`')?.0));
    commands.filter(|command| !command.contains('\n')).map(|command| command.trim_end_matches('\\').into()).collect()
}

/// The commands that the advice of `explain` composes, with all options that their functions can add.
fn advised_commands(source: &str) -> Vec<String> {
    const SIGNED: &str = "--config --api --owner-key --node";
    let functions =
        [("in_folder", "--config"), ("asking", "--config --api"), ("signed", SIGNED), ("signed_by_owner", SIGNED)];

    let mut all = Vec::new();
    for (function, options) in functions {
        let start = format!("{function}(\"");
        let commands = source.split(&start).skip(1).filter_map(|rest| Some(rest.split_once('"')?.0));
        all.extend(commands.map(|command| format!("{command} {options}")));
    }
    all
}

/// The first word that the program would not know. A word in braces is filled in at run time.
fn unknown_word<'a>(program: &Clap, line: &'a str) -> Option<&'a str> {
    let mut command = program;
    for word in line.split(' ').take_while(|word| !["|", ">", "&&"].contains(word)) {
        if let Some(inner) = command.find_subcommand(word) {
            command = inner;
        } else if let Some(option) = word.strip_prefix("--").and_then(|option| option.split('=').next()) {
            let mut names =
                command.get_arguments().flat_map(|it| it.get_long_and_visible_aliases().unwrap_or_default());
            // The program replaces `--json` before it parses its arguments.
            if option != "json" && !option.contains('{') && !names.any(|name| name == option) {
                return Some(word);
            }
        } else if command.has_subcommands() && word.contains('{') {
            return None;
        } else if command.get_positionals().next().is_none()
            && command.is_subcommand_required_set()
            && !word.starts_with(char::is_uppercase)
        {
            return Some(word);
        }
    }
    None
}

#[test]
fn every_command_in_a_hint_exists_and_has_its_options() {
    let mut program = Cli::command();
    program.build();
    assert_eq!(
        ["status --json", "status --jsn", "cluster memb"].map(|line| unknown_word(&program, line)),
        [None, Some("--jsn"), Some("memb")]
    );

    let host = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let files = [".rs", ".js", "monitoring.toml"].into_iter().flat_map(|suffix| test_support::files(&host, suffix));
    let mut count = 0;
    let mut wrong = Vec::new();
    for file in files.filter(|file| !file.strip_prefix(&host).unwrap().to_string_lossy().contains("tests")) {
        let source = std::fs::read_to_string(&file).unwrap();
        let advised = if file.ends_with("explain/advice.rs") { advised_commands(&source) } else { Vec::new() };
        for line in commands_in(&source).into_iter().chain(advised) {
            count += 1;
            wrong.extend(unknown_word(&program, &line).map(|word| format!("{}: `{word}` in `{line}`", file.display())));
        }
    }
    assert!(count > 100 && wrong.is_empty(), "{count} commands: {wrong:#?}");
}

/// A valid value for a placeholder of an action. All others take any word.
fn sample(kind: ActionKind, placeholder: &str) -> &'static str {
    match placeholder {
        "address" => "192.0.2.1:7001",
        "digest" | "policy" => "sha256:ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb",
        "duration" => "10s",
        "key" | "public_key" => "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
        "number" | "points" | "round" => "7",
        "role" if kind == ActionKind::CreateToken => "follower",
        "role" => "admin",
        "setting" => "round.interval_ms",
        "slot" => "ban",
        "time" => "2026-01-01T00:00:00Z",
        "url" => "https://example.org",
        _ => "sample",
    }
}

#[test]
fn the_command_of_every_action_parses() {
    let mut program = Cli::command();
    program.build();
    let mut paths = Vec::new();
    walk(&program, "pingward", &mut |_, path| paths.push(path.to_owned()));

    // A hint may name a command without its required arguments. Clap checks those last.
    let mut error_of = |line: &str| {
        let error = program.try_get_matches_from_mut(line.split(' ')).err()?;
        (error.kind() != ErrorKind::MissingRequiredArgument).then(|| format!("{line}: {error}"))
    };
    assert!(error_of("pingward claim --read local").is_some());

    let mut wrong = Vec::new();
    for &kind in ActionKind::ALL {
        let Action { command, route, .. } = kind.of(kind.placeholders().iter().map(|name| sample(kind, name)));
        let Some(command) = command else {
            assert!(route.is_some(), "{kind:?} has neither a command nor a route");
            continue;
        };

        if kind.option().is_none() {
            wrong.extend(error_of(&command));
        } else if paths.iter().all(|path| error_of(&format!("{path} {command}")).is_some()) {
            wrong.push(format!("no command accepts {command}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
