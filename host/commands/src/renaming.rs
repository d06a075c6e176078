//! Makes help texts and hints name the program that runs.
//!
//! All texts say `pingward COMMAND`, also those that come from a node. A program with another name shows its own name
//! for each command that it has. A command that it lacks keeps the name `pingward`: an operator runs that one.

use std::sync::OnceLock;

use clap::Command;
use clap::builder::{Resettable, StyledStr};
use config::Role;

use crate::program::Program;

const FULL_PROGRAM: &str = "pingward";

/// Empty in `pingward`, whose texts need no change.
static RENAMING: OnceLock<Renaming> = OnceLock::new();

struct Renaming {
    name: &'static str,
    roles: &'static [Role],
    /// The program's commands, with their aliases.
    commands: Vec<String>,
}

/// Returns the program's commands with adapted help. From then on, [`hint`] adapts texts for this program.
pub fn adapt(program: &Program, command: Command) -> Command {
    if program.name == FULL_PROGRAM {
        return command;
    }
    RENAMING.get_or_init(|| Renaming::new(program, &command)).help(command)
}

/// Adapts a text that may suggest a command. Never pass users' data.
pub(crate) fn hint(text: &str) -> String {
    RENAMING.get().map_or_else(|| text.into(), |renaming| renaming.text(text))
}

impl Renaming {
    fn new(program: &Program, command: &Command) -> Self {
        let names = command.get_subcommands().flat_map(Command::get_name_and_visible_aliases);
        let commands = names.chain(["--help"]).map(Into::into).collect();
        Self { name: program.name, roles: program.roles, commands }
    }

    fn text(&self, text: &str) -> String {
        let mut text = text.replace(", or `pingward demo`", "");
        if !self.roles.contains(&Role::Super) {
            text = text.replace("`pingward init --role super`", "`pingward init`");
        }

        let mut parts = text.split("pingward ");
        let mut result = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let word = part.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').next().unwrap_or_default();
            let starts_word = result.chars().next_back().is_none_or(|c| c.is_whitespace() || c == '`');
            let is_ours = starts_word && self.commands.iter().any(|command| command == word);
            result.extend([if is_ours { self.name } else { FULL_PROGRAM }, " ", part]);
        }
        result
    }

    /// Whether an example needs a node that this program cannot run.
    fn needs_other_role(&self, example: &str) -> bool {
        let mut other_roles = Role::ALL.into_iter().filter(|role| !self.roles.contains(role));
        other_roles.any(|role| example.contains(&format!("--role {role}")) || example.contains(&format!(" {role}-1/")))
    }

    fn examples(&self, command: &str, examples: &str) -> String {
        // These examples also have the program's name in the names of files.
        if command == "completions" {
            return examples.replace(FULL_PROGRAM, self.name);
        }
        let kept: Vec<&str> = examples.lines().filter(|line| !self.needs_other_role(line)).collect();
        // A heading is not shown without an example.
        if kept.len() > 1 { self.text(&kept.join("\n")) } else { String::new() }
    }

    fn help(&self, command: Command) -> Command {
        let text = |text: Option<&StyledStr>| text.map(|text| StyledStr::from(self.text(&text.to_string())));
        let about = text(command.get_about());
        let long_about = text(command.get_long_about());
        let examples = command.get_after_help().map(|text| self.examples(command.get_name(), &text.to_string()));

        command
            .about(Resettable::from(about))
            .long_about(Resettable::from(long_about))
            .after_help(Resettable::from(examples.filter(|text| !text.is_empty()).map(StyledStr::from)))
            .mut_args(|arg| {
                let help = text(arg.get_help());
                let long_help = text(arg.get_long_help());
                arg.help(Resettable::from(help)).long_help(Resettable::from(long_help))
            })
            .mut_subcommands(|inner| self.help(inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_that_the_program_has_get_its_name() {
        let renaming =
            Renaming { name: "small", roles: &[Role::Follower], commands: vec!["run".into(), "init".into()] };
        for (text, expected) in [
            ("start it: pingward run --config a", "start it: small run --config a"),
            ("`pingward run`, not `pingward token create`", "`small run`, not `pingward token create`"),
            ("write one with `pingward init --role super`", "write one with `small init`"),
            ("(`pingward run`, or `pingward demo`)", "(`small run`)"),
            ("/opt/pingward run; pingward runs", "/opt/pingward run; pingward runs"),
        ] {
            assert_eq!(renaming.text(text), expected);
        }
    }
}
