//! Renders the hints of the API for the command that runs.

use std::sync::OnceLock;

use api::action::Hint;
use api::problem::Code;
use clap::{ArgMatches, Command};
use serde::Deserialize as _;
use serde_json::Value;

/// The options of the command that runs, such as `--read`. A client outside a command has none.
static OPTIONS: OnceLock<Vec<String>> = OnceLock::new();

/// The options that the help of the innermost command shows.
pub fn options_of(command: &Command, matches: &ArgMatches) -> Vec<String> {
    let inner = matches.subcommand().and_then(|(name, matches)| Some((command.find_subcommand(name)?, matches)));
    if let Some((command, matches)) = inner {
        return options_of(command, matches);
    }
    let shown = command.get_arguments().filter(|argument| !argument.is_hide_set());
    shown.filter_map(|argument| Some(format!("--{}", argument.get_long()?))).collect()
}

/// Lets hints name these options from now on.
pub fn offer_options(options: Vec<String>) {
    OPTIONS.get_or_init(|| options);
}

/// The hint of a problem, with commands for its actions.
pub fn of_problem(problem: &Value) -> Option<String> {
    render(problem, OPTIONS.get().map(Vec::as_slice).unwrap_or_default())
}

fn render(problem: &Value, options: &[String]) -> Option<String> {
    // Plain text has no parts.
    let Some(hint) = problem.get("hint_parts").and_then(|parts| Hint::deserialize(parts).ok()) else {
        return problem.get("hint")?.as_str().map(String::from);
    };

    // If the hint was only about an option that this command lacks, the general one still helps.
    let general = problem.get("code").and_then(Value::as_str).and_then(Code::parse).map(Code::hint);
    let has_option = |wanted: &str| options.iter().any(|option| option == wanted);
    let mut usable = [Some(hint), general].into_iter().flatten().map(|hint| hint.for_command(has_option));
    usable.find(|hint| !hint.is_empty()).map(|hint| hint.to_string())
}

#[cfg(test)]
mod tests {
    use api::action::ActionKind;
    use api::hint;
    use api::problem::Problem;
    use clap::{CommandFactory as _, Parser};
    use serde_json::json;

    use super::*;
    use crate::points::{claim, earnings};

    #[derive(Debug, Parser)]
    enum Cli {
        Claim(Box<claim::Claim>),
        Earnings(Box<earnings::Earnings>),
    }

    #[test]
    fn a_hint_names_an_option_only_to_a_command_that_has_it() {
        let problem = json!(Problem::of(Code::NoLeader).hint(hint!["add ", ActionKind::ReadLocal]).view(None));
        let hint_for = |name: &str| {
            let mut program = Cli::command();
            let matches = program.try_get_matches_from_mut(["pingward", name]).unwrap();
            render(&problem, &options_of(&program, &matches)).unwrap()
        };

        assert_eq!(hint_for("earnings"), "add `--read local`");
        assert_eq!(hint_for("claim"), "retry in a second; `pingward status` names the leader");
    }

    #[test]
    fn a_hint_of_the_last_release_is_printed_as_it_is() {
        let text = "`pingward nodes` (GET /v1/nodes) lists all nodes";
        assert_eq!(render(&json!({ "code": "unknown_node", "hint": text }), &[]).unwrap(), text);
    }
}
