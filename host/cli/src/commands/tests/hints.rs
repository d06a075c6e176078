//! Parses every command that a hint prints.

use std::path::Path;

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
    assert!(count > 300 && wrong.is_empty(), "{count} commands: {wrong:#?}");
}
