//! Lists all that a program accepts on its command line, for `.ci/generate release`. The help is no substitute, because
//! it hides the spellings of earlier releases. The tests of `pingward-follower` include this file too.

use std::collections::BTreeSet;

use clap::{Arg, Command};
use commands::lists::LISTS;

/// One line for each command, option, argument and choice of a value, under each of their names.
pub fn spellings(program: &Command) -> String {
    let mut lines = BTreeSet::new();
    add_command(program, program.get_name(), &mut lines);
    lines.into_iter().map(|line| line + "\n").collect()
}

fn add_command(command: &Command, path: &str, lines: &mut BTreeSet<String>) {
    lines.insert(path.to_owned());
    if path.split_once(' ').is_some_and(|(_, words)| LISTS.contains(&words)) {
        lines.insert(format!("{path} list"));
    }

    for (number, argument) in (1..).zip(command.get_positionals()) {
        add_argument(argument, format!("{path} <{number}>"), lines);
    }
    for option in command.get_arguments() {
        for long in option.get_long().into_iter().chain(option.get_all_aliases().unwrap_or_default()) {
            add_argument(option, format!("{path} --{long}"), lines);
        }
        for short in option.get_short().into_iter().chain(option.get_all_short_aliases().unwrap_or_default()) {
            lines.insert(format!("{path} -{short}"));
        }
    }

    // Only the program itself runs a hidden command.
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        for name in std::iter::once(inner.get_name()).chain(inner.get_all_aliases()) {
            add_command(inner, &format!("{path} {name}"), lines);
        }
    }
}

fn add_argument(argument: &Arg, line: String, lines: &mut BTreeSet<String>) {
    if argument.get_action().takes_values() {
        for choice in argument.get_possible_values() {
            lines.extend(choice.get_name_and_aliases().map(|name| format!("{line} {name}")));
        }
    }
    lines.insert(line);
}
